/**
 * Calls to the other members from a node that has not started yet, each with a time limit. Used by `repair.ts` and
 * `healing.ts`.
 */

import { errorMessage } from '@quorate/base'
import { isDiskFull } from '@quorate/base/disk'
import { membersOf } from '../core/members.ts'
import type { ClusterConfig, Index, LogBase, NodeId } from '../core/types.ts'
import type { Clock, EntriesAnswer, EntriesRequest, LogReport, Transport } from '../ports.ts'
import { delay } from './clock.ts'

/**
 * The time limit of a call that a peer answers from memory. Calls that make a snapshot may take longer; the transport
 * limits them.
 */
const CALL_TIMEOUT_MS = 3000
/** The first pause between two rounds of questions. Short, because a peer may be starting. */
const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 2000
/** The most peers that are remembered. A configuration has fewer members, so further names from peers are ignored. */
const MAX_PEERS = 2048

/** A transport with the calls that a repair needs. */
export type AskableTransport = Transport & Required<Pick<Transport, 'fetchLogReport' | 'fetchEntries' | 'fetchOffer'>>

export const isAskable = (transport: Transport): transport is AskableTransport =>
  transport.fetchLogReport !== undefined && transport.fetchEntries !== undefined && transport.fetchOffer !== undefined

/**
 * Decides whether to try a failed fetch of a snapshot again.
 *
 * @throws errors of this node's own disk, which are final
 */
export function judgeFailedFetch(error: unknown, signal: AbortSignal): void {
  signal.throwIfAborted()
  if (error instanceof Error && error.name === 'StorageFailedError' && !isDiskFull(error)) throw error
}

export interface PeerReport extends LogReport {
  readonly peer: NodeId
}

export class Peers {
  readonly #self: NodeId
  readonly #transport: AskableTransport
  readonly #clock: Clock
  readonly #known = new Set<NodeId>()
  #pauseMs = FIRST_PAUSE_MS
  /** The reason of the last failed call. */
  #lastFailure = ''

  constructor(self: NodeId, transport: AskableTransport, clock: Clock) {
    this.#self = self
    this.#transport = transport
    this.#clock = clock
  }

  get known(): readonly NodeId[] {
    return [...this.#known]
  }

  /** The reason of the last failed call, for a log line. */
  get lastFailure(): string {
    return this.#lastFailure
  }

  /** From now on also asks the members of these configurations. */
  learn(configs: readonly ClusterConfig[]): void {
    const before = this.#known.size
    for (const peer of configs.flatMap(membersOf)) {
      if (peer !== this.#self && this.#known.size < MAX_PEERS) this.#known.add(peer)
    }
    if (this.#known.size > before) this.#transport.setPeers(this.known)
  }

  /** The reports of all peers that answer, leaders first, the newest term at the front. */
  async reports(signal: AbortSignal): Promise<readonly PeerReport[]> {
    const answers = await Promise.all(
      this.known.map(async (peer) => {
        const report = await this.#ask((limit) => this.#transport.fetchLogReport(peer, limit), signal)
        return report === undefined ? [] : [{ ...report, peer }]
      })
    )
    const reports = answers.flat()
    this.learn(reports.flatMap(({ base }) => (base === undefined ? [] : [base.config])))
    return reports.sort((a, b) => Number(b.leads) - Number(a.leads) || b.term - a.term)
  }

  entries(peer: NodeId, request: EntriesRequest, signal: AbortSignal): Promise<EntriesAnswer | undefined> {
    return this.#ask((limit) => this.#transport.fetchEntries(peer, request, limit), signal)
  }

  async offer(peer: NodeId, atLeast: Index, signal: AbortSignal): Promise<LogBase | undefined> {
    try {
      return await this.#transport.fetchOffer(peer, atLeast, signal)
    } catch {
      signal.throwIfAborted()
      return undefined
    }
  }

  /** @throws the reason of `signal` when it aborts */
  async pause(signal: AbortSignal): Promise<void> {
    await delay(this.#clock, this.#pauseMs, signal)
    this.#pauseMs = Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS)
    signal.throwIfAborted()
  }

  /** @returns undefined if no answer came */
  async #ask<T>(call: (signal: AbortSignal) => Promise<T>, signal: AbortSignal): Promise<T | undefined> {
    const late = new AbortController()
    const cancel = this.#clock.after(CALL_TIMEOUT_MS, () => late.abort(new Error('the peer did not answer in time')))
    try {
      return await call(AbortSignal.any([signal, late.signal]))
    } catch (error) {
      signal.throwIfAborted()
      this.#lastFailure = errorMessage(error)
      return undefined
    } finally {
      cancel()
    }
  }
}
