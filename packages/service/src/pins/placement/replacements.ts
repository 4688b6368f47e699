/**
 * The background worker `replacements`, which runs on the leader (decision 0071).
 *
 * When a pin is replaced by another pin, its *successor*, the old pin is kept by a *superseded* claim. This worker
 * removes that claim when the successor has reached its minimum number of copies, or has itself been removed, but not
 * while a name points to the old pin. The claims are part of the replicated state, so a new leader continues the work.
 */

import {
  type AbortOptions,
  Backoff,
  each,
  type Logger,
  LoopWorker,
  pause,
  Wakeup,
  type WorkerStatus
} from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { Claim, PinsetListener } from '@quorate/ports'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { nameFor } from '../../state/names/series.ts'
import { isListed } from '../../state/owners/owned-content.ts'
import { isOfOperators, ownerOf, successorOf } from '../../state/pins/claims.ts'
import { keepsAllOf } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { ShardClaims } from '../shards/shard-claims.ts'

/**
 * The pause between two rounds starts at `FIRST_PAUSE_MS` and doubles up to `LONGEST_PAUSE_MS`. Each new replacement
 * resets it.
 */
const FIRST_PAUSE_MS = 100
const LONGEST_PAUSE_MS = 2_000
/**
 * A round asks the holders about every pending successor, which can be slow. It is therefore followed by an extra pause
 * of this multiple of its duration, capped at one minute.
 */
const PAUSE_FACTOR = 5
const CONCURRENT_CLAIMS = 16
/**
 * If the successor is removed before it has its copies, the old pin may be the only complete version. The trash then
 * retains its content for at least this long.
 */
const CANCELLED_MS = 24 * 3_600_000

export interface ReplacementsComponents {
  readonly state: Pick<PinsetState, 'supersededPages' | 'claims' | 'names'>
  readonly consensus: Pick<RaftConsensus, 'logUnpinUnchanged'>
  readonly shards: Pick<ShardClaims, 'prepare' | 'finish'>
  readonly follow: (listener: PinsetListener) => () => void
  readonly isLeader: () => boolean
  /**
   * Whether the pin of a CID has its minimum number of copies. It checks the pin of `owner`, or the operators' pin if
   * `owner` is undefined.
   */
  readonly hasCopies: (cid: CidString, owner: string | undefined, call: AbortOptions) => Promise<boolean>
  readonly logger: Logger
}

/** The state of a successor. `gone` means that it was removed or has expired without being replaced in turn. */
type Outcome = 'complete' | 'waiting' | 'gone'

/**
 * The outcome for a superseded claim. `steps` is the length of the longest chain of replacements from the claim to its
 * newest successor.
 */
interface Progress {
  readonly outcome: Outcome
  readonly steps: number
}

export class Replacements extends LoopWorker {
  readonly #parts: ReplacementsComponents

  constructor(components: ReplacementsComponents) {
    super('replacements')
    this.#parts = components
  }

  override status(): WorkerStatus {
    return this.#parts.isLeader() ? this.activity.status() : this.activity.standby()
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const { follow, isLeader } = this.#parts
    const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    const wakeup = new Wakeup()
    // This flag keeps an idle leader from reading the state every two seconds.
    let mayHaveClaims = true
    using listeners = new DisposableStack()
    listeners.defer(
      follow((change) => {
        if (change.type !== 'restored' && !(change.type === 'pin' && change.claims?.some(successorOf))) return
        mayHaveClaims = true
        backoff.reset()
        wakeup.wake()
      })
    )
    while (!signal.aborted) {
      const beganMs = performance.now()
      if (mayHaveClaims && isLeader()) {
        mayHaveClaims = false
        const waiting = await this.#round({ signal }).catch((error: unknown) => void this.activity.fail(error))
        mayHaveClaims ||= waiting !== 0
      }
      await pause(Math.min(PAUSE_FACTOR * (performance.now() - beganMs), 60_000), signal, { ref: false })
      await wakeup.wait(backoff.next(), signal, { ref: false })
    }
  }

  /**
   * Checks all superseded claims once, and removes the claims that are no longer needed.
   *
   * @returns the number of superseded claims that remain
   */
  async #round(call: AbortOptions): Promise<number> {
    const known = new Map<string, Progress>()
    const due: (Claim & Progress)[] = []
    let waiting = 0
    for await (const page of this.#parts.state.supersededPages(call)) {
      await each(
        page.flatMap(({ claims }) => claims.filter(successorOf)),
        CONCURRENT_CLAIMS,
        async (claim) => {
          let progress = await this.#progressOf(claim, known, call)
          // Check again before giving up on the successor. If a replacement is reverted while the chain is being read,
          // the chain looks like a cycle with no pinned successor.
          if (progress.outcome === 'gone') progress = await this.#progressOf(claim, new Map(), call)
          if (progress.outcome === 'waiting') waiting++
          else due.push({ ...claim, ...progress })
        }
      )
    }
    // Remove the claims of the oldest versions first. Otherwise an older version would find its successor gone, and a
    // mirror could no longer follow the chain to the newest version.
    const generations = [...Map.groupBy(due, ({ steps }) => steps)].sort(([a], [b]) => b - a)
    for (const [, claims] of generations)
      await each(claims, CONCURRENT_CLAIMS, async (claim) => {
        if (!(await this.#end(claim, call))) waiting++
      })
    if (waiting === 0) this.activity.finish(`${due.length} released`)
    else this.activity.wait('idle', `${waiting} waiting for the copies of their successors`)
    return waiting
  }

  /**
   * Follows the chain of successors from a claim to the newest version. A version that was replaced several times has
   * several successors, and the claim waits for all of them.
   *
   * @param known - the results of this round so far, keyed by the claimant, whose name contains the successor's CID
   */
  async #progressOf(first: Claim, known: Map<string, Progress>, call: AbortOptions): Promise<Progress> {
    const { hasCopies } = this.#parts
    const owner = ownerOf(first.claimant)
    const distances = new Map([[first.claimant, 0]])
    const ends: Progress[] = []
    // This is a breadth-first traversal: the loop also visits the entries that it adds to `distances`.
    for (const [claimant, distance] of distances) {
      let end = known.get(claimant)
      if (end === undefined) {
        const cid = successorOf({ claimant })!
        const { own, listed } = await this.#claimsOf(cid, owner)
        const isPinned = listed.length > 0
        for (const next of isPinned ? [] : own.filter(successorOf))
          if (!distances.has(next.claimant)) distances.set(next.claimant, distance + 1)
        end = { outcome: !isPinned ? 'gone' : (await hasCopies(cid, owner, call)) ? 'complete' : 'waiting', steps: 1 }
        if (isPinned) known.set(claimant, end)
      }
      ends.push({ outcome: end.outcome, steps: end.steps + distance })
    }
    const outcome = (['waiting', 'complete'] as const).find((one) => ends.some((end) => end.outcome === one)) ?? 'gone'
    const progress = { outcome, steps: ends.reduce((most, { steps }) => Math.max(most, steps), 0) } as const
    known.set(first.claimant, progress)
    return progress
  }

  /** Returns the claims of an owner, or of the operators, on a CID. Those in `listed` appear in its list of pins. */
  async #claimsOf(cid: CidString, owner: string | undefined): Promise<{ own: Claim[]; listed: Claim[] }> {
    const own = (await this.#parts.state.claims(cid))?.claims.filter((claim) => ownerOf(claim.claimant) === owner) ?? []
    return { own, listed: own.filter(owner === undefined ? isOfOperators : isListed) }
  }

  async #end({ claimant, pin, outcome }: Claim & Progress, call: AbortOptions): Promise<boolean> {
    const { state, consensus, shards, logger } = this.#parts
    const owner = ownerOf(claimant)
    const isPinnedAgain = (await this.#claimsOf(pin.cid, owner)).listed.some((claim) => keepsAllOf(claim.pin, pin))
    // The name was published after the replacement, because a replacement does not supersede a pin that has a name.
    if (!isPinnedAgain && nameFor(state.names(), pin.cid, owner) !== undefined) return false
    const leastKeptMs = outcome === 'gone' && !isPinnedAgain ? CANCELLED_MS : 0
    const removal = { ...call, by: 'replacement', leastKeptMs }
    // The content may have been added again in shards since it was replaced.
    const former = pin.type === 'meta-pin' ? await shards.prepare(pin, removal) : undefined
    if (!(await consensus.logUnpinUnchanged(pin, { ...removal, claimant }))) return false
    if (former !== undefined) await shards.finish(pin.cid, former, removal)
    const fields = { cid: pin.cid, successor: successorOf({ claimant }), owner }
    if (outcome === 'complete') logger.debug(fields, 'released a replaced pin, because its successor has its copies')
    else
      logger.warn(
        fields,
        'moved a replaced pin to the trash, because its successor was removed before it had its copies'
      )
    return true
  }
}
