/** Reads and writes the cluster's policy (`stored-policy.ts`) within a batch of log entries. */

import type { BatchAccess } from '../log/batch-access.ts'
import { OUTCOME } from '../log/op-results.ts'
import {
  changedRules,
  decodePolicy,
  encodePolicy,
  POLICY_KEY,
  type RulesChange,
  type StoredPolicy
} from './stored-policy.ts'

export function policyIn(batch: BatchAccess): StoredPolicy | undefined {
  const record = batch.get(POLICY_KEY)
  return record && decodePolicy(record)
}

export function putPolicy(batch: BatchAccess, index: number, policy: StoredPolicy): void {
  const record = encodePolicy(policy)
  batch.set(POLICY_KEY, record)
  batch.chain(index, OUTCOME.policy, record)
}

/** Applies `policy-set`. */
export function setRules(batch: BatchAccess, index: number, change: RulesChange): void {
  const policy = policyIn(batch)
  if (policy !== undefined) putPolicy(batch, index, { ...policy, rules: changedRules(policy.rules, change) })
}
