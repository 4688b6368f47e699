/** The fields that the relayed operations of several subjects share (`relayed.ts`). */

import { type Codec, encodeJson, maxTrashCids, parseJson } from '@quorate/client/api'
import type { TrashEntry } from '@quorate/ports'
import * as z from 'zod'
import { decodeTokenRecord, encodeTokenRecord } from '../../state/access/access-token.ts'
import { decodePin, encodePin, idOfCid } from '../../state/pins/pin-codec.ts'
import { decodeEntry, encodeEntry } from '../../state/pins/removed-pin.ts'
import { type Coding, coded } from './relayed.ts'
import { cid, contentState, count, encoded } from './schemas.ts'

export const [after, index] = [count, count]
export const last = z.string().optional()
export const by = z.string().optional()

/** The policy of a call for which a server may have to read a long list, or wait for other peers, before it answers. */
export const SLOW = { timeoutMs: 120_000 }

export const pin = coded(encoded, encodePin, (record) => decodePin(record).pin)
export const token = coded(encoded, encodeTokenRecord, decodeTokenRecord)

export const selection = z.object({ cids: z.array(cid).max(maxTrashCids), sinceMs: count.optional(), by })
export const restored = {
  cid,
  name: z.string(),
  content: contentState,
  hadExpired: z.boolean(),
  error: z.string(),
  index
}
export const entry = coded(
  encoded,
  (removed: TrashEntry) => encodeEntry(removed, encodePin(removed.pin)),
  (row): TrashEntry => {
    const { cidBytes: _cidBytes, record: _record, ...removed } = decodeEntry(row)
    return removed
  }
)
export const TRASH_LIST = {
  ...SLOW,
  placeOf: (row: Uint8Array) => ({ id: idOfCid(decodeEntry(row).cidBytes), bytes: row.length })
}

/** A value in the JSON format of the HTTP API. */
export const json = <T>(codec: Codec<T>) =>
  coded(
    z.string(),
    (value: T) => encodeJson(codec.encode(value)),
    (text) => codec.decode(parseJson(text, 'the answer of a server'))
  )

export const optional = <S extends z.ZodType, T>(item: S & { readonly coding: Coding<T> }) =>
  coded(
    item.optional(),
    (value: T | undefined) => (value && item.coding.encode(value)) as never,
    (wire) => (wire === undefined ? undefined : item.coding.decode(wire))
  )

export const arrayOf = <S extends z.ZodType, T>(item: S & { readonly coding: Coding<T> }, max: number) =>
  coded(
    z.array(item).max(max),
    (values: readonly T[]) => values.map((one) => item.coding.encode(one)) as never,
    (wire): readonly T[] => wire.map((one) => item.coding.decode(one))
  )
