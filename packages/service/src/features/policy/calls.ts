/** Declares the RPC methods for the policy. */

import { clusterPolicyCodec, policyChangeCodec } from '@quorate/client/api'
import * as z from 'zod'
import { json } from '../../cluster/rpc/codings.ts'
import { unary } from '../../cluster/rpc/method.ts'
import { value } from '../../cluster/rpc/relayed.ts'
import { clusterRules, nothing, policyRules } from '../../cluster/rpc/schemas.ts'

const answer = { json: json(clusterPolicyCodec) }
const WAITING = { timeoutMs: 60_000 }

/** `PolicyApi`. A change is idempotent, so it can be retried at another server. */
export const policyCalls = {
  get: value('Policy.get', 'read the policy', [], {}, answer, WAITING),
  set: value('Policy.set', 'change the policy', [{ change: json(policyChangeCodec) }], {}, answer, WAITING)
}

const report = z.object({
  /** The rules that the peer's own configuration states. */
  file: policyRules,
  learned: policyRules,
  obeyed: policyRules,
  hasKubo: z.boolean(),
  isSaved: z.boolean()
})
export type Report = z.infer<typeof report>

export const policyMethods = {
  /** Returns the rules after the leader has confirmed that they are current. */
  read: unary('Policy.read', 'member', nothing, clusterRules),
  /** Answers once the called peer obeys the last policy that it has learned. */
  report: unary('Policy.report', 'member', nothing, report)
} as const
