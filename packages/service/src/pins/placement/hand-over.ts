/**
 * The last step of a drain (`drain.ts`). When no pin is left to move, the drained peer can still have content that
 * would be lost if the peer were removed (decision 0062). This file makes sure that a *staying* peer, which is one that
 * remains in the cluster, has that content:
 *
 * - For a pin that is allocated to all peers or could not be moved, a staying peer verifies its copy.
 * - For a removed pin whose content is being retained, a staying peer fetches the content and retains it until the same
 *   deadline.
 */

import { type AbortOptions, each, type Logger, pauseOrThrow } from '@quorate/base'
import type { CidString, ContentState, PeerIdString, Pin, TrackerStatus } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { KeptLookUp, Members, PinsetReader } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { lineageOf } from '../../state/pins/marks.ts'
import {
  askCheck,
  type CopyCalls,
  confirmCopy,
  inOrderFor,
  isComplete,
  peekAtTree,
  type TreeVersions,
  type UnconfirmedCopy
} from '../copies/checked-copy.ts'
import { barredIn, holdersIn, memberIn, onlyStores } from '../holders.ts'
import { concerns } from '../tracker/decide.ts'
import { comingVersions, latestRoot, versionsAfterNow } from './latest-root.ts'

const CONCURRENT_PINS = 16
const PAUSE_MS = 250
/**
 * Number of attempts to confirm a copy. An attempt can fail because a peer has not applied the pin yet or is too busy
 * to respond.
 */
const ATTEMPTS = 3
/** For 0.26.0: it answers only for one root, so this many attempts may fail because the tree has changed meanwhile. */
const MAX_CHANGES = 40
/** How often the pinset is searched for new pins. There is a limit, because clients may never stop adding pins. */
const NEW_PIN_PASSES = 3
/** A pin gets its time before it is committed, so one that is this much older than the drain may still be new. */
const NEW_PIN_MARGIN_MS = 60_000

/** Statuses which mean that a peer has the content. */
export const HELD: ReadonlySet<TrackerStatus | undefined> = new Set([
  'pinned',
  'unpin_queued',
  'unpinning',
  'unpin_error'
])

type AskAboutRoots<T> = (peer: PeerIdString, roots: readonly PinRoot[], options: AbortOptions) => Promise<readonly T[]>

export interface HandOverComponents extends CopyCalls {
  readonly members: Members
  readonly pins: Pick<PinsetReader, 'list'>
  readonly lookUp: KeptLookUp
  /** Lists the trash entries whose retention period has not ended, including shards and CIDs that were pinned again. */
  readonly keptRoots: (options: AbortOptions) => AsyncIterable<readonly KeptRoot[]>
  /** Asks a peer whether it has all blocks of each root. */
  readonly contentAt: AskAboutRoots<ContentState>
  /** Asks a peer whether its IPFS node has pinned each root. */
  readonly pinnedAt: AskAboutRoots<boolean>
  readonly logger: Logger
}

/**
 * Called when the hand-over has finished with a CID. `isSafe` is false if the content could be lost with the drained
 * peer.
 */
export type OnDone = (isSafe: boolean) => void

export interface KeptRoot extends PinRoot {
  readonly isPrivate?: boolean | undefined
}

/** A trash entry whose content the drained peer may have. */
interface Removed extends KeptRoot {
  /** Set if the CID was pinned again. The holders of that pin may still have to fetch it from the drained peer. */
  readonly pin: Pin | undefined
  /** The staying peers whose IPFS nodes have pinned this content. */
  readonly holders: readonly PeerIdString[]
}

/**
 * Returns the peers whose copies can replace the copies of `leaving`. They must be alive, and must not be storing
 * members. Other drained peers are excluded too, because they may be removed first.
 */
export const stayingPeers = (members: Members, leaving: PeerIdString): readonly PeerIdString[] =>
  holdersIn(members)
    .filter(({ id, draining, storing }) => id !== leaving && !draining && storing === undefined)
    .filter(({ status }) => status === 'alive')
    .map(({ id }) => id)

/** The hand-over for one drain of one peer. */
export class HandOver {
  readonly #parts: HandOverComponents
  readonly #peer: PeerIdString
  readonly #isDown: boolean
  readonly #sinceMs = performance.now()
  /** For each lineage, the versions that `statusOfTree` asks for. They stay the same, so that a holder reaches them. */
  readonly #trees = new Map<string, TreeVersions>()
  /** For each holder and lineage, how many answers in a row have been failures while the root changed. */
  readonly #changes = new Map<string, number>()
  readonly #newFromMs = clusterClock.now() - NEW_PIN_MARGIN_MS
  /** The pins since `#newFromMs` that have been dealt with. */
  readonly #seen = new Set<CidString>()
  /** What the hand-over has most recently waited for. */
  waitsFor: string | undefined

  constructor(components: HandOverComponents, peer: PeerIdString, isDown: boolean) {
    this.#parts = components
    this.#peer = peer
    this.#isDown = isDown
  }

  /** Counts the removed pins whose content the drained peer may be retaining and no staying peer has. */
  async countRemoved(options: AbortOptions): Promise<number> {
    let count = 0
    for await (const { pin, holders } of this.#removed(options)) if (pin === undefined && holders.length === 0) count++
    return count
  }

  /** Returns the pin of the current root of the tree that `pin` is a version of, or undefined for any other pin. */
  latestRoot(pin: Pick<Pin, 'cid' | 'metadata'>, options: AbortOptions): Promise<Pin | undefined> {
    return latestRoot(this.#parts.lookUp, pin, options)
  }

  /**
   * Returns the status of a holder's copy of a tree as a whole. The status of one root says little, because a busy tree
   * replaces it before the holder is asked.
   */
  async statusOfTree(peer: PeerIdString, lineage: string, latest: Pin, options: AbortOptions): Promise<TrackerStatus> {
    const tree = this.#trees.getOrInsertComputed(lineage, () => versionsAfterNow(lineage, latest))
    const answer = await peekAtTree(this.#parts, peer, latest.cid, tree, options)
    const key = `${peer} ${lineage}`
    if (answer.state !== 'failed') {
      this.#changes.delete(key)
      return isComplete(answer) ? 'pinned' : 'pinning'
    }
    // For 0.26.0: it refuses a root that has been replaced. The limit lets a real failure show in a tree that never
    // rests.
    const changes = (this.#changes.get(key) ?? 0) + 1
    this.#changes.set(key, changes)
    const hasChanged = changes < MAX_CHANGES && (await this.latestRoot(latest, options))?.cid !== latest.cid
    return hasChanged ? 'pinning' : 'pin_error'
  }

  /**
   * Confirms that a staying peer has a verified copy of each pin that the drained peer still holds.
   *
   * @param moved - pins that have moved, but whose copies the drained peer has not removed yet. A tree of files is
   *   given by its lineage
   */
  async confirmPins(moved: ReadonlySet<CidString>, onDone: OnDone, options: AbortOptions): Promise<void> {
    await this.#confirmEach((pin) => this.#isOwn(pin) || moved.has(lineageOf(pin) ?? pin.cid), onDone, options)
  }

  /**
   * Like `confirmPins`, for the pins that were added since that call, such as the next version of a name. A drained
   * peer still gets the pins that are allocated to all peers.
   */
  async confirmNewPins(onDone: OnDone, options: AbortOptions): Promise<void> {
    const isNew = (pin: Pin): boolean =>
      pin.timestampMs >= this.#newFromMs && !this.#seen.has(pin.cid) && lineageOf(pin) === undefined && this.#isOwn(pin)
    for (let pass = 0, seen = -1; pass < NEW_PIN_PASSES && this.#seen.size > seen; pass++) {
      seen = this.#seen.size
      await this.#confirmEach(isNew, onDone, options)
    }
  }

  #isOwn(pin: Pin): boolean {
    return concerns(pin, memberIn(this.#parts.members, this.#peer))
  }

  async #confirmEach(isWanted: (pin: Pin) => boolean, onDone: OnDone, options: AbortOptions): Promise<void> {
    // Verification is pointless if the drained peer is down, because a damaged copy could not be repaired from it.
    if (this.#isDown) return
    const { pins, statusAt } = this.#parts
    await each(pins.list(options), CONCURRENT_PINS, async (pin) => {
      if (!isWanted(pin)) return
      if (pin.timestampMs >= this.#newFromMs) this.#seen.add(pin.cid)
      const lineage = lineageOf(pin)
      // The drained peer may have an earlier version of a tree, even if it lacks the current root.
      const isHeld = async (cid: CidString): Promise<boolean> =>
        lineage !== undefined ||
        (await statusAt(this.#peer, cid, options).then(
          ({ status }) => HELD.has(status) || status === 'cluster_error',
          () => true
        ))
      onDone(await this.#confirm(pin, isHeld, options))
    })
  }

  /**
   * Makes the staying peers take over the retained content of removed pins.
   *
   * @param onDone - called for content that had to be taken over or that is at risk, but not for content that was
   *   already safe
   */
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

  /**
   * Waits until a staying peer has verified its copy of a pin.
   *
   * @returns false if the drained peer has the content and no other peer can provide a verified copy
   */
  async #confirm(listed: Pin, isHeld: (cid: CidString) => Promise<boolean>, options: AbortOptions): Promise<boolean> {
    const { members, lookUp, logger } = this.#parts
    const current = async (): Promise<Pin> => (await latestRoot(lookUp, listed, options)) ?? listed
    const isStoring = onlyStores(members, this.#peer)
    const tree = await comingVersions(lookUp, listed, options)
    for (let [failures, changes] = [0, 0]; ; await pauseOrThrow(PAUSE_MS, options.signal)) {
      const pin = await current()
      const question = { cid: pin.cid, mode: pin.mode, reason: 'move', sinceMs: this.#sinceMs, tree } as const
      const holders = this.#staying().filter((id) => concerns(pin, memberIn(members, id)))
      // A storing member may rely on the unverified status of other storing members.
      if (isStoring && holders.length === 0) return true
      const open: UnconfirmedCopy | undefined = await confirmCopy(this.#parts, holders, question, options)
      if (open === undefined) {
        const staying = this.#staying()
        if (holders.every((id) => staying.includes(id))) return true
        continue
      }
      if (!(await isHeld(pin.cid))) return true
      this.waitsFor = open.reason
      if (open.isPending || ((await current()).cid !== pin.cid && ++changes < MAX_CHANGES)) continue
      // Verify the drained peer's own copy. If it is damaged too, `isHeld` returns false at the next attempt, because
      // there is nothing to lose.
      if (
        concerns(pin, memberIn(this.#parts.members, this.#peer)) &&
        (await askCheck(this.#parts, this.#peer, question, options)).state === 'checking'
      )
        continue
      if (++failures < ATTEMPTS) continue
      logger.warn({ cid: pin.cid, reason: open.reason }, 'no other peer has a checked copy of a pin of a drained peer')
      return false
    }
  }

  /**
   * Asks the staying peers, one at a time, to take over the content of a removed pin.
   *
   * @returns true if a staying peer retains the content, or if the content no longer has to be retained
   */
  async #pass({ cid, mode, holders, isPrivate }: Removed, options: AbortOptions): Promise<boolean> {
    const { lookUp, logger } = this.#parts
    const question = { cid, mode, reason: 'removed', sinceMs: this.#sinceMs } as const
    let reason = 'no other peer can hold pins'
    const [barred, staying] = [barredIn(this.#parts.members), inOrderFor(cid, this.#staying())]
    // Even the blocks of a public pin become private after its removal, so the members that can get those come first.
    const last = isPrivate === true ? [] : staying
    for (const taker of new Set([...holders, ...staying.filter((id) => !barred.has(id)), ...last])) {
      let answer = await askCheck(this.#parts, taker, question, options)
      while (answer.state === 'checking') {
        this.waitsFor = `${nameOfPeer(taker)} is taking over the content of a removed pin`
        answer = await askCheck(this.#parts, taker, question, options)
      }
      if (answer.state === 'intact' && this.#staying().includes(taker)) return true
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
