/**
 * Finds out which peers have copies of a large number of pins, and waits for missing copies. For efficiency, one RPC
 * call asks a peer about up to `MAX_CIDS` pins.
 */

import { pauseOrThrow, slicesOf } from '@quorate/base'
import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Members, PinTracker } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { countedHolders, leastCopies, onlyStores } from '../holders.ts'
import { awaitedStatus, pinnedAt, retryHere } from './ask.ts'
import { awaitCopy } from './await-copies.ts'

const FIRST_PAUSE_MS = 10
const PAUSE_GROWTH = 1.25
const LONGEST_PAUSE_MS = 200
/** If a peer completes no copy for this long, it is asked for the detailed status of one pending copy. */
const IDLE_MS = 1000
/** The wait for a peer is abandoned after this many of its copies have failed in a row. */
const MAX_FAILURES = 3
const CALL_TIMEOUT_MS = 30_000

export interface ManyCopiesComponents {
  readonly id: PeerIdString
  readonly members: Members
  readonly tracker: Pick<PinTracker, 'status' | 'recover'>
  readonly connector: Pick<IpfsConnector, 'embedded' | 'pinLsCid'>
  readonly rpc: PeerRpc
}

/** Counts the copies of one pin that have been confirmed so far. */
export interface CopyCount {
  readonly pin: Pin
  /** The holders that have not confirmed their copy yet. Holders whose copies are not counted are left out. */
  readonly open: Set<PeerIdString>
  /** Number of copies to wait for: the pin's minimum, or the number of its holders if that is lower. */
  readonly wanted: number
  copies: number
  /**
   * True until a holder that is not a storing member has confirmed its copy, if the pin has such holders. Storing
   * members are not trusted, and could report copies that they do not have.
   */
  needsFullMember: boolean
  /** The reason why a holder has no copy, for messages. */
  cause: string
}

/** Returns whether at least one trustworthy copy of the pin is confirmed. */
export const hasCopy = ({ copies, needsFullMember }: CopyCount): boolean => copies > 0 && !needsFullMember

export class ManyCopies {
  readonly #parts: ManyCopiesComponents

  constructor(components: ManyCopiesComponents) {
    this.#parts = components
  }

  /** Returns for each pin whether a responding peer has a copy of it. */
  async exist(pins: readonly Pin[], signal: AbortSignal): Promise<readonly boolean[]> {
    const counts = await this.#count(pins, hasCopy, signal, async (peer, open, call) => {
      await this.#ask(peer, open(), false, call)
    })
    return counts.map(hasCopy)
  }

  /**
   * Resolves when each pin either has its minimum number of copies, or has no holder that is still making progress.
   *
   * @param retried - pins that the holders may already have failed to fetch. The holders are told to retry them
   *   immediately
   */
  wait(pins: readonly Pin[], retried: ReadonlySet<CidString>, signal: AbortSignal): Promise<readonly CopyCount[]> {
    const isDone = (count: CopyCount): boolean => hasCopy(count) && count.copies >= count.wanted
    return this.#count(pins, isDone, signal, async (peer, open, call) => {
      const old = open().filter(({ pin }) => retried.has(pin.cid))
      await this.#ask(peer, old, true, call)
      await this.#watch(peer, open, call)
    })
  }

  /**
   * Counts the copies of the pins by querying all their holders concurrently.
   *
   * @param follow - queries one holder. Its argument `open` returns the pins that still need a confirmation from that
   *   holder
   */
  async #count(
    pins: readonly Pin[],
    isDone: (count: CopyCount) => boolean,
    signal: AbortSignal,
    follow: (peer: PeerIdString, open: () => readonly CopyCount[], signal: AbortSignal) => Promise<void>
  ): Promise<readonly CopyCount[]> {
    const { members } = this.#parts
    const counted = countedHolders(members)
    const counts = pins.map((pin): CopyCount => {
      const { holders, fullMembers } = counted(pin)
      const wanted = Math.min(leastCopies(pin, members), holders.length)
      const needsFullMember = fullMembers.length > 0
      return { pin, open: new Set(holders), wanted, copies: 0, needsFullMember, cause: 'no peer can hold it' }
    })
    const finished = new AbortController()
    const either = AbortSignal.any([signal, finished.signal])
    const peers = new Set(counts.flatMap(({ open }) => [...open]))
    await Promise.allSettled(
      [...peers].map(async (peer) => {
        await follow(peer, () => counts.filter((count) => count.open.has(peer) && !isDone(count)), either)
        // Once there are enough copies, the remaining peers are not awaited, because they may be slow or down.
        if (counts.every(isDone)) finished.abort()
      })
    )
    signal.throwIfAborted()
    return counts
  }

  async #watch(peer: PeerIdString, open: () => readonly CopyCount[], signal: AbortSignal): Promise<void> {
    let progressAtMs = performance.now()
    let pauseMs = FIRST_PAUSE_MS
    let failures = 0
    for (let left = open(); left.length > 0; left = open()) {
      const confirmed = await this.#ask(peer, left, false, signal)
      if (confirmed === left.length) return
      if (confirmed !== undefined && confirmed > 0) [progressAtMs, failures] = [performance.now(), 0]
      if (confirmed !== undefined && performance.now() - progressAtMs < IDLE_MS) {
        await pauseOrThrow(pauseMs, signal)
        pauseMs = Math.min(PAUSE_GROWTH * pauseMs, LONGEST_PAUSE_MS)
        continue
      }
      // There is no progress, so one copy is watched in detail. Its content may be large, or the peer may be down.
      const [first] = open()
      if (first === undefined) return
      const cause = await awaitCopy(peer, awaitedStatus(this.#parts, first.pin.cid), signal)
      if (cause === undefined) {
        this.#confirm(peer, [first])
        failures = 0
        continue
      }
      const isGivenUp = confirmed === undefined || ++failures >= MAX_FAILURES
      for (const count of isGivenUp ? open() : [first]) {
        count.open.delete(peer)
        count.cause = `${nameOfPeer(peer)} has none, because ${count === first || confirmed === undefined ? cause : `it fails with other pins: ${cause}`}`
      }
    }
  }

  #confirm(peer: PeerIdString, counts: readonly CopyCount[]): void {
    const isStoring = onlyStores(this.#parts.members, peer)
    for (const count of counts) {
      count.open.delete(peer)
      count.copies++
      count.needsFullMember &&= isStoring
    }
  }

  /**
   * Asks a peer which of the pins it has, and updates the counts.
   *
   * @returns the number of copies that the peer confirmed, or undefined if it did not respond
   */
  async #ask(
    peer: PeerIdString,
    counts: readonly CopyCount[],
    retry: boolean,
    signal: AbortSignal
  ): Promise<number | undefined> {
    let confirmed = 0
    for (const some of slicesOf(counts, MAX_CIDS)) {
      const pins = some.map(({ pin }) => pin)
      const asking = pinnedAt(this.#parts, peer, pins, { retry, signal, timeoutMs: CALL_TIMEOUT_MS })
      const arePinned = await asking.catch(() => signal.throwIfAborted())
      if (arePinned === undefined) return undefined
      const lacking = pins.flatMap(({ cid }, at) => (arePinned[at] ? [] : cid))
      if (retry && peer === this.#parts.id) await retryHere(this.#parts.tracker, lacking, { signal })
      const whole = some.filter((_count, at) => arePinned[at])
      this.#confirm(peer, whole)
      confirmed += whole.length
    }
    return confirmed
  }
}
