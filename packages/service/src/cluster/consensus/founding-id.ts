/**
 * The founding ID tells a rebuilt cluster from the one that was lost, although a fixed `init_peerset` gives both the same cluster ID (decision 0072).
 * The leader commits this random value once. It is stored as a peer record, so snapshots and `recover` keep it, and backups and exports do not have it.
 * Created by `agent/server/replicated-state.ts`.
 */

import { randomBytes } from 'node:crypto'
import { type AbortOptions, errorMessage, Lock, type Logger, pause, Tasks } from '@quorate/base'
import { ApiError, type Founding } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import { FEATURE_LEVELS } from '../../state/feature-levels.ts'
import { encodeOperation, type OpResult } from '../../state/ops.ts'
import type { PeerRecords } from '../../state/pinset-state.ts'

/** No peer has this ID. The name in the record is the founding ID, followed by `@` and the time if the cluster got it at its bootstrap. */
const RECORD_ID = 'founding'
const CHECK_INTERVAL_MS = 250
/** After this time without the ID, the leader is taken to run an older release, which commits none. */
const AWAIT_MS = 5_000

/** @returns undefined if the state has no founding ID */
export function foundingIn(records: Pick<PeerRecords, 'get'>): Founding | undefined {
  const [id, time] = records.get(RECORD_ID)?.peername.split('@') ?? []
  if (id === undefined) return undefined
  return time === undefined ? { id } : { id, foundedAtMs: Number(time) }
}

export interface FoundingIdRecorderComponents {
  readonly raft: Pick<Raft<OpResult>, 'status' | 'readBarrier' | 'propose' | 'on'>
  readonly consensus: { readBarrier(options: AbortOptions): Promise<unknown> }
  readonly records: Pick<PeerRecords, 'get'>
  /** Called once the state has the founding ID, and again after a failure. */
  readonly onKnown: (founding: Founding) => Promise<void>
  readonly logger: Logger
}

export class FoundingIdRecorder {
  readonly #parts: FoundingIdRecorderComponents
  readonly #isFounder: boolean
  /** The same for each attempt, because an attempt whose outcome is unknown may still be committed. */
  readonly #proposedId = randomBytes(16).toString('hex')
  readonly #startedAtMs = Date.now()
  readonly #committing = new Lock()
  readonly #tasks = new Tasks()
  #awaitedSinceMs: number | undefined

  /** @param isFounder - this process has begun the log of the cluster */
  constructor(components: FoundingIdRecorderComponents, isFounder: boolean) {
    this.#parts = components
    this.#isFounder = isFounder
  }

  start(): void {
    const { raft, onKnown, logger } = this.#parts
    const attempt = async (signal: AbortSignal): Promise<boolean> => {
      try {
        await this.#commit(signal)
        const founding = this.known()
        if (founding !== undefined) await onKnown(founding)
        return founding !== undefined
      } catch (error) {
        logger.debug({ error: errorMessage(error) }, 'cannot store the founding ID yet')
        return false
      }
    }
    this.#tasks.run(async (signal) => {
      // A new leader does not wait for the next check, so that the ID precedes the first pins.
      const off = raft.on('role', () => void this.#commit(signal).catch(() => undefined))
      while (!(await attempt(signal)) && (await pause(CHECK_INTERVAL_MS, signal, { ref: false })));
      off()
    })
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  /** According to the state of this server, which may lag behind. */
  known(): Founding | undefined {
    return foundingIn(this.#parts.records)
  }

  /**
   * Reads the founding ID after a leader has confirmed the state.
   *
   * @returns undefined if the cluster gets none until all its servers are upgraded
   * @throws {ApiError} `not-ready` if it is about to be committed, because a mirror would take its absence for a rebuild or for an older release
   */
  async confirmed(options: AbortOptions = {}): Promise<Founding | undefined> {
    await this.#parts.consensus.readBarrier(options)
    const founding = this.known()
    if (founding !== undefined || !this.#isDue()) return founding
    this.#awaitedSinceMs ??= performance.now()
    if (performance.now() - this.#awaitedSinceMs > AWAIT_MS) return undefined
    throw new ApiError('not-ready', 'the cluster has not committed its founding ID yet')
  }

  /**
   * A server of an older release would report the ID as missing, so an existing cluster waits for the feature level. A new cluster must not wait for
   * it, because the level rises only once every listed peer runs. Every release can apply the command.
   */
  #isDue(): boolean {
    const { level, peers } = this.#parts.raft.status()
    const needed = FEATURE_LEVELS.foundingId
    if (level >= needed) return true
    return this.#isFounder && peers.every(({ supportedLevel = needed }) => supportedLevel >= needed)
  }

  /** A later record would replace the first one. Therefore only the leader proposes, and only in the term in which it has seen that there is none. */
  #commit(signal: AbortSignal): Promise<void> {
    const { raft } = this.#parts
    const mustCommit = (): boolean => this.known() === undefined && raft.status().role === 'leader' && this.#isDue()
    return this.#committing.run(async () => {
      if (!mustCommit()) return
      const { term } = raft.status()
      await raft.readBarrier({ signal })
      if (!mustCommit() || raft.status().term !== term) return
      const peername = this.#isFounder ? `${this.#proposedId}@${this.#startedAtMs}` : this.#proposedId
      const record = { peerId: RECORD_ID, peername, addresses: [] }
      await raft.propose(encodeOperation({ kind: 'peer-record', record }), { signal })
    })
  }
}
