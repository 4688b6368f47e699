/**
 * Lets a status request wait until this peer has finished pinning a CID (long polling). The `add` command sends such a
 * request to each peer. Without long polling, it would have to ask repeatedly, and for a small file those requests
 * would cost more than copying the file. Used by `tracker.ts`.
 *
 * A small upload sends an *offer* instead (`content/upload/offers.ts`). An offer waits in the same way, and brings the
 * blocks with it. They stay in memory, and reach the IPFS node only if the pin is committed and allocated to this peer.
 */

import type { AbortOptions } from '@quorate/base'
import type { IpfsBlock } from '@quorate/ipfs'
import type { TrackerClock } from '../../node/clock.ts'
import type { Update } from './operation-store.ts'

/**
 * Longest time that a request waits. If the pin is not complete by then, the requester gets the current status and asks
 * again.
 */
const LONGEST_WAIT_MS = 1_000
/**
 * Maximum number of status requests that wait for a pin at the same time. Without a limit, they could use up the
 * concurrent calls that one peer may make to another. Further requests are answered immediately, and have to be
 * repeated.
 */
const MAX_WAITS = 64

interface Offer {
  readonly id: string
  readonly blocks: readonly IpfsBlock[]
  isTaken: boolean
}

export class AwaitedPins {
  readonly #clock: TrackerClock
  readonly #waits = new Map<string, Set<(isMade: boolean) => void>>()
  readonly #offers = new Map<string, Offer>()
  #count = 0

  constructor(clock: TrackerClock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  has(id: string): boolean {
    return this.#waits.has(id)
  }

  /**
   * Reads the status of a pin. If the pin is still pending, waits until it completes or fails, or until
   * `LONGEST_WAIT_MS` has passed, and then reads the status again.
   *
   * @param read - reads the status. Its argument is true if the pin has just completed
   * @param isOpen - returns true if a status means that the pin is still pending
   */
  async read<S>(
    id: string,
    read: (isMade: boolean) => Promise<S>,
    isOpen: (status: S) => boolean,
    options: AbortOptions
  ): Promise<S> {
    if (this.#count >= MAX_WAITS) return await read(false)
    // Start listening before the status is read, so that no change is missed in between.
    using wait = this.#wait([id], options)
    const status = await read(false)
    return isOpen(status) ? await read(await wait.isMade[0]!) : status
  }

  /**
   * Keeps the blocks of each offer for the next attempt to pin it, and waits like `read`. An answer is true if an
   * attempt that got the offered blocks has completed the pin.
   */
  async offer(offers: readonly Omit<Offer, 'isTaken'>[]): Promise<boolean[]> {
    if (this.#count >= MAX_WAITS) return offers.map(() => false)
    using wait = this.#wait(offers.map(({ id }) => id))
    const answers = offers.map(async ({ id, blocks }, at) => {
      if (this.#offers.has(id)) return false
      const offer = { id, blocks, isTaken: false }
      this.#offers.set(id, offer)
      const isMade = await wait.isMade[at]!
      this.#offers.delete(id)
      return isMade && offer.isTaken
    })
    return await Promise.all(answers)
  }

  #wait(ids: readonly string[], { signal }: AbortOptions = {}): Disposable & { readonly isMade: Promise<boolean>[] } {
    const own = ids.map((id) => ({ id, ...Promise.withResolvers<boolean>() }))
    const giveUp = (): void => {
      for (const { resolve } of own) resolve(false)
    }
    const cancelTimer = this.#clock.after(LONGEST_WAIT_MS, giveUp)
    signal?.addEventListener('abort', giveUp)
    for (const { id, resolve } of own)
      this.#waits.set(id, (this.#waits.get(id) ?? new Set<typeof resolve>()).add(resolve))
    this.#count++
    return {
      isMade: own.map(({ promise }) => promise),
      [Symbol.dispose]: () => {
        cancelTimer()
        signal?.removeEventListener('abort', giveUp)
        this.#count--
        for (const { id, resolve } of own) {
          const waits = this.#waits.get(id)!
          waits.delete(resolve)
          if (waits.size === 0) this.#waits.delete(id)
        }
      }
    }
  }

  /** Whether there is an offer that no attempt has taken yet. */
  isOffered(id: string): boolean {
    return this.#offers.get(id)?.isTaken === false
  }

  /** Returns the offered blocks to an attempt that is about to pin `id` recursively. */
  take(id: string): readonly IpfsBlock[] | undefined {
    const offer = this.#offers.get(id)
    if (offer !== undefined) offer.isTaken = true
    return offer?.blocks
  }

  /** Wakes the requests whose pins have completed or failed. Must be called after each write to the operation store. */
  written(updates: readonly Update[]): void {
    if (this.isEmpty) return
    for (const { id, after } of updates) {
      if (after.operation?.phase === 'queued') continue
      for (const end of this.#waits.get(id) ?? []) end(after.operation === undefined && after.held)
    }
  }
}
