/**
 * Records which job has last synced to each destination of a tree, and with what result (decision 0101). The records of
 * a tree share one key, which ordinary changes do not write. `tree-writes.ts` updates it as a part of the switch.
 */

import { hash } from 'node:crypto'
import { ByteReader } from '@quorate/base'
import { syncLimits } from '@quorate/client/api'
import * as codec from '../codec.ts'
import { SYNCS_PREFIX } from '../store/state-store.ts'
import { treeId } from './stored-tree.ts'

/** The number of destinations that a tree remembers. It forgets those that were written longest ago. */
export const REMEMBERED_SYNCS = { operators: 2048, owner: 256 } as const
export const DIGEST_LENGTH = 22

/** Paths and CIDs are stored as digests, so that a record is small, and names nothing that was erased since. */
export const digestOf = (text: string): string => hash('sha256', text, 'base64url').slice(0, DIGEST_LENGTH)

const textOfAtMost = (bytes: number) =>
  codec.checked(codec.string, (text) => Buffer.byteLength(text) > bytes && `a sync has a text of over ${bytes} bytes`)

export const lastSync = codec.struct({
  /** The digest of the path. */
  destination: textOfAtMost(DIGEST_LENGTH),
  /** The digest of the CID that the job has left there. */
  result: textOfAtMost(DIGEST_LENGTH),
  job: textOfAtMost(syncLimits.jobBytes)
})
export type LastSync = codec.Value<typeof lastSync>

/** The oldest sync comes first. */
const storedSyncs = codec.struct({ id: treeId, syncs: codec.list(lastSync, 3) })

export const syncsKey = (id: string): string => `${SYNCS_PREFIX}${id}/`

/** @throws {MalformedError} */
export const decodeSyncs = (record: Uint8Array) => codec.decode(storedSyncs, new ByteReader(record))

/** Returns the record of a tree after further syncs. */
export function withSyncs(id: string, record: Uint8Array | undefined, added: readonly LastSync[]): Uint8Array {
  const all = [...(record === undefined ? [] : decodeSyncs(record).syncs), ...added]
  const latest = new Map(all.map((one) => [one.destination, one]))
  const syncs = all.filter((one) => latest.get(one.destination) === one)
  return codec.encode(storedSyncs, { id, syncs: syncs.slice(-REMEMBERED_SYNCS[id === '' ? 'operators' : 'owner']) })
}
