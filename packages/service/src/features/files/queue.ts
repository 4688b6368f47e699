/**
 * The leader's queue of changes, which is the only writer of every tree (decision 0082). For each tree it takes all
 * waiting changes as one *batch*, applies them in order to the current version, has the holders lease the new version,
 * and commits it. If that fails, it stages the new roots, waits for their copies, and switches to them. Trees do not
 * wait for each other's copies.
 *
 * A change gets its verdict only from a state that a read barrier has confirmed, or from a switch that has committed.
 */

import { type AbortOptions, BoundedMap, errorMessage, invariant, Semaphore, Tasks, untilAborted } from '@quorate/base'
import { ApiError, type CidString, type PeerIdString } from '@quorate/client/api'
import { codeOf } from '@quorate/http'

import { type IpfsBlock, sizeOfBlocks, type TreeEdit } from '@quorate/ipfs'
import type { TreeCopies, TreeVersion } from '@quorate/ports'
import { NotLeaderError, OutcomeUnknownError } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import type { LeasedCopies } from '../../content/upload/leases.ts'
import { hasSameFactors, isEverywhere } from '../../pins/requests/pin-request.ts'
import {
  EMPTY_ROOT,
  rootsOf,
  type StoredTree,
  type StoredTrees,
  type TreeRoots,
  totalBytesOf,
  treeIn,
  wasApplied
} from '../../state/trees/stored-tree.ts'
import { switchLimits, type TreeOperation } from '../../state/trees/tree-ops.ts'
import type { Placement } from './calls.ts'
import { type Change, type ChangeRequest, decodeChange, refusalFor, unknownOutcome, type Verdict } from './change.ts'
import { MissingCopiesError, type NewVersion } from './copies.ts'
import { nextShortage, type Shortage } from './default-history.ts'
import type { TreeHolders } from './holders.ts'
import { type LostFile, LostFilesError, removalsOf, unlessLost } from './lost-files.ts'
import type { PurgedEntry } from './purged-files.ts'
import { awaitReturning } from './returning-writers.ts'
import { onlyRemoves, rootsOfChange, sizesOf, type TreeSpace } from './tree-space.ts'

/** The next version of a tree while it is being built. Implemented in `draft.ts`. */
export interface Draft extends Disposable {
  /** Whether the draft has so many new blocks that further changes should wait for the next batch. */
  readonly isFull: boolean
  /** Turns the small write of a change, if it has one, into an ordinary edit and the blocks of its content. */
  importSmall(change: Change): Promise<{ readonly change: Change; readonly content: readonly IpfsBlock[] }>
  /** Applies all edits of a change, or throws and applies none. @returns whether anything has changed */
  apply(change: Change, batch: BatchMemory): Promise<boolean>
  finish(batch: BatchMemory): Promise<Built>
}

export interface Built extends TreeRoots {
  readonly blocks: readonly IpfsBlock[]
  readonly expiresAtMs: number | undefined
  readonly freedBytes: number
  /** The number of versions that were dropped for the batch's shortage. */
  readonly droppedCount: number
  /** See `surveyPast`. */
  readonly hasSoft: boolean
  readonly firmBytes: number
  /** What the changes have purged. */
  readonly purged: readonly PurgedEntry[]
}

/** What the drafts of one batch share. */
export interface BatchMemory {
  /** The times with which removed files are saved, so that they get the same paths in every draft. */
  times?: { readonly nowMs: number; readonly untilMs: number }
  /** Edits that drop the removed files of which no holder has all blocks. Keeping them would fail every change. */
  readonly lost: TreeEdit[]
  shortage?: Shortage | undefined
}

export interface TreeQueueComponents {
  readonly trees: () => StoredTrees
  readonly consensus: Pick<RaftConsensus, 'readBarrier' | 'logTree' | 'logFence'>
  readonly isLeader: () => boolean
  /** Whether the cluster has the feature level for recording the jobs of syncs. */
  readonly recordsJobs: () => boolean
  /** Whether it has the feature level for recording the size of removed files. */
  readonly recordsPast: () => boolean
  readonly holders: Pick<TreeHolders, 'copiesOf' | 'place' | 'measure' | 'findLost'>
  readonly space: TreeSpace
  readonly draft: (tree: StoredTree, signal: AbortSignal) => Promise<Draft>
  /** @throws if the change brings in content that is denied */
  readonly refuseDenied: (change: Change) => void
  /** See `leaseVersion` and `sendBlocks` in `copies.ts`. */
  readonly lease: (version: NewVersion, to: Placement, call: AbortOptions) => Promise<LeasedCopies | undefined>
  readonly store: (
    blocks: readonly IpfsBlock[],
    to: Placement,
    call: AbortOptions & { readonly isRemoval: boolean }
  ) => Promise<{ release(): void }>
  /** Commits additions to the list of a tree's purged files. */
  readonly logPurged: (tree: StoredTree, purged: readonly PurgedEntry[], call: AbortOptions) => Promise<unknown>
  /** @throws {MissingCopiesError} */
  readonly awaitCopies: (cid: CidString, placement: Placement, call: AbortOptions) => Promise<void>
}

/** The drafts of this many owners are built and stored at a time, which limits their memory. */
const CONCURRENT_DRAFTS = 2
/** How often a batch is built again because its staging was cancelled, or because a holder has failed. */
const MAX_RETRIES = 3
const REMEMBERED_VERDICTS = 1024
/** Refusals of a version for which a single change of the batch may be to blame. */
const OF_ONE_CHANGE: ReadonlySet<string> = new Set([
  'over-quota',
  'content-denied',
  'invalid-pin',
  'too-large',
  'disk-full',
  'not-enough-allocations'
])

interface Waiting extends Omit<ChangeRequest, 'change'> {
  readonly sent: Change
  /** The change as the latest draft has imported it. */
  change: Change
  readonly signal: AbortSignal
  readonly answer: PromiseWithResolvers<Verdict>
}

/** A version whose new blocks are stored. */
interface StoredVersion extends TreeRoots {
  readonly placement: Placement & { readonly from: readonly PeerIdString[] }
  readonly newBlocks: ReadonlySet<CidString>
  readonly signal: AbortSignal
}

/** One try to commit some changes. */
interface Attempt {
  readonly tree: StoredTree
  /** Aborts when this server stops leading. */
  readonly term: AbortSignal
  /** Whether a read barrier has confirmed `tree`. */
  readonly isConfirmed: boolean
  /** False after an attempt has failed. A staged version waits as long as it takes, and finds out what is wrong. */
  readonly mayLease: boolean
  /** The changes that have altered the draft, in order. */
  readonly changing: Waiting[]
  /** The answers that depend on earlier changes of the batch or on an unconfirmed tree, and so must wait. */
  readonly dependent: Map<Waiting, Verdict | 'unchanged'>
  /** Peers that have failed to make a copy for this batch. */
  readonly failed: Set<PeerIdString>
  readonly memory: BatchMemory
  copies?: TreeCopies
  placement?: Placement
}

const isUncertain = (error: unknown): boolean =>
  !(error instanceof ApiError) || error.code === 'no-leader' || error.code === 'consensus-unavailable'

const versionOf = ({ current, revision }: StoredTree): TreeVersion => ({ root: current?.root ?? EMPTY_ROOT, revision })

const keyOf = (changes: readonly Waiting[]): string => changes.map(({ id }) => id).join()

const isRemoved = (file: LostFile): boolean => file.isRemoved

/** Marks a failure of consensus, after which the sender repeats its change. It is no verdict. */
class Interrupted extends Error {}

const interrupt = (cause: unknown): Promise<never> =>
  Promise.reject(isUncertain(cause) ? new Interrupted('', { cause }) : cause)

export class TreeQueue {
  readonly #parts: TreeQueueComponents
  readonly #tasks = new Tasks()
  /** The unanswered changes in order of arrival. A tree has an entry exactly while its loop runs. */
  readonly #waiting = new Map<string, Set<Waiting>>()
  readonly #drafts = new Semaphore(CONCURRENT_DRAFTS)
  /** Recent verdicts by ID. They keep an attempt that was delayed on its way from undoing a refusal. */
  readonly #verdicts = new BoundedMap<string, Verdict>(REMEMBERED_VERDICTS)
  #term = new AbortController()
  /** The last term in which a read barrier has succeeded. */
  #confirmedTerm: AbortSignal | undefined
  /** The trees whose last commit has an unknown outcome. */
  readonly #inDoubt = new Set<string>()

  constructor(components: TreeQueueComponents) {
    this.#parts = components
  }

  /**
   * Queues a change. It is dropped if the signal aborts before the switch is proposed.
   *
   * @throws {NotLeaderError | ConsensusUnavailableError} if this attempt has changed nothing
   * @throws {OutcomeUnknownError} if the switch may still commit
   */
  async submit(request: ChangeRequest, signal: AbortSignal): Promise<Verdict> {
    if (!this.#parts.isLeader() || this.#tasks.signal.aborted) throw new NotLeaderError(undefined)
    signal.throwIfAborted()
    let change: Change
    try {
      change = decodeChange(request.change)
    } catch (error) {
      return refusalFor(error)
    }
    if (change.lastSync !== undefined && !this.#parts.recordsJobs()) change = { ...change, lastSync: undefined }
    const one = { ...request, sent: change, change, signal, answer: Promise.withResolvers<Verdict>() }
    const waiting = this.#open(request.tree).add(one)
    return await untilAborted(one.answer.promise, signal).finally(() => waiting.delete(one))
  }

  /** Cancels the staged version of a tree, unless a batch is working on it. An earlier leader may have left it. */
  tidy(tree: string): void {
    this.#open(tree)
  }

  /**
   * Interrupts all batches. Call it as soon as this server stops leading. Its commands would otherwise be forwarded to
   * the next leader, and could commit after that leader has refused the repeated changes.
   */
  endTerm(): void {
    this.#term.abort(new NotLeaderError(undefined))
    this.#term = new AbortController()
  }

  async stop(): Promise<void> {
    const stopped = this.#tasks.stop()
    this.#term.abort(new NotLeaderError(undefined))
    await stopped
  }

  #open(id: string): Set<Waiting> {
    const known = this.#waiting.get(id)
    if (known !== undefined) return known
    const waiting = new Set<Waiting>()
    this.#waiting.set(id, waiting)
    this.#tasks.run(async () => {
      await Promise.resolve()
      do {
        const [count, beganMs] = [waiting.size, performance.now()]
        await this.#runBatch(id, waiting)
        await awaitReturning(waiting, count, performance.now() - beganMs, this.#term.signal)
      } while (waiting.size > 0)
      this.#waiting.delete(id)
    })
    return waiting
  }

  /** Answers the changes that are waiting now, and leaves nothing staged. It never rejects. */
  async #runBatch(id: string, waiting: Set<Waiting>): Promise<void> {
    const term = this.#term.signal
    const batch = [...waiting.values().take(switchLimits.edits)]
    const open = (): Waiting[] => batch.filter((one) => waiting.has(one) && !one.signal.aborted)
    const failed = new Set<PeerIdString>()
    const memory: BatchMemory = { lost: [] }
    let [most, retries] = [batch.length, 0]
    try {
      for (let isFirst = true; ; isFirst = false) {
        if (open().some(({ change }) => !change.isRewrite)) await this.#parts.space.whenSwept(id, term)
        // Within a term only this queue changes the tree, and a switch proves that the term has lasted.
        const known = treeIn(this.#parts.trees(), id)
        const isConfirmed =
          !isFirst || this.#confirmedTerm !== term || known.staged !== undefined || this.#inDoubt.has(id)
        const tree = isConfirmed ? await this.#settled(id, term) : known
        for (const one of open()) this.#answerIfSettled(one, tree)
        if (open().length === 0) break
        const attempt: Attempt = {
          tree,
          term,
          isConfirmed,
          mayLease: retries === 0,
          failed,
          memory,
          changing: [],
          dependent: new Map()
        }
        try {
          if (await this.#attempt(attempt, open(), most)) {
            if (open().length === 0) break
          } else if (++retries > MAX_RETRIES)
            throw new ApiError('not-ready', 'nothing was changed, because the new version was cancelled. Try again')
        } catch (error) {
          term.throwIfAborted()
          if (error instanceof Interrupted) throw error
          const { changing } = attempt
          if (changing.some(({ signal }) => signal.aborted)) continue
          if (error instanceof LostFilesError && error.files.every(isRemoved) && retries++ < MAX_RETRIES) {
            memory.lost.push(...removalsOf(error.files))
            continue
          }
          const isShort = error instanceof MissingCopiesError
          if (isShort && retries++ < MAX_RETRIES && (await this.#hasOtherHolders(attempt, error))) continue
          const isOfOne =
            isShort && error.code !== 'disk-full'
              ? changing.some(({ change }) => change.copies)
              : OF_ONE_CHANGE.has(codeOf(error))
          const refused = changing.length > 0 ? changing : open()
          // Cancel first, so that a caller who gets the refusal finds no trace of its change.
          await this.#settled(id, term)
          if (isOfOne && changing.length > 1) most = 1
          else for (const one of refused) this.#answer(one, refusalFor(error, this.#parts.trees().get(id)?.past))
        }
      }
    } catch (error) {
      for (const one of batch) one.answer.reject(error instanceof Interrupted ? error.cause : error)
    }
    for (const one of batch) waiting.delete(one)
  }

  /**
   * Returns the current record of a tree. A command that makes a version current may still be on its way through the
   * log. So a staged version is cancelled first, and a leased one is shut out by moving the fence.
   */
  async #settled(id: string, signal: AbortSignal): Promise<StoredTree> {
    const { consensus, trees, isLeader } = this.#parts
    for (;;) {
      signal.throwIfAborted()
      if (!isLeader()) throw new NotLeaderError(undefined)
      if (this.#confirmedTerm !== signal || this.#inDoubt.has(id)) await consensus.logFence(undefined, { signal })
      await consensus.readBarrier({ signal })
      this.#confirmedTerm = signal
      this.#inDoubt.delete(id)
      const tree = treeIn(trees(), id)
      if (tree.staged === undefined) return tree
      await consensus.logTree({ kind: 'tree-stage', tree: id, revision: tree.revision }, { signal })
    }
  }

  #answer(one: Waiting, verdict: Verdict): void {
    this.#waiting.get(one.tree)?.delete(one)
    if (!('message' in verdict) || verdict.message.length < 1024) this.#verdicts.set(one.id, verdict)
    // After a refusal, the peer that has received the content has it deleted.
    if ('root' in verdict && !verdict.isCommitted)
      this.#parts.space.noteUnused(one.tree, rootsOfChange(one.change), one.change.arrivedBytes ?? 0)
    one.answer.resolve(verdict)
  }

  /** Whether a batch that got too few copies would get other holders if it were tried again. */
  async #hasOtherHolders(
    { tree, copies, placement, failed }: Attempt,
    { peers }: MissingCopiesError
  ): Promise<boolean> {
    // `erase` cancels staged versions. The holders are then not to blame.
    if (treeIn(this.#parts.trees(), tree.id).staged === undefined) return true
    for (const peer of peers) failed.add(peer)
    const next = await this.#parts.holders.place(tree, copies!, { failed }).catch(() => undefined)
    return next?.holders.some((peer) => !placement!.holders.includes(peer)) === true
  }

  /**
   * Tries to commit changes from the front of `candidates`, and answers those that it settles. If the default history
   * must give way for them, it only notes that for the next attempt.
   *
   * @param most - the maximum number of changes that may alter the tree
   * @returns false if the tree was changed or its staged version was cancelled meanwhile
   */
  async #attempt(attempt: Attempt, candidates: readonly Waiting[], most: number): Promise<boolean> {
    const { holders, consensus, refuseDenied, space } = this.#parts
    const { tree, term, changing, dependent } = attempt
    const build = () => this.#build(attempt, candidates, most)
    const version = await (tree.id === '' ? build() : this.#drafts.run(build))
    if (version === undefined) {
      if (dependent.size > 0) await this.#settled(tree.id, term).catch(interrupt)
      term.throwIfAborted()
      this.#answerDependent(attempt, versionOf(tree))
      return true
    }
    const changes = changing.map(({ change }) => change)
    let isSwitched = false
    using stored = new DisposableStack()
    stored.defer(() => {
      version.release()
      if (!isSwitched && changes.some(({ isRewrite }) => !isRewrite))
        space.noteUnused(
          tree.id,
          [...rootsOf(version), ...version.content.map(({ cid }) => cid)],
          version.builtBytes + sizeOfBlocks(version.content)
        )
    })
    const { root, outer, placement, signal, timestampMs, leased } = version
    const copies = attempt.copies!
    const { revision } = tree
    const allocations = isEverywhere(copies) ? [] : placement.holders
    const staged = { root, outer, ...copies, timestampMs, allocations, from: placement.from }
    if (leased === undefined) {
      const stage = { kind: 'tree-stage', tree: tree.id, revision, staged } as const
      if (!(await consensus.logTree(stage, { signal: term }).catch(interrupt))) return false
      // A rollback fetches from a peer that need not be a holder, so the holders cannot tell what is lost.
      await this.#awaitCopies(changing.some(({ change }) => change.from) ? undefined : tree.current, version)
    }
    const measure = (cid: CidString): Promise<number> => holders.measure(cid, placement, { signal })
    const measured = tree.id === '' ? [0] : (leased?.sizes ?? (await Promise.all(rootsOf(version).map(measure))))
    const sizes = sizesOf(version, measured, tree.id !== '' && this.#parts.recordsPast())
    const { bytes, past } = sizes
    const totalBytes = totalBytesOf(sizes)
    const { shortage } = attempt.memory
    const excessBytes = version.hasSoft ? await space.excessOf(tree, changes, sizes, signal) : 0
    const trial = { changes: keyOf(changing), totalBytes, droppedCount: version.droppedCount, excessBytes }
    attempt.memory.shortage = nextShortage(shortage, trial)
    if (attempt.memory.shortage !== undefined) return true
    if (version.purged.length > 0) await this.#parts.logPurged(tree, version.purged, { signal: term }).catch(interrupt)
    const broughtBytes = await space.broughtBytes(tree, changes)
    await space.refuseGrowth(tree, changes, bytes)

    // Check the rights again, now that the changes commit. Revoking a token aborts the signals of its requests.
    signal.throwIfAborted()
    for (const { change } of changing) refuseDenied(change)
    const isUnlimited = space.isUnlimited(tree, changes, bytes)
    const { expiresAtMs, builtBytes } = version
    // What the new blocks do not add to the size, they have replaced: a `mv` in a large folder frees its old listing.
    const replacedBytes = tree.id === '' ? 0 : builtBytes - (totalBytes - totalBytesOf(tree))
    const givenBytes = Math.max(0, (shortage?.fullBytes ?? 0) - totalBytes)
    const freedBytes = Math.min(Math.max(version.freedBytes + givenBytes, replacedBytes), Number.MAX_SAFE_INTEGER)
    const editIds = changing.map(({ id }) => id)
    const releases = changing.flatMap(({ change }) => change.releases ?? [])
    const syncs = changes.flatMap(({ lastSync }) => lastSync ?? [])
    const edited = { editIds, releases, ...((syncs.length > 0 || past) && { syncs }), ...(past && { past }) }
    const result = { tree: tree.id, revision, bytes, freedBytes, expiresAtMs, ...edited, isUnlimited }
    const command: TreeOperation = leased
      ? { kind: 'tree-commit', fence: leased.fence, staged, ...result }
      : { kind: 'tree-switch', root, outer, ...result }
    isSwitched = await consensus.logTree(command, { signal: term }).catch((cause: unknown) => {
      if (!isUncertain(cause) && !term.aborted) throw cause
      this.#inDoubt.add(tree.id)
      const unknown = new OutcomeUnknownError(errorMessage(cause), { cause })
      for (const one of changing) one.answer.reject(unknown)
      throw new Interrupted('', { cause: new NotLeaderError(undefined) })
    })
    if (!isSwitched) return false
    // Dropped history is a leftover of the old version, unless one change of the batch has brought what the next
    // removed.
    space.noteSwitch(tree, changes, sizes, builtBytes + broughtBytes - (changes.length === 1 ? givenBytes : 0))
    const done = { root, revision: revision + 1 }
    for (const one of changing) this.#answer(one, { ...done, isCommitted: true })
    this.#answerDependent(attempt, done)
    return true
  }

  #answerDependent({ dependent }: Attempt, version: TreeVersion): void {
    for (const [one, verdict] of dependent)
      this.#answer(one, verdict === 'unchanged' ? { ...version, isCommitted: false } : verdict)
  }

  /** @throws {MissingCopiesError} which is a `LostFilesError` if files are damaged on every holder */
  async #awaitCopies(current: TreeRoots | undefined, version: StoredVersion): Promise<void> {
    const { awaitCopies } = this.#parts
    const { placement, newBlocks } = version
    const lacking = new Set(rootsOf(version))
    const wait = async (signal: AbortSignal): Promise<void> => {
      const waits = await Promise.allSettled(
        rootsOf(version).map((cid) => awaitCopies(cid, placement, { signal }).then(() => lacking.delete(cid)))
      )
      for (const one of waits) if (one.status === 'rejected') throw one.reason
    }
    const find = async (signal: AbortSignal): Promise<readonly LostFile[]> => {
      const holders = [...new Set([...placement.from, ...placement.holders])]
      return current ? await this.#parts.holders.findLost({ current, version, holders }, newBlocks, signal) : []
    }
    await unlessLost(wait, find, version.signal)
    invariant(lacking.size === 0, () => `a tree was about to switch to ${[...lacking]} without its copies`)
  }

  /** Builds the next version and stores its blocks. Returns undefined if no change has altered the tree. */
  async #build(attempt: Attempt, candidates: readonly Waiting[], most: number) {
    const { holders, lease, store, space } = this.#parts
    const { tree, term, changing, dependent, failed } = attempt
    using draft = await this.#parts.draft(tree, term)
    const seen = new Set<string>()
    const content: IpfsBlock[] = []
    let releases = 0
    for (const one of candidates) {
      releases += one.change.releases?.length ?? 0
      // A refused change uses up the draft's budget too. The next change then gets a new draft, after other owners.
      if (draft.isFull || (changing.length > 0 && (changing.length >= most || releases > switchLimits.releases))) break
      // A second attempt at the same change waits until the first has its verdict.
      if (one.signal.aborted || seen.has(one.id)) continue
      seen.add(one.id)
      const outcome = await this.#apply(attempt, draft, one, content).catch(refusalFor)
      term.throwIfAborted()
      if (outcome === true) changing.push(one)
      else if (changing.length > 0 || !attempt.isConfirmed) dependent.set(one, outcome || 'unchanged')
      else this.#answer(one, outcome || { ...versionOf(tree), isCommitted: false })
    }
    if (changing.length === 0) return undefined
    const signal = AbortSignal.any([term, ...changing.map((one) => one.signal)])
    // History must not give way for a change that has been refused or cancelled since.
    if (attempt.memory.shortage?.changes !== keyOf(changing)) attempt.memory.shortage = undefined
    const { blocks: builtBlocks, ...built } = await draft.finish(attempt.memory)
    const builtBytes = sizeOfBlocks(builtBlocks)
    const blocks = [...content, ...builtBlocks]
    const changes = changing.map(({ change }) => change)
    space.refuseOversized(tree, changes, builtBytes)
    attempt.copies ??= holders.copiesOf(tree)
    const placed = changing.flatMap(({ change }) => change.placed ?? [])
    const isRemoval = changing.every(({ change }) => change.isRewrite === true || onlyRemoves(change))
    const placement = await holders.place(tree, attempt.copies, { placed, failed, isRemoval })
    attempt.placement = placement
    const version = { ...built, timestampMs: clusterClock.now() }
    // A full holder takes the blocks of a removal only from `store`.
    const mayLease = attempt.mayLease && !isRemoval && changes.every(({ from }) => from === undefined)
    // A caller that leaves does not interrupt this, because blocks without their root could not be found and deleted.
    const leased = mayLease
      ? await lease({ ...version, tree: tree.id, blocks }, placement, { signal: term }).catch(interrupt)
      : undefined
    const held = leased ? undefined : await store(blocks, placement, { signal: term, isRemoval })
    const newBlocks = new Set(blocks.map(({ cid }) => cid))
    return { ...version, builtBytes, content, newBlocks, placement, signal, leased, release: () => held?.release() }
  }

  /** Answers a change whose outcome an earlier attempt has settled. */
  #answerIfSettled(one: Waiting, tree: StoredTree): void {
    const isApplied = wasApplied(tree, one.id, one.since)
    const known = isApplied ? { ...versionOf(tree), isCommitted: true } : this.#verdicts.get(one.id)
    if (known !== undefined) this.#answer(one, known)
    else if (isApplied === undefined && one.isRepeat)
      this.#answer(one, refusalFor(unknownOutcome('its answer was lost, and too many other changes have followed')))
  }

  /** @param allContent - receives the blocks of a small write, if it has altered the draft */
  async #apply(attempt: Attempt, draft: Draft, one: Waiting, allContent: IpfsBlock[]): Promise<boolean> {
    const { holders, refuseDenied } = this.#parts
    const { tree } = attempt
    const { change, content } = await draft.importSmall(one.sent)
    one.change = change
    refuseDenied(change)
    const copies = change.copies && holders.copiesOf(tree, change.copies)
    const isEdited =
      (await draft.apply(change, attempt.memory)) || change.lastSync !== undefined || change.freeBytes === 0
    if (isEdited) allContent.push(...content)
    const before = attempt.copies ?? tree.current
    if (copies === undefined || (before !== undefined && hasSameFactors(copies, before))) return isEdited
    attempt.copies = copies
    return true
  }
}
