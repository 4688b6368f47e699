/** Declares the calls between peers for owners and their claims. */

import { errorCode } from '@quorate/base'
import type { OwnedPin } from '@quorate/ports'
import * as z from 'zod'
import { asApiError } from '../../client-role/server-link.ts'
import {
  after,
  arrayOf,
  by,
  entry,
  index,
  last,
  optional,
  pin,
  restored,
  SLOW,
  selection,
  TRASH_LIST
} from '../../cluster/rpc/codings.ts'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { coded, pages, value } from '../../cluster/rpc/relayed.ts'
import {
  cid,
  count,
  DISCARD_MS,
  encoded,
  MAX_DISCARDED_BLOCKS,
  MAX_PINS_AT_ONCE,
  pinOptions,
  pinRecord,
  stamp,
  statedOptions,
  uploadMerge,
  warnings
} from '../../cluster/rpc/schemas.ts'
import { decodePin, encodePin, readPinKey } from '../../state/pins/pin-codec.ts'

const owner = z.string().max(64)
const limits = z.object({ quotaBytes: count, maxPins: count, maxCopies: count })
const described = limits.extend({
  name: owner,
  createdMs: z.number(),
  pins: count,
  bytes: count,
  recordBytes: count.exactOptional(),
  leftoverBytes: count.exactOptional(),
  temporaryBytes: count.exactOptional(),
  removedBytes: count.exactOptional(),
  softBytes: count.exactOptional()
})
const written = { owner: described, index }
const ownedRow = z.object({
  pin: encoded,
  state: z.enum(['pending', 'failed', 'pinned']),
  bytes: count,
  error: z.string()
})
const encodeOwned = ({ pin, state, bytes, error }: OwnedPin) => ({ pin: encodePin(pin), state, bytes, error })
const decodeOwned = (row: z.infer<typeof ownedRow>): OwnedPin => ({ ...row, pin: decodePin(row.pin).pin })
const ownedPin = coded(ownedRow, encodeOwned, decodeOwned)
const request = z.object({
  cid,
  options: pinOptions,
  stated: statedOptions.optional(),
  upload: uploadMerge,
  bytes: count.optional(),
  isUnpinned: z.boolean().optional(),
  replaces: cid.optional()
})
const requests = z.array(request).max(MAX_PINS_AT_ONCE)
const outcome = coded(
  z.union([ownedRow, z.object({ code: z.string(), message: z.string() })]),
  (result: OwnedPin | Error) =>
    result instanceof Error ? { code: String(errorCode(result) ?? ''), message: result.message } : encodeOwned(result),
  (row) => ('code' in row ? asApiError(row.code, row.message) : decodeOwned(row))
)
const results = arrayOf(outcome, MAX_PINS_AT_ONCE)
const changes = z.object({
  quotaBytes: count.exactOptional(),
  maxPins: count.exactOptional(),
  maxCopies: count.exactOptional()
})
const blocks = z.array(encoded).max(MAX_DISCARDED_BLOCKS)
const purgeTrash = z.boolean().optional()
const consistency = z.enum(['default', 'linearizable', 'local']).optional()
const inTrash = [{ owner }, { selection }] as const

/** `OwnersApi` */
export const ownerCalls = {
  list: pages('Owners.list', 'list the owners', [], { after }, described, { restarts: true }),
  get: value('Owners.get', 'read an owner', [{ owner }], { after }, described),
  create: value('Owners.create', 'create an owner', [{ owner }, { limits }], { stamp, after }, written),
  set: value('Owners.set', 'change an owner', [{ owner }, { changes }], { stamp, after }, written),
  remove: value('Owners.remove', 'remove an owner', [{ owner }], { purgeTrash, stamp, after }, { index }),
  discard: value('Owners.discard', 'discard blocks', [{ blocks }], {}, z.boolean(), { timeoutMs: DISCARD_MS })
}

/** `OwnerClaims`, except for its stream of changes. */
export const claimCalls = {
  get: value('Owners.pin', 'read a pin', [{ owner }, { cid }], { after }, { found: optional(ownedPin) }),
  pages: pages('Owners.pins', 'list the pins', [{ owner }], { consistency, last, after }, ownedPin, {
    ...SLOW,
    placeOf: (row) => ({ id: readPinKey(row.pin), bytes: row.pin.length + row.error.length })
  }),
  /** Makes several claims, which are committed together in one command. */
  claim: value('Owners.claim', 'pin', [{ owner }, { requests }], { stamp, after }, { results, warnings, index }),
  release: value('Owners.release', 'unpin', [{ owner }, { cid }], { by, stamp, after }, { pin, index }),
  trashed: pages('Owners.trashed', 'list the removed pins', inTrash, { last, after }, entry, TRASH_LIST),
  restore: pages('Owners.restore', 'restore pins', inTrash, { after }, restored, SLOW),
  purge: pages('Owners.purge', 'purge removed pins', inTrash, { after }, { entry, index }, SLOW)
}

/** Maximum number of nodes in one call of `linkCounts`. */
export const MAX_COUNTED_NODES = 256

export const ownerMethods = {
  /** Asks a holder about the previous version of a DAG that is being measured. `base-counts.ts` has both sides. */
  linkCounts: unary(
    'Owners.linkCounts',
    'member',
    { root: cid, nodes: z.array(cid).max(MAX_COUNTED_NODES).readonly() },
    {
      counts: z
        .object({ blocks: count, bytes: count, nodes: z.array(z.tuple([count, count, count]).readonly()).readonly() })
        .optional()
    }
  ),
  /** Returns the previous version of an owner's pin. `predecessors.ts` has both sides. */
  predecessor: unary('Owners.predecessor', 'member', { cid, after }, { base: cid.optional(), hasOwners: z.boolean() }),
  /**
   * An endless stream of the changes of one owner's pins. A row without `change` marks the end of each group of
   * changes, and also serves as a heartbeat.
   */
  changes: stream(
    'Owners.changes',
    'member',
    { owner, after },
    {
      index: count,
      change: z
        .discriminatedUnion('type', [
          z.object({ type: z.literal('pin'), pin: pinRecord, before: pinRecord.optional() }),
          z.object({ type: z.literal('unpin'), pin: pinRecord }),
          z.object({ type: z.literal('restored') })
        ])
        .optional()
    }
  )
} as const
