/**
 * Finds out whether the cluster has at least one copy of a pin's content. For sharded content, every shard needs a
 * copy. `cluster-status.ts` creates a survey for each request. Within a survey, a peer that has failed to respond is
 * not asked again.
 */

import { type AbortOptions, errorMessage, pauseOrThrow, slicesOf } from '@quorate/base'
import type { CidString, PeerIdString, Pin, PinInfo, StatusCounts } from '@quorate/client/api'
import type { Members } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { memberIn } from '../holders.ts'
import { ADD_AGAIN, type ChainComponents, type ContentGap, chainOf } from '../status/shard-chain.ts'
import { concerns } from '../tracker/decide.ts'

const SHARDS_AT_ONCE = 16
/**
 * Number of status requests after which a survey takes a shortcut. From then on, if a peer's counters show that all its
 * copies are `pinned`, it is not asked about individual pins.
 */
const EXACT_QUESTIONS = 1_000
/**
 * A pin that is younger than this is polled again if it is still pending. A holder briefly reports a pin as pending
 * when the pin is renewed, which happens to shards at the end of an upload.
 */
const RENEWED_MS = 5_000
const PAUSE_MS = 100

export interface CopySurveyComponents extends ChainComponents {
  /** All members that hold pins, starting with the members that are expected to respond fastest. */
  readonly holders: readonly PeerIdString[]
  /** @default every member may hold private content */
  readonly members?: Members
  readonly statusAt: (peer: PeerIdString, cid: CidString) => Promise<Pick<PinInfo, 'status' | 'error'>>
  readonly countAt: (peer: PeerIdString) => Promise<StatusCounts>
}

export class CopySurvey {
  readonly #parts: CopySurveyComponents
  readonly #call: AbortOptions
  /** The peers that could not report a status, each with its error message. */
  readonly #silent = new Map<PeerIdString, string>()
  readonly #settled = new Map<PeerIdString, Promise<boolean>>()
  #questions = 0

  constructor(components: CopySurveyComponents, call: AbortOptions) {
    this.#parts = components
    this.#call = call
  }

  /** Returns why the content of a pin has no confirmed copy, or undefined if it has one. */
  async gapOf(pin: Pin): Promise<ContentGap | undefined> {
    if (pin.type !== 'meta-pin') return await this.#gapOfCopies(pin, pin.cid, 'add it again')
    const { shards, gap } = await chainOf(pin, this.#parts, this.#call)
    if (gap !== undefined) return gap
    let first: ContentGap | undefined
    for (const some of slicesOf(shards, SHARDS_AT_ONCE)) {
      const gaps = await Promise.all(some.map((shard) => this.#gapOfCopies(shard, `its shard ${shard.cid}`, ADD_AGAIN)))
      const lost = gaps.find((found) => found?.status === 'pin_error')
      if (lost !== undefined) return lost
      first ??= gaps.find((found) => found !== undefined)
    }
    return first
  }

  /**
   * Asks the holders of one pin or shard until one of them confirms a copy.
   *
   * @param what - how to refer to the pin in a message
   */
  async #gapOfCopies(pin: Pin, what: string, remedy: string): Promise<ContentGap | undefined> {
    const { cid, timestampMs } = pin
    const { members } = this.#parts
    const holders = this.#parts.holders.filter((peer) => concerns(pin, members ? memberIn(members, peer) : peer))
    const see = `Run "status ${cid}" to see its copies.`
    for (; ; await pauseOrThrow(PAUSE_MS, this.#call.signal)) {
      let [unknown, failure, isPending] = ['', '', false]
      for (const peer of holders) {
        const { status, error } = await this.#copyAt(peer, cid)
        if (status === 'pinned') return undefined
        if (status === 'cluster_error') unknown ||= `${nameOfPeer(peer)}: ${error}`
        else if (error !== '') failure ||= `${nameOfPeer(peer)}: ${error}`
        else isPending = true
      }
      if (isPending && Math.abs(clusterClock.now() - timestampMs) < RENEWED_MS && this.#questions < EXACT_QUESTIONS)
        continue
      if (unknown !== '')
        return { status: 'cluster_error', reason: `no peer confirms a copy of ${what} (${unknown})`, next: see }
      if (isPending) return { status: 'pinning', reason: '', next: `No peer has a copy of ${what} yet. ${see}` }
      const reason = `no peer has a copy of ${what} (${failure || 'its holders have left the cluster'})`
      return { status: 'pin_error', reason, next: `${see} If the content is lost, ${remedy}.` }
    }
  }

  async #copyAt(peer: PeerIdString, cid: CidString): Promise<Pick<PinInfo, 'status' | 'error'>> {
    if (!this.#silent.has(peer)) {
      if (++this.#questions > EXACT_QUESTIONS && (await this.#isSettled(peer))) return { status: 'pinned', error: '' }
      try {
        const copy = await this.#parts.statusAt(peer, cid)
        if (copy.status !== 'cluster_error') return copy
        this.#silent.set(peer, copy.error)
      } catch (error) {
        this.#call.signal?.throwIfAborted()
        this.#silent.set(peer, errorMessage(error))
      }
    }
    return { status: 'cluster_error', error: this.#silent.get(peer)! }
  }

  #isSettled(peer: PeerIdString): Promise<boolean> {
    return this.#settled.getOrInsertComputed(peer, () =>
      this.#parts.countAt(peer).then(
        (counts) => Object.entries(counts).every(([status, count]) => status === 'pinned' || count === 0),
        () => false
      )
    )
  }
}
