/**
 * Trees on a server. It reads them from its own state, takes changes to the leader's queue (`queue.ts`), and answers
 * the calls of clients and of other servers.
 */

import { type AbortOptions, Deadline, errorCode, errorMessage, pause } from '@quorate/base'
import { ApiError, type CidString, defaultPinOptions, type PeerIdString } from '@quorate/client/api'
import type { FileLock, LockRequest } from '@quorate/ports'
import { NotLeaderError } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import { answer } from '../../client-role/relay.ts'
import { asApiError } from '../../client-role/server-link.ts'
import { classifyFailure, LeaderReplacedError } from '../../cluster/consensus/failures.ts'
import { requirePrivateHolder } from '../../pins/holders.ts'
import { isEverywhere, preparePin } from '../../pins/requests/pin-request.ts'
import { ownerClaimant, UPLOAD } from '../../state/pins/claims.ts'
import { LINEAGE } from '../../state/pins/marks.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { EMPTY_ROOT, type StoredTree, treeIn } from '../../state/trees/stored-tree.ts'
import type { PeerParts, ServerParts } from '../feature.ts'
import { OwnerLog, uploadedBytes } from '../owners/index.ts'
import {
  claimNameFor,
  treeMethods as methods,
  type Placement,
  type TemporaryClaim,
  type TreeRecord,
  treeReads,
  treeWrites
} from './calls.ts'
import { type ChangeRequest, unknownOutcome, type Verdict } from './change.ts'
import type { Retention } from './default-history.ts'
import type { TreeHolders } from './holders.ts'
import { Admission, HEARTBEAT_MS, sendChange, type TreeLink } from './link.ts'
import { LocalLocks } from './local-locks.ts'
import { answerSearches } from './lost-files.ts'
import type { TreeQueue } from './queue.ts'

const BARRIER_MS = 15_000

export interface LocalTreesComponents
  extends Pick<PeerParts, 'id' | 'rpc' | 'connector' | 'members'>,
    Pick<ServerParts, 'raft' | 'consensus' | 'state' | 'checks' | 'privacySwitch'> {
  readonly holders: TreeHolders
  readonly queue: TreeQueue
  readonly retention: (tree: StoredTree) => Retention
}

export class LocalTrees implements TreeLink {
  readonly #parts: LocalTreesComponents
  readonly #admission = new Admission()
  readonly #locks: LocalLocks
  /** The calls to the leader that are running, each with the leader that it has asked. */
  readonly #forwarded = new Map<AbortController, PeerIdString>()

  constructor(components: LocalTreesComponents) {
    this.#parts = components
    this.#locks = new LocalLocks(components)
  }

  /** Registers the handlers of the calls. */
  answer(): void {
    const { rpc, checks } = this.#parts
    answerSearches(this.#parts)
    const handle: typeof checks.handle = (method, handler) =>
      checks.handle(method, (request, context) => {
        const { tree, claim, isLinearizable } = request as {
          tree?: string
          claim?: TemporaryClaim
          isLinearizable?: boolean
        }
        const needsBlocks = isLinearizable === true || claim !== undefined || method.name === treeReads.plan.name
        if (needsBlocks && context.isOld === true) this.#refuseOldClient(claim?.tree ?? tree!)
        return handler(request, context)
      })
    answer({ ...treeReads, ...treeWrites }, this, { ...checks, handle })
    rpc.handleStream(methods.change, (request, { signal }) => this.#answerChange(request, signal), 0)
  }

  /**
   * For 0.26.0: it would store the blocks of a private tree, and give them to strangers. Its small writes and its
   * removals still work, because the leader does all of their work.
   */
  #refuseOldClient(tree: string): void {
    const { state } = this.#parts
    if (state.policy() === undefined || treeIn(state.trees(), tree).isPublic) return
    throw new ApiError(
      'bad-request',
      'the tree is private, and this peer runs a release that gives every block to strangers. Upgrade it, or ask another peer. An admin can also make the tree public with `files public on`'
    )
  }

  /**
   * Aborts the calls to a leader that has been replaced. If it hangs, they would otherwise wait until they time out.
   */
  onLeader(): void {
    const leader = this.#parts.consensus.leader()
    if (leader !== this.#parts.id) this.#locks.endTerm()
    for (const [call, asked] of this.#forwarded)
      if (leader !== undefined && leader !== asked) call.abort(new LeaderReplacedError(asked, leader))
  }

  async *#answerChange({ isForwarded, ...request }: ChangeRequest & { isForwarded: boolean }, signal: AbortSignal) {
    const { checks, queue } = this.#parts
    const answer = isForwarded
      ? this.#admission.run(request, () => queue.submit(request, signal))
      : checks.ifReady(this).change(request, { signal })
    const answered = new AbortController()
    const stop = (): void => answered.abort(null)
    answer.then(stop, stop)
    while (await pause(HEARTBEAT_MS, answered.signal)) yield { index: 0 }
    yield checks.withIndex({ verdict: await answer })
  }

  async read(tree: string, isLinearizable: boolean, call: Parameters<TreeLink['read']>[2]): Promise<TreeRecord> {
    if (isLinearizable) await this.#confirm(call)
    const lastSync = call.destination && (await this.#parts.state.lastSync(tree, call.destination))
    return { ...this.#recordOf(tree), ...(lastSync && { lastSync }) }
  }

  async list(call: AbortOptions): Promise<readonly TreeRecord[]> {
    const { state } = this.#parts
    await this.#confirm(call)
    return [...state.trees().values()].flatMap(({ id, current }) => (current ? this.#recordOf(id) : []))
  }

  /** A read barrier with a time limit. Without a quorum, the barrier alone waits as long as the caller does. */
  async #confirm({ signal }: AbortOptions): Promise<void> {
    using deadline = new Deadline(BARRIER_MS + this.#parts.consensus.slackMs(), signal)
    await this.#parts.consensus.readBarrier({ signal: deadline.signal })
  }

  #recordOf(tree: string): TreeRecord {
    const { state, holders, retention } = this.#parts
    const stored = treeIn(state.trees(), tree)
    const { current, revision, bytes, past } = stored
    const roots = { root: current?.root ?? EMPTY_ROOT, outerRoot: current?.outer }
    return {
      tree,
      ...roots,
      revision,
      bytes,
      ...past,
      ...retention(stored),
      ...(stored.isPublic && { isPublic: true }),
      ...holders.copiesOf(stored)
    }
  }

  async plan(tree: string, call: Parameters<TreeLink['plan']>[1]): Promise<Placement> {
    const { state, holders, privacySwitch } = this.#parts
    const hasPrivacy = await privacySwitch.tryOn(call)
    const stored = { ...treeIn(state.trees(), tree), ...(call.isPublic === true && { isPublic: true as const }) }
    const { holders: peers, minimum } = await holders.place(stored, holders.copiesOf(stored), {})
    return { holders: peers, minimum, ...(stored.isPublic ? { isPublic: true } : hasPrivacy && { isWithheld: true }) }
  }

  async claim(asked: TemporaryClaim, call: AbortOptions): Promise<Placement> {
    const { tree, cid, bytes, durationMs, placed, part, isForeign } = asked
    const { state, holders, consensus, privacySwitch } = this.#parts
    const hasPrivacy = await privacySwitch.tryOn(call)
    // The parts of a name's version are public, whatever the tree is.
    const stored = { ...treeIn(state.trees(), tree), ...(part?.name !== undefined && { isPublic: true as const }) }
    const copies = holders.copiesOf(stored)
    const { holders: peers, minimum } = await holders.place(stored, copies, { placed })
    await clusterClock.whenKnown(call.signal)
    const options = {
      ...defaultPinOptions,
      ...copies,
      name: claimNameFor(part?.name),
      metadata: { [LINEAGE]: 'upload' },
      expireAtMs: clusterClock.after(durationMs)
    }
    // If somebody has pinned the same CID, its holders must keep their copies.
    const allocations = [...new Set([...((await state.get(cid))?.allocations ?? []), ...peers])]
    const pin = {
      ...preparePin(cid, options, undefined, copies, clusterClock.now()),
      allocations: isEverywhere(copies) ? [] : allocations,
      ...(hasPrivacy && { private: stored.isPublic !== true, isForeign: isForeign || undefined })
    }
    if (tree === '') await consensus.logPins([encodePin(pin)], { ...call, claimant: UPLOAD })
    else {
      const mergedBytes = await uploadedBytes(state.owners, tree, part?.merged ?? [])
      if (mergedBytes === undefined) throw new ApiError('file-changed', `a part of ${cid} is no longer kept`)
      const replacedBytes = Math.min(part?.spareBytes ?? 0, state.owners.all.get(tree)?.quotaBytes ?? 0)
      const spareBytes = replacedBytes + mergedBytes
      const claim = { pin, bytes: bytes + mergedBytes, isUnpinned: true, spareBytes }
      const [refusal] = await new OwnerLog(this.#parts).claim(tree, [claim], call)
      if (refusal !== undefined) throw refusal
    }
    return { holders: peers, minimum, ...(stored.isPublic && { isPublic: true }) }
  }

  release(tree: string, cid: CidString, call: AbortOptions): Promise<void> {
    const claimant = tree === '' ? UPLOAD : ownerClaimant(tree, 'upload')
    return this.#parts.consensus.logUnpins([cid], { ...call, claimant, by: 'upload' })
  }

  async keep(tree: string, keepMs: number | undefined, call: AbortOptions): Promise<void> {
    await this.#parts.consensus.logTree({ kind: 'tree-keep', tree, revision: 0, keepMs }, call)
  }

  async setPublic(tree: string, isPublic: boolean, call: AbortOptions): Promise<void> {
    const { consensus, privacySwitch, state, members } = this.#parts
    await privacySwitch.require('the privacy of a tree cannot be changed', call)
    if (!isPublic && treeIn(state.trees(), tree).isPublic) requirePrivateHolder(members)
    await consensus.logTree({ kind: 'tree-public', tree, revision: 0, isPublic }, call)
  }

  async purged(tree: string): Promise<Uint8Array | undefined> {
    return await this.#parts.state.purgedFrom(tree)
  }

  async locks(tree: string, request: LockRequest, call: AbortOptions): Promise<readonly FileLock[]> {
    const { id, rpc, consensus } = this.#parts
    const known = this.#locks.read(tree, request)
    if (known !== undefined) return known
    return await consensus.withLeader('use the locks of a tree', call, async (leader, signal) => {
      if (leader === id) return await this.#locks.lead(tree, request, { signal })
      return await this.#whileItLeads(leader, signal, async (either) => {
        return (await rpc.call(leader, treeReads.locks, { tree, request }, { signal: either })).locks
      })
    })
  }

  change(request: ChangeRequest, call: AbortOptions): Promise<Verdict> {
    const { id, consensus, queue } = this.#parts
    const { signal = new AbortController().signal } = call
    return this.#admission.run(request, async (inTurn) => {
      let { isRepeat } = request
      // The deadline of `withLeader` limits only the search for a leader. A leader that works on the change may take
      // longer, so the attempts do not use the signal of that deadline.
      const attempt = async (leader: PeerIdString): Promise<Verdict> => {
        try {
          if (leader === id) return await queue.submit({ ...request, isRepeat }, signal)
          return await inTurn(() => this.#forward(leader, { ...request, isRepeat }, signal))
        } catch (error) {
          // The leader answers `rate-limited` before it has queued the change.
          isRepeat ||= classifyFailure(error) !== 'try-again' && errorCode(error) !== 'rate-limited'
          throw error
        }
      }
      try {
        return await consensus.withLeader('change a tree', call, attempt)
      } catch (error) {
        signal.throwIfAborted()
        if (isRepeat) throw unknownOutcome(errorMessage(error), error)
        const { name, code } = error as { name?: unknown; code?: unknown }
        throw name === 'RpcRemoteError' ? asApiError(String(code), errorMessage(error), error) : error
      }
    })
  }

  async #forward(leader: PeerIdString, request: ChangeRequest, signal: AbortSignal): Promise<Verdict> {
    const { rpc, raft } = this.#parts
    const { verdict, index } = await this.#whileItLeads(leader, signal, (either) =>
      sendChange(rpc, leader, { ...request, isForwarded: true }, either)
    )
    // The verdict stands even if this server is slow to apply it. Reads of a tree have their own barrier.
    using deadline = new Deadline(HEARTBEAT_MS, signal)
    await raft.waitApplied(index, { signal: deadline.signal }).catch(() => undefined)
    return verdict
  }

  async #whileItLeads<T>(
    leader: PeerIdString,
    signal: AbortSignal,
    ask: (signal: AbortSignal) => Promise<T>
  ): Promise<T> {
    if (this.#parts.consensus.leader() !== leader) throw new NotLeaderError(undefined)
    const replaced = new AbortController()
    this.#forwarded.set(replaced, leader)
    try {
      return await ask(AbortSignal.any([signal, replaced.signal]))
    } finally {
      this.#forwarded.delete(replaced)
    }
  }
}
