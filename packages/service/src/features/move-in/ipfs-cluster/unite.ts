/**
 * Merges the pinsets of the IPFS Cluster peers, which may differ. The leader calls `unite` for each batch of each
 * pinset (`migration.ts`).
 *
 * A pin is kept if any trusted peer has it. When peers disagree, there is no way to tell whether one missed a pin or
 * the other missed an unpin, and only dropping the pin could lose content.
 */

import { type AbortOptions, batchesOf } from '@quorate/base'
import { type CidString, checkPin, type Pin } from '@quorate/client/api'
import { batchLimits } from '../../../state/log/ops.ts'
import { decodePin, encodePin } from '../../../state/pins/pin-codec.ts'

const NEVER = Number.MAX_SAFE_INTEGER

/**
 * Returns whether the offered pin replaces the present pin of the same CID. The newer pin wins. If both are from the
 * same second, the pin that keeps more content wins. The order is total, so the result does not depend on the order in
 * which the peers join.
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
  /** Reads a pin from the cluster's pinset, which must be up to date. */
  get(cid: CidString): Promise<Pin | undefined>
  /**
   * Returns whether the cluster is known to have had this pin before. If so and the pin is missing now, a caller has
   * removed it, and it must not be added again.
   */
  wasUnited(cidBytes: Uint8Array): Promise<boolean>
  /** Commits pins. A CID is skipped if the pinset has a pin for it that is newer than `untilMs`. */
  commit(records: readonly Uint8Array[], untilMs: number, options: AbortOptions): Promise<void>
}

export interface MergedPinset {
  readonly added: number
  /** The CIDs whose existing pins were replaced by the offered ones. */
  readonly replaced: readonly CidString[]
}

/**
 * Merges one batch of pins into the cluster's pinset. Calls must not overlap. Repeating a call changes nothing.
 *
 * @throws if a record is not a valid pin. No pin of the batch is committed in that case
 */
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

/** Groups pin records into batches that each fit into one Raft command. */
export const inBatches = (records: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array[]> =>
  batchesOf(records, { count: batchLimits.changes, bytes: batchLimits.bytes }, (record) => record.length)
