/** Finds out which peers have copies of many pins, and waits for these copies. One call asks a peer about a thousand pins. */

import { pauseOrThrow } from '@quorate/base'
import type { CidString, PeerIdString, Pin, PinMode } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Members, PinTracker } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { awaitCopy, copyStatusOf } from '../../content/upload/copies.ts'
import { holderIds, holdersOf, leastCopies } from '../../pins/holders.ts'

const FIRST_PAUSE_MS = 10
const PAUSE_GROWTH = 1.25
const LONGEST_PAUSE_MS = 200
/** If a peer completes no copy for this time, it is asked how far it is with one of them. */
const IDLE_MS = 1000
/** A peer is given up after so many of these copies have failed in a row. */
const MAX_FAILURES = 3
const CALL_TIMEOUT_MS = 30_000
const CONCURRENT_CALLS = 16

export interface ManyCopiesComponents {
  readonly members: Members
  readonly tracker: Pick<PinTracker, 'status' | 'recover'>
  readonly connector: Pick<IpfsConnector, 'embedded' | 'pinLsCid'>
  readonly rpc: PeerRpc
}

/** The copies of one pin that are confirmed so far. */
export interface CopyCount {
  readonly pin: Pin
  /** The holders whose copies count, and that have not confirmed theirs. */
  readonly open: Set<PeerIdString>
  /** The minimum of the pin, or the number of its holders if that is lower. */
  readonly wanted: number
  copies: number
  /** Members that only store may claim copies that they do not have, so a pin that has other holders needs a copy of these. */
  needsFullMember: boolean
  /** Why a holder has no copy. */
  cause: string
}

export const hasCopy = ({ copies, needsFullMember }: CopyCount): boolean => copies > 0 && !needsFullMember

export class ManyCopies {
  readonly #parts: ManyCopiesComponents
  readonly #self: PeerIdString

  constructor(components: ManyCopiesComponents, self: PeerIdString) {
    this.#parts = components
    this.#self = self
    components.rpc.handle(rpcMethods.ipfs.pinned, ({ cids, retry }, { signal }) => this.#here(cids, retry, signal))
  }

  /** Whether each pin has a copy at a peer that answers. */
  async exist(pins: readonly Pin[], signal: AbortSignal): Promise<readonly boolean[]> {
    const counts = await this.#count(pins, hasCopy, signal, async (peer, open, call) => {
      await this.#ask(peer, open(), false, call)
    })
    return counts.map(hasCopy)
  }

  /**
   * Resolves when each pin has its minimum of copies, or no holder makes progress with it.
   *
   * @param retried - pins that the holders may have tried in vain. They try again at once
   */
  wait(pins: readonly Pin[], retried: ReadonlySet<CidString>, signal: AbortSignal): Promise<readonly CopyCount[]> {
    const isDone = (count: CopyCount): boolean => hasCopy(count) && count.copies >= count.wanted
    return this.#count(pins, isDone, signal, async (peer, open, call) => {
      const old = open().filter(({ pin }) => retried.has(pin.cid))
      await this.#ask(peer, old, true, call)
      await this.#watch(peer, open, call)
    })
  }

  /** @param follow - called for each holder, with a function that returns the pins for which it is still needed */
  async #count(
    pins: readonly Pin[],
    isDone: (count: CopyCount) => boolean,
    signal: AbortSignal,
    follow: (peer: PeerIdString, open: () => readonly CopyCount[], signal: AbortSignal) => Promise<void>
  ): Promise<readonly CopyCount[]> {
    const { members } = this.#parts
    const storing = new Map(members.list().map(({ id, storing }) => [id, storing]))
    const all = holderIds(members)
    const counts = pins.map((pin): CopyCount => {
      const holders = holdersOf(pin, all).filter((peer) => storing.get(peer) !== 'uncounted')
      const wanted = Math.min(leastCopies(pin, members), holders.length)
      const needsFullMember = holders.some((peer) => storing.get(peer) === undefined)
      return { pin, open: new Set(holders), wanted, copies: 0, needsFullMember, cause: 'no peer can hold it' }
    })
    const finished = new AbortController()
    const either = AbortSignal.any([signal, finished.signal])
    const peers = new Set(counts.flatMap(({ open }) => [...open]))
    await Promise.allSettled(
      [...peers].map(async (peer) => {
        await follow(peer, () => counts.filter((count) => count.open.has(peer) && !isDone(count)), either)
        // A peer that is slow or down is not awaited if the others have made enough copies.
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
      // The content may be large, the peer may be down, or its release may not know the call for many pins.
      const [first] = open()
      if (first === undefined) return
      const cause = await awaitCopy(peer, copyStatusOf(first.pin.cid, this.#self, this.#parts), signal)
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
    const isStoring = this.#parts.members.list().some(({ id, storing }) => id === peer && storing !== undefined)
    for (const count of counts) {
      count.open.delete(peer)
      count.copies++
      count.needsFullMember &&= isStoring
    }
  }

  /** @returns the number of copies that the peer has confirmed; undefined if it does not answer */
  async #ask(
    peer: PeerIdString,
    counts: readonly CopyCount[],
    retry: boolean,
    signal: AbortSignal
  ): Promise<number | undefined> {
    let confirmed = 0
    for (let from = 0; from < counts.length; from += MAX_CIDS) {
      const some = counts.slice(from, from + MAX_CIDS)
      const cids = some.map(({ pin }) => pin.cid)
      const asking =
        peer === this.#self
          ? this.#here(cids, retry, signal)
          : this.#parts.rpc.call(peer, rpcMethods.ipfs.pinned, { cids, retry }, { signal, timeoutMs: CALL_TIMEOUT_MS })
      const letters = await asking.catch(() => signal.throwIfAborted())
      if (letters === undefined) return undefined
      const whole = some.filter(({ pin }, at) => letters[at] === 'r' || letters[at] === pin.mode[0])
      this.#confirm(peer, whole)
      confirmed += whole.length
    }
    return confirmed
  }

  /** The answer to `Ipfs.pinned`. */
  async #here(cids: readonly CidString[], retry: boolean, signal: AbortSignal): Promise<string> {
    const { connector, tracker } = this.#parts
    const modes: readonly (PinMode | undefined)[] =
      (await connector.embedded?.pinLsMany(cids, { signal })) ??
      (await inGroups(cids, signal, (cid) => connector.pinLsCid(cid, { signal })))
    const missing = retry ? cids.filter((_cid, at) => modes[at] === undefined) : []
    // A pin that this peer has not learned of yet needs no retry.
    await inGroups(missing, signal, (cid) => tracker.recover(cid, { signal }).catch(() => undefined))
    return modes.map((mode) => mode?.[0] ?? '-').join('')
  }
}

async function inGroups<T>(
  cids: readonly CidString[],
  signal: AbortSignal,
  call: (cid: CidString) => Promise<T>
): Promise<readonly T[]> {
  const results: T[] = []
  for (let from = 0; from < cids.length; from += CONCURRENT_CALLS) {
    signal.throwIfAborted()
    results.push(...(await Promise.all(cids.slice(from, from + CONCURRENT_CALLS).map(call))))
  }
  return results
}
