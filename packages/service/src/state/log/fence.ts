/**
 * The *fence* is a log index. A write that relies on leases names the index that its writer had applied when it asked
 * for them. Once the fence has reached that index, the holders may end those leases, and the write must not count on
 * them (decision 0100). The fence is 0 until its first command.
 */

import { ByteReader } from '@quorate/base'
import * as codec from '../codec.ts'
import { FENCE_PREFIX } from '../store/state-store.ts'
import type { BatchAccess } from './batch-access.ts'
import { OUTCOME } from './op-results.ts'

export const FENCE_KEY = `${FENCE_PREFIX}fence`

/** @throws {MalformedError} */
export const decodeFence = (record: Uint8Array | undefined): number =>
  record === undefined ? 0 : codec.decode(codec.varint, new ByteReader(record))

export const fenceIn = (batch: BatchAccess): number => decodeFence(batch.get(FENCE_KEY))

/** Moves the fence forwards. It stays before `index`, so that it does not refuse writes that begin later. */
export function moveFence(batch: BatchAccess, index: number, to = index): void {
  const record = codec.encode(codec.varint, Math.max(fenceIn(batch), Math.min(to, index - 1)))
  batch.set(FENCE_KEY, record)
  batch.chain(index, OUTCOME.fence, record)
}
