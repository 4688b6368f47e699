/** The policy of the cluster in JSON: the rules that every peer obeys, unless its own file is stricter. */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

const rules = {
  /** Whether the IPFS nodes stay out of the public network. */
  isPrivate: s.named('private', s.optional(s.orUndefined(s.boolean))),
  /** Whether all APIs except the gateway need a token or a password. */
  closeApis: s.optional(s.orUndefined(s.boolean)),
  /** The shortest retention period for the content of removed pins. */
  keepRemovedMs: s.optional(s.orUndefined(s.integer))
}
/** A missing rule is undecided, or in a change stays as it is. */
export interface PolicyRules extends s.Shape<typeof rules> {}
export const policyRulesCodec: Codec<PolicyRules> = s.object('the policy', rules)

export const policyRuleNames = ['isPrivate', 'closeApis', 'keepRemovedMs'] as const
export type PolicyRuleName = (typeof policyRuleNames)[number]

/** The entries about the policy among the `settings` of a node's check. */
export const policyKeys = {
  isPrivate: 'ipfs_connector.embedded.network',
  closeApis: 'api',
  keepRemovedMs: 'cluster.keep_removed',
  kubo: 'policy.kubo',
  unknown: 'policy.unknown'
} as const

/** Returns the stricter value of each rule, or the only one. */
export function strictestRules(a: PolicyRules, b: PolicyRules): PolicyRules {
  const stricter = (name: PolicyRuleName) => (Number(b[name] ?? -1) > Number(a[name] ?? -1) ? b[name] : a[name])
  return Object.fromEntries(
    policyRuleNames.flatMap((name) => (stricter(name) === undefined ? [] : [[name, stricter(name)]]))
  )
}

const change = {
  ...rules,
  /** Peers that may be members of a private cluster although they use Kubo. */
  admitKubo: s.optional(s.list(s.peerId)),
  /** Changes a rule only if that makes it stricter, as a restore does. */
  onlyStricter: s.optional(s.boolean)
}
export interface PolicyChange extends s.Shape<typeof change> {}
export const policyChangeCodec: Codec<PolicyChange> = s.object('the policy', change)

const member = {
  id: s.peerId,
  name: s.text,
  hasKubo: s.named('kubo', s.boolean),
  /** The rules that the member obeys. They are stricter than the policy where its own file is. */
  obeys: s.optional(policyRulesCodec),
  /** Why the member has not confirmed the policy. Empty if it has. */
  error: s.omitEmpty(s.text)
}
export interface PolicyMember extends s.Shape<typeof member> {}

const policy = {
  ...rules,
  /** The rules that an admin has chosen. The others come from the files of the members. */
  chosen: policyRulesCodec,
  kuboPeers: s.list(s.peerId),
  members: s.list(s.object('a member', member))
}
export interface ClusterPolicy extends s.Shape<typeof policy> {}
export const clusterPolicyCodec: Codec<ClusterPolicy> = s.object('the policy', policy)
