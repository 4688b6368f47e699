/**
 * The last step of a drain (`drain.ts`). It covers the content that the peer still has although no pin is left to move, and that goes with the peer if it
 * is removed (decision 0062):
 *
 * - Pins that every peer holds, or that could not move: a peer that stays reads and checks its copy.
 * - Removed pins whose content is kept: a peer that stays takes the content over, and keeps it until the same time.
 */

import { type AbortOptions, each, type Logger, pauseOrThrow } from '@quorate/base'
import type { CidString, ContentState, PeerIdString, Pin, TrackerStatus } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { KeptLookUp, Members, PinsetReader } from '@quorate/ports'
import { holdersIn, onlyStores } from '../holders.ts'
import { concerns } from '../tracker/decide.ts'
import { askCheck, type CopyCalls, confirmCopy, inOrderFor, type UnconfirmedCopy } from './checked-copy.ts'

const CONCURRENT_PINS = 16
const PAUSE_MS = 250
/** A peer may not have applied the pin yet, or may be too busy to answer. */
const ATTEMPTS = 3

/** A peer with one of these has the content. */
export const HELD: ReadonlySet<TrackerStatus | undefined> = new Set([
  'pinned',
  'unpin_queued',
  'unpinning',
  'unpin_error'
])

export interface HandOverComponents extends CopyCalls {
  readonly members: Members
  readonly pins: Pick<PinsetReader, 'list'>
  readonly lookUp: KeptLookUp
  /** The entries of the trash whose time has not passed, with shards, and with those that were pinned again. */
  readonly keptRoots: (options: AbortOptions) => AsyncIterable<readonly PinRoot[]>
  /** Whether a peer has all blocks of each root. */
  readonly contentAt: (
    peer: PeerIdString,
    roots: readonly PinRoot[],
    options: AbortOptions
  ) => Promise<readonly ContentState[]>
  /** Whether the IPFS node of a peer has each root pinned. */
  readonly pinnedAt: (
    peer: PeerIdString,
    roots: readonly PinRoot[],
    options: AbortOptions
  ) => Promise<readonly boolean[]>
  readonly logger: Logger
}

/** Called for each CID that is done. */
export type OnDone = (isSafe: boolean) => void

/** Content of the trash that the drained peer may have. */
interface Removed extends PinRoot {
  /** Set if the CID was pinned again. The holders of that pin may still have to fetch it from the drained peer. */
  readonly pin: Pin | undefined
  /** The peers that stay and have it pinned. */
  readonly holders: readonly PeerIdString[]
}

/** The peers whose copies can replace those of `leaving`. Another drained peer may be removed first. */
export const stayingPeers = (members: Members, leaving: PeerIdString): readonly PeerIdString[] =>
  holdersIn(members)
    .filter(({ id, draining, storing }) => id !== leaving && !draining && storing === undefined)
    .filter(({ status }) => status === 'alive')
    .map(({ id }) => id)

/** One drain of one peer. */
export class HandOver {
  readonly #parts: HandOverComponents
  readonly #peer: PeerIdString
  readonly #isDown: boolean
  readonly #sinceMs = performance.now()

  constructor(components: HandOverComponents, peer: PeerIdString, isDown: boolean) {
    this.#parts = components
    this.#peer = peer
    this.#isDown = isDown
  }

  /** The number of removed pins whose content the peer may keep, and no peer that stays does. */
  async countRemoved(options: AbortOptions): Promise<number> {
    let count = 0
    for await (const { pin, holders } of this.#removed(options)) if (pin === undefined && holders.length === 0) count++
    return count
  }

  /** @param moved - pins that have moved, and whose copies the peer still has */
  async confirmPins(moved: ReadonlySet<CidString>, onDone: OnDone, options: AbortOptions): Promise<void> {
    // No copy can be repaired from it.
    if (this.#isDown) return
    const { pins, statusAt } = this.#parts
    await each(pins.list(options), CONCURRENT_PINS, async (pin) => {
      if (!concerns(pin, this.#peer) && !moved.has(pin.cid)) return
      const isHeld = (): Promise<boolean> =>
        statusAt(this.#peer, pin.cid, options).then(
          ({ status }) => HELD.has(status) || status === 'cluster_error',
          () => true
        )
      onDone(await this.#confirm(pin, isHeld, options))
    })
  }

  /** @param onDone - not called for content that was safe before */
  async passRemoved(onDone: OnDone, options: AbortOptions): Promise<void> {
    await each(this.#removed(options), CONCURRENT_PINS, async (removed) => {
      const { pin, holders } = removed
      let isSafe = pin !== undefined || holders.length > 0
      if (!this.#isDown)
        isSafe = await (pin === undefined
          ? this.#pass(removed, options)
          : this.#confirm(pin, async () => true, options))
      if (!isSafe || (pin === undefined && holders.length === 0)) onDone(isSafe)
    })
  }

  #staying(): readonly PeerIdString[] {
    return stayingPeers(this.#parts.members, this.#peer)
  }

  /** @returns false if the drained peer has the pin, and no other peer gets a checked copy */
  async #confirm(pin: Pin, isHeld: () => Promise<boolean>, options: AbortOptions): Promise<boolean> {
    const { members, logger } = this.#parts
    const question = { cid: pin.cid, mode: pin.mode, reason: 'move', sinceMs: this.#sinceMs } as const
    const isStoring = onlyStores(members, this.#peer)
    for (let failures = 0; ; await pauseOrThrow(PAUSE_MS, options.signal)) {
      const holders = this.#staying().filter((id) => concerns(pin, id))
      // The word of one storing member replaces that of another.
      if (isStoring && holders.length === 0) return true
      const open: UnconfirmedCopy | undefined = await confirmCopy(this.#parts, holders, question, options)
      if (open === undefined) {
        const staying = this.#staying()
        if (holders.every((id) => staying.includes(id))) return true
        continue
      }
      if (!(await isHeld())) return true
      if (open.isPending) continue
      // If its own copy is damaged too, it does not count as held any more.
      if (
        concerns(pin, this.#peer) &&
        (await askCheck(this.#parts, this.#peer, question, options)).state === 'checking'
      )
        continue
      if (++failures < ATTEMPTS) continue
      logger.warn({ cid: pin.cid, reason: open.reason }, 'no other peer has a checked copy of a pin of a drained peer')
      return false
    }
  }

  /** @returns whether a peer that stays keeps the content, or the trash does not need it any more */
  async #pass({ cid, mode, holders }: Removed, options: AbortOptions): Promise<boolean> {
    const { lookUp, logger } = this.#parts
    const question = { cid, mode, reason: 'removed', sinceMs: this.#sinceMs } as const
    let reason = 'no other peer can hold pins'
    for (const taker of new Set([...holders, ...inOrderFor(cid, this.#staying())])) {
      let answer = await askCheck(this.#parts, taker, question, options)
      while (answer.state === 'checking') answer = await askCheck(this.#parts, taker, question, options)
      const isKept = answer.state === 'intact' || (answer.state === 'old' && holders.includes(taker))
      if (isKept && this.#staying().includes(taker)) return true
      reason = answer.detail
    }
    const { pin, kept } = await lookUp(cid, options)
    if (kept === undefined) return pin === undefined || (await this.#confirm(pin, async () => true, options))
    logger.warn({ cid, reason }, 'no other peer takes over the content of a removed pin from a drained peer')
    return false
  }

  async *#removed(options: AbortOptions): AsyncGenerator<Removed> {
    const { keptRoots, contentAt, pinnedAt, lookUp } = this.#parts
    const unknown = (): readonly never[] => {
      options.signal?.throwIfAborted()
      return []
    }
    for await (const page of keptRoots(options)) {
      const states = this.#isDown ? [] : await contentAt(this.#peer, page, options).catch(unknown)
      const roots = page.filter((_root, at) => states[at] !== 'collected')
      if (roots.length === 0) continue
      const staying = this.#staying()
      const pinned = await Promise.all(staying.map((id) => pinnedAt(id, roots, options).catch(unknown)))
      for (const [at, root] of roots.entries()) {
        const { pin, kept } = await lookUp(root.cid, options)
        const holders = staying.filter((_id, position) => pinned[position]![at] === true)
        if (kept !== undefined) yield { ...root, pin: undefined, holders }
        else if (pin !== undefined && pin.type !== 'meta-pin') yield { ...root, pin, holders }
      }
    }
  }
}
