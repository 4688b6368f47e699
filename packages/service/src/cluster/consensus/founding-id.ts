/**
 * Records the founding ID, which distinguishes a rebuilt cluster from the cluster that was lost. The cluster ID cannot
 * do that, because a fixed `init_peerset` gives both the same cluster ID (decision 0072). The leader commits this
 * random value once. It is stored as a dummy peer record, so snapshots and `recover` preserve it, while backups and
 * exports do not contain it. Used by `agent/server/replicated-state.ts`.
 */

import { randomBytes } from 'node:crypto'
import { type AbortOptions, errorMessage, Lock, type Logger, pause, Tasks } from '@quorate/base'
import { ApiError, type Founding } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import { encodeOperation, type OpResult } from '../../state/log/ops.ts'
import type { PeerRecords } from '../../state/pinset-state.ts'

/**
 * The ID of the dummy peer record. No real peer has this ID. The `peername` of the record is the founding ID. If the
 * cluster got the founding ID at its bootstrap, `@` and the time of the bootstrap are appended.
 */
const RECORD_ID = 'founding'
const CHECK_INTERVAL_MS = 250

/** Reads the founding ID from the peer records. @returns undefined if the state has no founding ID */
export function foundingIn(records: Pick<PeerRecords, 'get'>): Founding | undefined {
  const [id, time] = records.get(RECORD_ID)?.peername.split('@') ?? []
  if (id === undefined) return undefined
  return time === undefined ? { id } : { id, foundedAtMs: Number(time) }
}

export interface FoundingIdRecorderComponents {
  readonly raft: Pick<Raft<OpResult>, 'status' | 'readBarrier' | 'propose' | 'on'>
  readonly consensus: { readBarrier(options: AbortOptions): Promise<unknown> }
  readonly records: Pick<PeerRecords, 'get'>
  /** Called when the state has the founding ID. If the callback fails, it is called again. */
  readonly onKnown: (founding: Founding) => Promise<void>
  readonly logger: Logger
}

/** Commits the founding ID if this server leads a cluster that has none, and reports the ID once it is known. */
export class FoundingIdRecorder {
  readonly #parts: FoundingIdRecorderComponents
  readonly #isFounder: boolean
  /**
   * The ID that this server proposes. All attempts use the same ID, because an attempt with an unknown outcome may
   * still be committed.
   */
  readonly #proposedId = randomBytes(16).toString('hex')
  readonly #startedAtMs = Date.now()
  readonly #committing = new Lock()
  readonly #tasks = new Tasks()

  /** @param isFounder - true if this process has bootstrapped the cluster by creating its log */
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
      // A new leader commits at once instead of waiting for the next periodic check, so that the ID is in the log
      // before the first pins.
      const off = raft.on('role', () => void this.#commit(signal).catch(() => undefined))
      while (!(await attempt(signal)) && (await pause(CHECK_INTERVAL_MS, signal, { ref: false })));
      off()
    })
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  /** Returns the founding ID from this server's local state, which may lag behind the leader. */
  known(): Founding | undefined {
    return foundingIn(this.#parts.records)
  }

  /**
   * Returns the founding ID, after confirming with the leader that the local state is up to date.
   *
   * @throws {ApiError} `not-ready` if the ID is about to be committed
   */
  async confirmed(options: AbortOptions = {}): Promise<Founding> {
    await this.#parts.consensus.readBarrier(options)
    const founding = this.known()
    if (founding !== undefined) return founding
    throw new ApiError('not-ready', 'the cluster has not committed its founding ID yet')
  }

  /**
   * Commits the founding ID if there is none. A second record would overwrite the first. So only the leader proposes
   * it, and only in the same term in which it has confirmed that no record exists.
   */
  #commit(signal: AbortSignal): Promise<void> {
    const { raft } = this.#parts
    const mustCommit = (): boolean => this.known() === undefined && raft.status().role === 'leader'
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
