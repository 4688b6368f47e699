/** Shows and changes the policy on a server, and lets the rules that no admin has chosen follow the members' files. */

import { type AbortOptions, each, errorCode, errorMessage, pause } from '@quorate/base'
import {
  BadRequestError,
  type ClusterPolicy,
  type PolicyChange,
  type PolicyMember,
  type PolicyRules,
  policyKeys,
  policyRuleNames,
  strictestRules
} from '@quorate/client/api'
import type { Member, PolicyApi } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import {
  type ClusterRules,
  changedRules,
  MAX_KUBO_PEERS,
  NO_RULES,
  type RuleSource
} from '../../state/policy/stored-policy.ts'
import { policyMethods, type Report } from './calls.ts'
import { rulesFromFiles } from './from-files.ts'
import type { Peer, Server } from './needs.ts'

const ASKED_AT_ONCE = 32
const ASK_TIMEOUT_MS = 10_000
/** How long a change waits for the members to obey it. Each may have to restart its IPFS node. */
const OBEY_MS = 20_000
const ASK_AGAIN_MS = 100
/** How often the leader reads the files of the members: before the first policy, and afterwards. */
const LOOK_MS = { first: 500, later: 10_000 } as const

type Call = Required<AbortOptions>

/** Answers `Policy.report` for this peer. */
export async function ownReport({ policy }: Pick<Peer, 'policy'>, signal: AbortSignal): Promise<Report> {
  const { file, learned, obeyed, hasKubo } = policy
  return { file, learned, obeyed, hasKubo, isSaved: await policy.whenObeyed(signal) }
}

export class LocalPolicy implements PolicyApi {
  readonly #parts: Peer & Server

  constructor(parts: Peer & Server) {
    this.#parts = parts
  }

  /** The rules in this server's state, which may be outdated. */
  rules(): ClusterRules {
    return this.#parts.state.policy()?.rules ?? NO_RULES
  }

  async confirmedRules(signal: AbortSignal): Promise<ClusterRules> {
    const { consensus } = this.#parts
    await consensus.withLeader('read the policy', { signal }, (_leader, signal) => consensus.readBarrier({ signal }))
    return this.rules()
  }

  async get({ signal }: Call): Promise<ClusterPolicy> {
    return await this.#describe(await this.confirmedRules(signal), 0, signal)
  }

  async set({ admitKubo = [], onlyStricter, ...rules }: PolicyChange, { signal }: Call): Promise<ClusterPolicy> {
    const { keepRemovedMs = 0 } = rules
    if (keepRemovedMs < 0) throw new BadRequestError(`keep_removed_ms must not be negative, but is ${keepRemovedMs}`)
    if (admitKubo.length > MAX_KUBO_PEERS)
      throw new BadRequestError(`admit_kubo may have ${MAX_KUBO_PEERS} peers, but has ${admitKubo.length}`)
    if (admitKubo.length === 0 && policyRuleNames.every((name) => rules[name] === undefined))
      throw new BadRequestError('the body needs one of private, close_apis, keep_removed_ms and admit_kubo')
    await this.#parts.privacySwitch.require('the policy cannot be changed', { signal })
    await this.confirmedRules(signal)
    await this.#commit(onlyStricter === true ? 'backup' : 'admin', rules, admitKubo, signal)
    return await this.#describe(await this.confirmedRules(signal), OBEY_MS, signal)
  }

  /** Lets the leader follow the files of the members, until the signal aborts. */
  async followFiles(signal: AbortSignal): Promise<void> {
    while (await pause(this.rules().closeApis === undefined ? LOOK_MS.first : LOOK_MS.later, signal))
      if (this.#parts.isLeader()) await this.readFiles(signal)
  }

  /** Decides or tightens the rules according to the files of the members. Never rejects. */
  async readFiles(signal: AbortSignal): Promise<void> {
    const { privacySwitch, policy, members, loggerFor } = this.#parts
    const ask = async (role: Member['role']) => {
      const asked = members.list().filter((member) => member.role === role)
      return await this.#ofEach(asked, (member) => this.#report(member, signal).catch(() => undefined))
    }
    try {
      if (!(await privacySwitch.tryOn({ signal }))) return
      // A rule becomes stricter only if the file of this server agrees, or when another server starts.
      const isUndecided = policyRuleNames.some((name) => this.rules()[name] === undefined)
      if (!isUndecided && !this.#wouldChange(policy.file)) return
      const found = await rulesFromFiles(this.rules(), await ask('server'), () => ask('client'))
      if (this.#wouldChange(found)) await this.#commit('files', found, [], signal)
    } catch (error) {
      loggerFor('cluster').debug({ error: errorMessage(error) }, 'cannot derive the policy of the cluster yet')
    }
  }

  #wouldChange(fromFiles: PolicyRules): boolean {
    const old = this.rules()
    const next = changedRules(old, { ...fromFiles, source: 'files', kuboPeers: [] })
    return policyRuleNames.some((name) => next[name] !== old[name])
  }

  async #commit(source: RuleSource, rules: PolicyRules, admitted: readonly string[], signal: AbortSignal) {
    const { isPrivate, closeApis, keepRemovedMs } = rules
    const becomesPrivate = isPrivate === true && this.rules().isPrivate !== true
    const kuboPeers = [...(becomesPrivate ? await this.#kuboMembers(signal) : []), ...admitted]
    const command = { kind: 'policy-set', source, isPrivate, closeApis, keepRemovedMs, kuboPeers } as const
    await this.#parts.consensus.commit(command, { signal })
  }

  /** Returns the members that use Kubo or may do so. They stay when the cluster becomes private. */
  async #kuboMembers(signal: AbortSignal): Promise<string[]> {
    const found = await this.#ofEach(this.#parts.members.list(), async (member) => {
      const report = await this.#report(member, signal).catch(() => undefined)
      return (report?.hasKubo ?? member.node !== 'embedded') ? [member.id] : []
    })
    return found.flat()
  }

  async #describe(rules: ClusterRules, waitMs: number, signal: AbortSignal): Promise<ClusterPolicy> {
    const endMs = performance.now() + waitMs
    const describe = async (member: Member): Promise<PolicyMember> => {
      const known = { id: member.id, name: member.peername }
      for (;;) {
        try {
          const { learned, obeyed, hasKubo, isSaved } = await this.#report(member, signal)
          const isBehind = policyRuleNames.some((name) => (rules[name] ?? learned[name]) !== learned[name])
          if (isBehind && isSaved && performance.now() < endMs && (await pause(ASK_AGAIN_MS, signal))) continue
          const error = isSaved ? '' : 'it cannot save the policy: its disk fails, or it runs an older release'
          return {
            ...known,
            hasKubo,
            obeys: obeyed,
            error: error || (isBehind ? 'it has not learned the policy yet' : '')
          }
        } catch (error) {
          signal.throwIfAborted()
          return { ...known, hasKubo: member.node === 'kubo', error: errorMessage(error) }
        }
      }
    }
    return {
      ...strictestRules(rules, {}),
      chosen: Object.fromEntries(
        policyRuleNames.flatMap((name) => (rules.chosen.includes(name) ? [[name, rules[name]]] : []))
      ),
      kuboPeers: rules.kuboPeers,
      members: await this.#ofEach(this.#parts.members.list(), describe)
    }
  }

  async #ofEach<T>(members: readonly Member[], ask: (member: Member) => Promise<T>): Promise<T[]> {
    const results: T[] = []
    await each([...members.entries()], ASKED_AT_ONCE, async ([at, member]) => {
      results[at] = await ask(member)
    })
    return results
  }

  async #report({ id, status }: Member, signal: AbortSignal): Promise<Report> {
    const { rpc } = this.#parts
    if (id === this.#parts.id) return await ownReport(this.#parts, signal)
    if (status === 'failed' || status === 'left') throw new Error('it is down')
    const call = { signal, timeoutMs: ASK_TIMEOUT_MS }
    try {
      return await rpc.call(id, policyMethods.report, null, call)
    } catch (error) {
      if (errorCode(error) !== 'forbidden' && errorCode(error) !== 'unknown-method') throw error
      // For 0.26.0: its clients forbid this call, and name their network only among the settings for `doctor`.
      const { settings } = await rpc.call(id, rpcMethods.health.check, { peers: [], withDatacenters: false }, call)
      const network = settings?.[policyKeys.isPrivate]
      const file = { isPrivate: network === 'private' }
      return { file, learned: { isPrivate: false }, obeyed: file, hasKubo: network === undefined, isSaved: false }
    }
  }
}
