/**
 * The worker `leftovers`. A *leftover* is content that its owner has stopped claiming but that members may still store.
 * This worker makes the members delete leftovers, so that the cluster cannot be used as free hosting (decision 0074).
 *
 * The leader handles the leftovers that are recorded in the replicated state. In addition, every server handles the
 * blocks of refused uploads that are passed to its `discard` method, and the strays (`strays.ts`) that it has
 * listed as the leader.
 *
 * A small change of an owner's tree leaves no record (`state/trees/tree-writes.ts`). Every server remembers the old
 * roots of such trees instead, and the leader has them deleted in large groups.
 */

import { type AbortOptions, backoffMs, Deadline, errorMessage, LoopWorker, nextBeat } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { Member, Members, PinsetChange } from '@quorate/ports'
import { DISCARD_MS, MAX_DISCARDED_BLOCKS, MAX_DISCARDED_ROOTS, MAX_SPARED_ROOTS } from '../../cluster/rpc/schemas.ts'
import { droppedUntilMs } from '../../state/names/dropped-versions.ts'
import { isAbandoned, isPending, type Leftover, type OwnedContent } from '../../state/owners/owned-content.ts'
import type { StoredOwner } from '../../state/owners/stored-owner.ts'
import { lineageOf } from '../../state/pins/marks.ts'
import type { StoredTrees } from '../../state/trees/stored-tree.ts'
import { UNRECORDED_VERSIONS } from '../../state/trees/tree-writes.ts'
import type { ServerParts } from '../feature.ts'
import type { DiscardAt, Discarded, DiscardRequest } from './discard.ts'
import type { OwnerLog } from './owner-log.ts'
import type { Strays } from './strays.ts'

/**
 * Minimum pause between two rounds. It also gives the holders time to finish an upload whose blocks are about to be
 * deleted.
 */
const LOOK_MS = 500
/**
 * The pause after a round is this many times the round's duration. Rounds are expensive, because each reads all pins on
 * every member.
 */
const PAUSE_FACTOR = 3
const LONGEST_PAUSE_MS = 10_000
/** The pause before retrying content that a member could not delete. It doubles with each retry. */
const RECHECK_MS = { first: 2000, longest: 10 * 60_000 } as const
/** The timeout for a storing member, which limits how long such a member can delay a round. */
const STORING_MS = 30_000
const MAX_QUEUED_BLOCKS = 20 * MAX_DISCARDED_BLOCKS
/** This many of the most recent old versions of trees stay while the quota allows it, for those who still read them. */
const SPARED_VERSIONS = 100

export interface SweeperComponents extends Pick<ServerParts, 'state' | 'isLeader'> {
  readonly log: Pick<OwnerLog, 'sweep' | 'count'>
  readonly pins: Pick<ServerParts['pins'], 'follow'>
  readonly members: Pick<Members, 'list'>
  readonly discardAt: DiscardAt
  readonly strays: Pick<Strays, 'due' | 'remove'>
}

interface Found extends PinRoot, Leftover {
  readonly owner: string
  readonly isAbandoned: boolean
  /** Whether the owner has a pending pin of this CID. The leader may then be fetching the content again. */
  readonly isPending: boolean
}

interface Queued {
  readonly blocks: readonly Uint8Array[]
  readonly resolve: (canDelete: boolean) => void
}

/**
 * Returns how many bytes of an owner's leftovers do not fit into its unused quota. With a quota of 10 GB, 7 GB pinned
 * and 5 GB of leftovers, that is 2 GB.
 */
function excessOf({ name, quotaBytes, bytes, leftoverBytes }: StoredOwner, trees: StoredTrees): number {
  const softBytes = trees.get(name)?.past?.softBytes ?? 0
  return quotaBytes === 0 ? 0 : Math.min(leftoverBytes, bytes + softBytes + leftoverBytes - quotaBytes)
}

const rootOf = ({ cid, mode }: PinRoot): PinRoot => ({ cid, mode })

export class Sweeper extends LoopWorker {
  readonly #parts: SweeperComponents
  readonly #queue: Queued[] = []
  /** When failed deletions are next retried, on the clock of `performance.now()`. */
  #recheckAtMs = 0
  #rechecks = 0
  /** The IDs of the members that were alive at the last retry, joined with commas. */
  #alive = ''
  /** The old roots of the trees of owners, oldest first. */
  readonly #oldRoots: PinRoot[] = []

  constructor(components: SweeperComponents) {
    super('leftovers')
    this.#parts = components
  }

  /**
   * Implements `OwnersApi.discard`. The blocks are queued for the next round, and are deleted even if the request is
   * aborted.
   */
  async discard(blocks: readonly Uint8Array[], _call?: AbortOptions): Promise<boolean> {
    const queued = this.#queue.reduce((sum, { blocks }) => sum + blocks.length + 1, blocks.length)
    if (queued > MAX_QUEUED_BLOCKS || this.tasks.signal.aborted)
      throw new ApiError('rate-limited', `this server has ${queued} blocks to discard already`)
    return await new Promise((resolve) => this.#queue.push({ blocks, resolve }))
  }

  protected async run(signal: AbortSignal): Promise<void> {
    using listeners = new DisposableStack()
    listeners.defer(this.#parts.pins.follow((change) => this.#onChange(change)))
    for (let pauseMs = LOOK_MS; await nextBeat(pauseMs, signal); ) {
      const beganMs = performance.now()
      await this.#round({ signal }).catch((error: unknown) => signal.aborted || this.activity.fail(error))
      pauseMs = Math.min(LONGEST_PAUSE_MS, Math.max(LOOK_MS, PAUSE_FACTOR * (performance.now() - beganMs)))
    }
    for (const { resolve } of this.#queue.splice(0)) resolve(false)
  }

  #onChange(change: PinsetChange): void {
    if (change.type !== 'unpin' || lineageOf(change.pin)?.includes(':') !== true) return
    if (this.#oldRoots.push(rootOf(change.pin)) > 2 * UNRECORDED_VERSIONS) this.#oldRoots.shift()
  }

  async #round(call: Required<AbortOptions>): Promise<void> {
    const { state, log, members, isLeader, strays } = this.#parts
    const owners = isLeader() ? [...state.owners.all.values()] : []
    for (const { name } of owners.filter(({ isCounted }) => !isCounted)) await log.sweep(name, [], call)
    for (const { name, quotaBytes, isBounded } of owners) if (quotaBytes > 0 && !isBounded) await log.count(name, call)
    const alive = members.list().flatMap(({ id, status }) => (status === 'alive' ? id : []))
    const isRecheck =
      owners.some(({ leftovers }) => leftovers > 0) &&
      (performance.now() >= this.#recheckAtMs || alive.join() !== this.#alive)
    const isDue = isRecheck || owners.some((owner) => owner.abandoned > 0 || excessOf(owner, state.trees()) > 0)
    const hasOldRoots = owners.length > 0 && this.#oldRoots.length >= UNRECORDED_VERSIONS
    if (!isDue && !hasOldRoots && this.#queue.length + strays.due(1).length === 0) {
      // Clear an earlier failure, because no work is left. The failure may, for example, have been a loss of leadership
      // during a round.
      if (this.status().state === 'failing') this.activity.finish()
      return
    }
    if (isRecheck) {
      // Restart the backoff if the members have changed, because a member that has just returned may not be ready yet.
      this.#planRecheck(alive.join() === this.#alive ? this.#rechecks + 1 : 0)
      this.#alive = alive.join()
    }
    // Take the smallest requests first, so that one owner's large uploads do not delay the others.
    this.#queue.sort((a, b) => a.blocks.length - b.blocks.length)
    const taken: Queued[] = []
    for (let room = MAX_DISCARDED_BLOCKS; room >= (this.#queue[0]?.blocks.length ?? Infinity); ) {
      room -= this.#queue[0]!.blocks.length
      taken.push(this.#queue.shift()!)
    }
    let canDelete = false
    try {
      const listedAt = state.appliedIndex()
      const { due, spared } = await this.#choose(isDue, isRecheck, call)
      // The members are asked only once. An old root that has a leftover is dealt with by that record.
      const count = hasOldRoots
        ? Math.min(this.#oldRoots.length - SPARED_VERSIONS, MAX_DISCARDED_ROOTS - due.length)
        : 0
      const oldRoots = this.#oldRoots.splice(0, count)
      const unused = strays.due(MAX_DISCARDED_ROOTS - due.length - count)
      if (due.length + taken.length + count + unused.length === 0) return
      this.activity.begin('removed pins deleted')
      // The members retain a dropped version for as long as its leftover has a size, so that must end first.
      const retained = due.filter(({ owner, cid, bytes }) => bytes > 0 && droppedUntilMs(state, cid, owner) > 0)
      for (const [owner, own] of Map.groupBy(retained, ({ owner }) => owner))
        await log.sweep(
          owner,
          own.map((found) => ({ ...found, remains: true })),
          call
        )
      const content = {
        roots: [...due.map(rootOf), ...oldRoots, ...unused.map(({ cid }) => rootOf({ cid, mode: 'recursive' }))],
        blocks: taken.flatMap(({ blocks }) => blocks),
        spared,
        listedAt
      }
      const answers = await Promise.all(members.list().map((member) => this.#ask(member, content, call)))
      strays.remove(unused)
      canDelete = answers.some((answer) => answer.canDelete)
      const remaining = new Set(answers.flatMap((answer) => answer.remaining).filter((at) => at < due.length))
      const swept = due.map((found, at) => ({ ...found, remains: remaining.has(at) }))
      const changed = swept.filter(({ remains, bytes }) => !remains || bytes > 0)
      if (changed.some(({ remains }) => remains)) this.#planRecheck(0)
      for (const [owner, own] of Map.groupBy(changed, ({ owner }) => owner))
        if (state.owners.all.has(owner)) await log.sweep(owner, own, call)
      this.activity.advance(due.length - remaining.size)
      this.activity.finish(remaining.size === 0 ? '' : `a member may still have ${remaining.size} of them`)
    } finally {
      for (const { resolve } of taken) resolve(canDelete)
    }
  }

  #planRecheck(count: number): void {
    this.#rechecks = count
    this.#recheckAtMs = performance.now() + backoffMs(RECHECK_MS.first, RECHECK_MS.longest, count)
  }

  /**
   * Asks one member to delete content. If the member is down or fails, all roots are reported as remaining. These
   * leftovers then stay in the state with a size of 0, so that the member does not block their owner.
   */
  async #ask(member: Member, content: DiscardRequest, { signal }: Required<AbortOptions>): Promise<Discarded> {
    using deadline = new Deadline(member.storing === undefined ? DISCARD_MS : STORING_MS, signal)
    try {
      if (member.status === 'alive') return await this.#parts.discardAt(member.id, content, { signal: deadline.signal })
    } catch (error) {
      signal.throwIfAborted()
      this.activity.noteError(`${member.peername || member.id} cannot delete: ${errorMessage(error)}`)
    }
    return { remaining: [...content.roots.keys()], canDelete: false }
  }

  /**
   * Chooses the work for a round. `due` lists the leftovers to delete, largest first. `spared` lists removed pins whose
   * blocks must be kept, because they may still be restored from a trash.
   */
  async #choose(
    isDue: boolean,
    isRecheck: boolean,
    call: AbortOptions
  ): Promise<{ readonly due: Found[]; readonly spared: PinRoot[] }> {
    const { state } = this.#parts
    const spared: PinRoot[] = []
    for await (const page of state.trashPages(call)) {
      spared.push(...page.flatMap(({ pin }) => (pin.type === 'meta-pin' ? [] : rootOf(pin))))
      if (spared.length >= MAX_SPARED_ROOTS) break
    }
    let due: Found[] = []
    let own: Found[] = []
    const decide = (): void => {
      const owner = own[0] && state.owners.all.get(own[0].owner)
      let excess = owner === undefined ? 0 : excessOf(owner, state.trees())
      // Old versions of a tree are limited in number, and are of no use once the tree is gone.
      let versions = own.filter(({ isOfTree }) => isOfTree).length
      const allowed = owner === undefined || !state.trees().has(owner.name) ? 0 : isRecheck ? SPARED_VERSIONS : Infinity
      // Delete abandoned leftovers first and then the oldest, so that a recent accidental removal can still be undone.
      for (const found of own.sort((a, b) => Number(b.isAbandoned) - Number(a.isAbandoned) || a.index - b.index)) {
        const isSurplus = found.isOfTree === true && versions-- > allowed
        const isWanted = found.bytes === 0 ? isRecheck : found.isAbandoned || isSurplus || excess > 0
        if (isDue && isWanted && !found.isPending) {
          due.push(found)
          excess -= found.bytes
        } else if (found.bytes > 0 && spared.length < MAX_SPARED_ROOTS) spared.push(rootOf(found))
      }
      due = due.sort((a, b) => b.bytes - a.bytes || b.index - a.index).slice(0, MAX_DISCARDED_ROOTS)
      own = []
    }
    for await (const page of state.owners.having('left', call)) {
      if (own[0] !== undefined && own[0].owner !== page[0]!.owner) decide()
      own.push(...page.map(foundOf))
    }
    decide()
    return { due, spared: spared.slice(0, MAX_SPARED_ROOTS) }
  }
}

function foundOf(content: OwnedContent): Found {
  const { owner, cid, left } = content
  return { owner, cid, ...left!, isAbandoned: isAbandoned(content), isPending: isPending(content) }
}
