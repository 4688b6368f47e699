/**
 * Commits `privacy-begin` (`state/policy/stored-policy.ts`) as soon as the cluster has the feature level for it. Only
 * from then on may a command contain a pin that says whether it is private. Created by `replicated-state.ts`.
 */

import { type AbortOptions, errorMessage, type Logger, pause, Tasks } from '@quorate/base'
import type { Raft } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import { PRIVACY_LEVEL } from '../../state/feature-levels.ts'
import type { OpResult } from '../../state/log/ops.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { Leadership } from './leadership.ts'
import type { RaftConsensus } from './raft-consensus.ts'

const LOOK_MS = 250

export interface PrivacySwitchComponents {
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly state: Pick<PinsetState, 'policy'>
  readonly consensus: Pick<RaftConsensus, 'commit'>
  readonly servers: Pick<Leadership, 'requireLevel'>
  readonly logger: Logger
}

export class PrivacySwitch implements AsyncDisposable {
  readonly #parts: PrivacySwitchComponents
  readonly #tasks = new Tasks()

  constructor(components: PrivacySwitchComponents) {
    this.#parts = components
    this.#tasks.run((signal) => this.#beginAsLeader(signal))
  }

  async #beginAsLeader(signal: AbortSignal): Promise<void> {
    const { raft, state, logger } = this.#parts
    while (state.policy() === undefined && (await pause(LOOK_MS, signal))) {
      if (raft.status().role !== 'leader') continue
      await this.tryOn({ signal }).catch((error: unknown) =>
        logger.debug({ error: errorMessage(error) }, 'no privacy yet')
      )
    }
  }

  /** Turns privacy on if this server knows that the cluster has the level. Resolves to whether it is on. */
  async tryOn(call: AbortOptions): Promise<boolean> {
    const { raft, state } = this.#parts
    if (state.policy() === undefined && raft.status().level >= PRIVACY_LEVEL) await this.#begin(call)
    return state.policy() !== undefined
  }

  /**
   * Must be called before a command that needs `PRIVACY_LEVEL` is proposed.
   *
   * @param what - says what is not possible, such as `a tree cannot be made public`
   * @throws {FeatureOffError}
   */
  async require(what: string, call: AbortOptions): Promise<void> {
    if (this.#parts.state.policy() !== undefined) return
    await this.#parts.servers.requireLevel(PRIVACY_LEVEL, what, call)
    await this.#begin(call)
  }

  /** The options of a caller may have the stamp of another command, so only the signal is passed on. */
  async #begin({ signal }: AbortOptions): Promise<void> {
    const beganAtMs = Math.floor(clusterClock.now())
    await this.#parts.consensus.commit({ kind: 'privacy-begin', beganAtMs }, { ...(signal && { signal }) })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#tasks.stop()
  }
}
