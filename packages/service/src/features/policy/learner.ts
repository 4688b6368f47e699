/**
 * Passes the rules of the cluster on to this peer's `PeerPolicy`.
 *
 * A stricter rule is obeyed at once. A looser one is obeyed only when the leader has confirmed it, because it may be
 * outdated: a server replays old commands while it catches up, and a client may follow such a server.
 */

import { backoffMs, errorMessage, pause, Tasks, untilAborted } from '@quorate/base'
import { policyRuleNames, strictestRules } from '@quorate/client/api'
import { StartError } from '@quorate/config/errors'
import { kuboRefusal } from '../../cluster/members/introductions.ts'
import { type ClusterRules, NO_RULES } from '../../state/policy/stored-policy.ts'
import type { Peer } from './needs.ts'

const READ_TIMEOUT_MS = 20_000

export class Learner {
  readonly #peer: Pick<Peer, 'id' | 'policy' | 'loggerFor'>
  readonly #read: (signal: AbortSignal) => Promise<ClusterRules>
  readonly #tasks = new Tasks()
  #heard = NO_RULES
  #working: Promise<void> | undefined

  /** @param read - returns the rules that the leader confirms */
  constructor(peer: Pick<Peer, 'id' | 'policy' | 'loggerFor'>, read: (signal: AbortSignal) => Promise<ClusterRules>) {
    this.#peer = peer
    this.#read = read
  }

  /** Takes rules that may be outdated. */
  hear(rules: ClusterRules): void {
    const { policy } = this.#peer
    this.#heard = rules
    policy.chosen = rules.chosen
    policy.isDecided ||= rules.keepRemovedMs !== undefined
    this.#obey(NO_RULES)
    if (this.#working !== undefined) return
    const done = Promise.withResolvers<void>()
    this.#working = done.promise
    this.#tasks.run((signal) => this.#work(signal).finally(done.resolve))
  }

  /** Resolves when the peer obeys what it has heard, or when the signal aborts. */
  async idle(signal: AbortSignal): Promise<void> {
    if (this.#working !== undefined) await untilAborted(this.#working, signal).catch(() => undefined)
  }

  /** @throws {StartError} if this peer has changed to Kubo in a private cluster, and was not admitted as such */
  async refuseKubo(): Promise<void> {
    const { id, policy } = this.#peer
    if (!policy.hasKubo || policy.learned.isPrivate !== true || policy.learned.admitsKubo === true) return
    const rules = await this.#read(AbortSignal.timeout(READ_TIMEOUT_MS)).catch(() => ({ ...NO_RULES, isPrivate: true }))
    const refusal = kuboRefusal(rules, id)
    if (refusal !== undefined) throw new StartError(refusal)
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  #obey(confirmed: ClusterRules): void {
    const { id, policy } = this.#peer
    const strict = Object.fromEntries(Object.entries(strictestRules(this.#heard, {})).filter(([, value]) => value))
    const rules = strictestRules({ ...policy.learned, ...strictestRules(confirmed, {}) }, strict)
    const admitsKubo =
      this.#heard.isPrivate === undefined ? policy.learned.admitsKubo : this.#heard.kuboPeers.includes(id)
    policy.learn({ ...rules, ...(admitsKubo === true && { admitsKubo }) })
  }

  /** Confirms and saves the rules, and tries again until both have succeeded. */
  async #work(signal: AbortSignal): Promise<void> {
    const { policy, loggerFor } = this.#peer
    const differs = (): boolean =>
      policyRuleNames.some((name) => (this.#heard[name] ?? policy.learned[name]) !== policy.learned[name])
    for (let attempt = 0; !signal.aborted; attempt++) {
      try {
        if (differs()) this.#obey(await this.#read(AbortSignal.any([signal, AbortSignal.timeout(READ_TIMEOUT_MS)])))
        const { learned } = policy
        if ((await policy.whenObeyed(signal)) && learned === policy.learned && !differs()) break
      } catch (error) {
        loggerFor('cluster').debug({ error: errorMessage(error) }, 'cannot confirm the policy of the cluster yet')
      }
      await pause(backoffMs(20, 10_000, attempt), signal)
    }
    this.#working = undefined
  }
}
