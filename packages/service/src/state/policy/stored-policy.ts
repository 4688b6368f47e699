/**
 * The record of what holds for the whole cluster. It exists from the command `privacy-begin` on, which needs
 * `PRIVACY_LEVEL`. Until then, no pin says whether it is private, because release 0.26.0 could not read that.
 */

import { ByteReader } from '@quorate/base'
import * as codec from '../codec.ts'
import type { BatchAccess } from '../log/batch-access.ts'
import { OUTCOME } from '../log/op-results.ts'
import { POLICY_PREFIX } from '../store/state-store.ts'

export const POLICY_KEY = `${POLICY_PREFIX}policy`

const storedPolicy = codec.struct({
  /** Whether any pin has ever been private. Until then, a new pin need not ask the members about its content. */
  hasPrivateContent: codec.flag
})
export type StoredPolicy = codec.Value<typeof storedPolicy>

export const policyCommands = {
  /** Creates the record, and makes the claims of all trees private. Does nothing if the record exists. */
  'privacy-begin': codec.struct({})
}

/** @throws {MalformedError} */
export const decodePolicy = (record: Uint8Array): StoredPolicy => codec.decode(storedPolicy, new ByteReader(record))

export function policyIn(batch: BatchAccess): StoredPolicy | undefined {
  const record = batch.get(POLICY_KEY)
  return record && decodePolicy(record)
}

export function putPolicy(batch: BatchAccess, index: number, policy: StoredPolicy): void {
  const record = codec.encode(storedPolicy, policy)
  batch.set(POLICY_KEY, record)
  batch.chain(index, OUTCOME.policy, record)
}
