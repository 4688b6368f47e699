/**
 * The record of what holds for the whole cluster. It exists from the command `privacy-begin` on, which needs
 * `PRIVACY_LEVEL`. Until then, no pin says whether it is private, because release 0.26.0 could not read that.
 */

import { ByteReader } from '@quorate/base'
import { type PolicyRules, policyRuleNames, strictestRules } from '@quorate/client/api'
import * as codec from '../codec.ts'
import { POLICY_PREFIX } from '../store/state-store.ts'

export const POLICY_KEY = `${POLICY_PREFIX}policy`

const optionalFlag = codec.optional(codec.flag, codec.flag)
const rules = { isPrivate: optionalFlag, closeApis: optionalFlag, keepRemovedMs: codec.optionalVarint }

const clusterRules = codec.struct({
  ...rules,
  /** The rules that an admin has chosen. The files of the members no longer change them. */
  chosen: codec.strings,
  /** The peers that may use Kubo although the cluster is private. */
  kuboPeers: codec.strings
})
/** The rules that every peer obeys (`features/policy/`). A rule is undefined until it has been decided. */
export type ClusterRules = PolicyRules & Pick<codec.Value<typeof clusterRules>, 'chosen' | 'kuboPeers'>
export const NO_RULES: ClusterRules = { chosen: [], kuboPeers: [] }

const storedPolicy = codec.struct({
  /** When `privacy-begin` was proposed. */
  beganAtMs: codec.varint,
  rules: clusterRules as codec.Codec<ClusterRules>,
  /** Whether any pin has ever been private. Until then, a new pin need not ask the members about its content. */
  hasPrivateContent: codec.flag
})
export type StoredPolicy = codec.Value<typeof storedPolicy>

export const policyCommands = {
  /** Creates the record, and makes the claims of all trees private. Does nothing if the record exists. */
  'privacy-begin': codec.struct({ beganAtMs: codec.varint }),
  /** Changes the rules, see `changedRules`. It needs `privacy-begin`. */
  'policy-set': codec.struct({ ...rules, source: codec.string, kuboPeers: codec.strings })
}

/** Where a change comes from. Only `admin` can loosen a rule, and `files` does not overrule an admin. */
export type RuleSource = 'admin' | 'backup' | 'files'
export type RulesChange = PolicyRules & { readonly source: string; readonly kuboPeers: readonly string[] }

/** The list of `kuboPeers` keeps only this many of its newest entries. */
export const MAX_KUBO_PEERS = 1024

export function changedRules(old: ClusterRules, { source, kuboPeers, ...given }: RulesChange): ClusterRules {
  const isAdmin = source === 'admin'
  const names = policyRuleNames.filter(
    (name) => given[name] !== undefined && (source !== 'files' || !old.chosen.includes(name))
  )
  const wanted: PolicyRules = Object.fromEntries(names.map((name) => [name, given[name]]))
  const kept = isAdmin && given.isPrivate === false ? [] : old.kuboPeers
  return {
    ...old,
    ...(isAdmin ? wanted : strictestRules(old, wanted)),
    chosen: isAdmin ? [...new Set([...old.chosen, ...names])] : old.chosen,
    kuboPeers: [...new Set([...kept, ...kuboPeers])].slice(-MAX_KUBO_PEERS)
  }
}

export const encodePolicy = (policy: StoredPolicy): Uint8Array => codec.encode(storedPolicy, policy)

/** @throws {MalformedError} */
export const decodePolicy = (record: Uint8Array): StoredPolicy => codec.decode(storedPolicy, new ByteReader(record))
