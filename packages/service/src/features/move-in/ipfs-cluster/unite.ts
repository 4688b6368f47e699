/**
 * Unites the pinsets of the peers of IPFS Cluster, which may differ. The leader calls this for each part of each pinset (`migration.ts`).
 *
 * A pin that any trusted peer has is kept, because a missed pin cannot be told from a missed unpin, and only the first loses content.
 */

import type { AbortOptions } from '@quorate/base'
import { type CidString, checkPin, type Pin } from '@quorate/client/api'
import { batchLimits } from '../../../state/ops.ts'
import { decodePin, encodePin } from '../../../state/pin-codec.ts'

const NEVER = Number.MAX_SAFE_INTEGER

/**
 * Whether a pin replaces another one of the same CID: the newer one wins. Within the same second, the one that keeps more content wins. The order is
 * total, so the result does not depend on the order in which the peers join.
 */
export function replaces(offered: Pin, present: Pin): boolean {
  const depth = (pin: Pin): number => (pin.maxDepth < 0 ? NEVER : pin.maxDepth)
  const copies = (pin: Pin): number => (pin.replicationFactorMin < 0 ? NEVER : pin.allocations.length)
  const order =
    offered.timestampMs - present.timestampMs ||
    (offered.expireAtMs ?? NEVER) - (present.expireAtMs ?? NEVER) ||
    depth(offered) - depth(present) ||
    copies(offered) - copies(present) ||
    Buffer.compare(encodePin(offered), encodePin(present))
  return order > 0
}

export interface UniteTarget {
  /** Reads the pinset of the cluster, which must be up to date. */
  get(cid: CidString): Promise<Pin | undefined>
  /** Whether the cluster had this pin already. If it is missing, a caller has removed it since. */
  wasUnited(cidBytes: Uint8Array): Promise<boolean>
  /** Commits pins, except where the pinset has a pin that is newer than `untilMs`. */
  commit(records: readonly Uint8Array[], untilMs: number, options: AbortOptions): Promise<void>
}

export interface MergedPinset {
  readonly added: number
  /** The CIDs that the cluster had with older options. */
  readonly replaced: readonly CidString[]
}

/** Calls must not overlap. A repeated call changes nothing. @throws if a record is no valid pin. Then none is committed */
export async function unite(
  records: readonly Uint8Array[],
  target: UniteTarget,
  options: AbortOptions
): Promise<MergedPinset> {
  const offers = records.map((record) => ({ record, ...decodePin(record) }))
  for (const { pin } of offers) checkPin(pin)
  const taken: Uint8Array[] = []
  const replaced: CidString[] = []
  let untilMs = 0
  for (const { record, pin, cidBytes } of offers) {
    const present = await target.get(pin.cid)
    if (present === undefined ? await target.wasUnited(cidBytes) : present.protected || !replaces(pin, present))
      continue
    if (present !== undefined) replaced.push(pin.cid)
    taken.push(record)
    untilMs = Math.max(untilMs, pin.timestampMs)
  }
  for await (const batch of inBatches(taken)) await target.commit(batch, untilMs, options)
  return { added: taken.length - replaced.length, replaced }
}

/** Groups records so that each group fits into one command. */
export async function* inBatches(
  records: Iterable<Uint8Array> | AsyncIterable<Uint8Array>
): AsyncGenerator<Uint8Array[]> {
  let batch: Uint8Array[] = []
  let bytes = 0
  for await (const record of records) {
    batch.push(record)
    bytes += record.length
    if (batch.length < batchLimits.changes && bytes < batchLimits.bytes) continue
    yield batch
    batch = []
    bytes = 0
  }
  if (batch.length > 0) yield batch
}
