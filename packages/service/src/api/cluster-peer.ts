/**
 * Implements the operations of the API: the pinset, the status of all copies, content, and the members. It uses the interfaces `Members`, `Pins`
 * and `PinTracker`, so that it works for every role of a peer. Called by `endpoints/`.
 */

import type { AbortOptions } from '@quorate/base'
import { errorMessage, retry, Semaphore, threadTurns } from '@quorate/base'
import {
  type AddedOutput,
  type AddOptions,
  ApiError,
  type CidString,
  type DrainProgress,
  errorCodes,
  type GlobalPinInfo,
  type GlobalStatusCount,
  InvalidPinError,
  type PeerIdString,
  type PeerInfo,
  type Pin,
  type PinAnswer,
  PinNotFoundError,
  type PinOptions,
  type PinPage,
  type PinSearch,
  parseContentPath,
  type RaftPeer,
  type RebalanceProgress,
  type Shortfall,
  type TrackerStatus
} from '@quorate/client/api'
import type { AddEntry, IpfsConnector, RepoStat } from '@quorate/ipfs'
import { type AddedFiles, addFiles } from '@quorate/ipfs/import/add-files'
import type { PeerDirectory } from '../members/peer-directory.ts'
import { nameOfPeer } from '../peer-names.ts'
import { watchDrain } from '../pins/placement/drain.ts'
import { type RebalanceComponents, rebalance } from '../pins/placement/rebalance.ts'
import { MAX_BATCHES, pinLines } from '../pins/requests/pin-lines.ts'
import { rootOf } from '../pins/requests/pin-request.ts'
import {
  ClusterStatus,
  type ClusterStatusComponents,
  type ClusterStatusInit,
  type StatusQuery
} from '../pins/status/cluster-status.ts'
import { type Copies, worse } from '../pins/upload/copies.ts'
import { ShardedUploads } from '../pins/upload/sharded-uploads.ts'
import type { ClusterHealth, ClusterPeer, PinLine, ReadConsistency, RepoGcResult, Servers } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { cidToBytes, idOfCid } from '../state/pin-codec.ts'
import { matcherOf, SEARCH_RESULT_BYTES } from '../state/pin-search.ts'
import { approximateBytes } from '../state/recent-list.ts'
import { dagBytes } from './dag-size.ts'

/** Timeout between two batches of a garbage collection. It is long, because the IPFS node reads every pin before it removes the first block. */
const GC_SILENCE_MS = 60 * 60 * 1000

/** Timeout for the sizes of pins, which the holder reads from its disk. */
const SIZES_TIMEOUT_MS = 30_000

/** A search by status ends after this time, and the next one continues. */
const SEARCH_STATUS_MS = 250

const PINS_PER_TURN = 32

/** A peer may have to read many changes, and to count many copies. */
const REMOVALS_TIMEOUT_MS = 30_000
/** The members notice within this time that one has failed. */
const FAILURE_TIMEOUT_MS = 10_000
const ANSWER_TIMEOUT_MS = 1_000
const ANSWER_INTERVAL_MS = 100
/** An IPFS node that has answered is not asked again for this time before an upload. */
const IPFS_TRUST_MS = 1_000
/** For how many pins of one upload the copies are awaited at the same time. */
const CONCURRENT_WAITS = 32

/** Statuses of a copy that is waiting to be removed. */
const UNPINS: ReadonlySet<TrackerStatus> = new Set(['unpin_queued', 'unpinning', 'unpin_error'])

export interface ClusterPeerComponents extends ClusterStatusComponents {
  readonly servers: Servers
  readonly connector: IpfsConnector
  readonly directory: Pick<PeerDirectory, 'info' | 'infoOf' | 'peers'>
  readonly copies: Copies
  /** Moves pins, or on a peer without consensus lets a server do all of `peersRebalance`. */
  readonly mover: PinMover | ClusterPeer['peersRebalance']
}

/** Moves pins to other peers (`rebalance.ts`). */
export type PinMover = Pick<RebalanceComponents, 'move' | 'zones'>

export interface ClusterPeerInit extends ClusterStatusInit {
  readonly version: string
  /** Rejects all calls that change the cluster. */
  readonly followerMode: boolean
  /** How long an upload waits for a leader before it begins. @default as long as a read */
  readonly waitForLeaderMs?: number
  /** Called when garbage was collected on this peer, so that it reports its free space before new pins are allocated. */
  readonly onCollected: () => void
  /** Whether a leader has confirmed that this peer is not a member any more. @default never */
  readonly isRemoved?: (() => boolean) | undefined
}

export class QuorateClusterPeer implements ClusterPeer {
  readonly id: PeerIdString
  readonly version: string
  readonly health: ClusterHealth
  readonly #parts: ClusterPeerComponents
  readonly #init: ClusterPeerInit
  readonly #status: ClusterStatus
  readonly #sharded: ShardedUploads
  readonly #pinBatchSlots = new Semaphore(MAX_BATCHES)
  /** Until when this peer's IPFS node counts as available, by `performance.now()`. */
  #ipfsTrustedUntilMs = 0

  constructor(components: ClusterPeerComponents, init: ClusterPeerInit) {
    this.#parts = components
    this.#init = init
    this.id = init.id
    this.version = init.version
    this.health = components.health
    this.#status = new ClusterStatus(components, init)
    this.#sharded = new ShardedUploads(components, init.id)
    this.#answerPeers()
  }

  info(options: AbortOptions = {}): Promise<PeerInfo> {
    return this.#parts.directory.info(options)
  }

  peers(options: AbortOptions = {}): AsyncIterable<PeerInfo> {
    return this.#parts.directory.peers(options)
  }

  async peerAdd(peer: PeerIdString, options: AbortOptions = {}): Promise<PeerInfo> {
    this.#refuseFollower()
    await this.#parts.servers.add(peer, options)
    return await this.#parts.directory.infoOf(peer, options)
  }

  async peerRemove(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    this.#refuseFollower()
    const { members, servers } = this.#parts
    // Only a peer that answers is drained. The copies of a failed peer are replaced after its removal.
    if (members.ids().length > 1 && (await this.#answers(peer, options))) {
      try {
        for await (const { stuck } of this.peerDrain(peer, options)) {
          if (stuck === 0) continue
          throw new ApiError(
            'peer-needed',
            `cannot remove ${nameOfPeer(peer)}: ${stuck} pins have no copy elsewhere, and no other peer can hold them`
          )
        }
      } catch (error) {
        // It is still a member, so it may hold pins again, also if the client has cancelled the request.
        await this.peerUndrain(peer).catch(() => undefined)
        throw error
      }
    }
    try {
      await servers.remove(peer, options)
    } catch (error) {
      // A peer may learn of its own removal before this call has its answer, and it ends all requests then.
      if (peer === this.id && this.#init.isRemoved?.() === true) return
      // It stays, so it may get new pins again.
      if ((error as { code?: unknown }).code === 'peer-needed') await this.peerUndrain(peer, options)
      throw error
    }
  }

  /**
   * Whether a member answers now. One that has just stopped may still be listed as alive, and one that has just returned as failed. A busy one is
   * asked until the others, too, say that it has failed.
   */
  async #answers(peer: PeerIdString, options: AbortOptions): Promise<boolean> {
    const { members, rpc } = this.#parts
    if (peer === this.id) return true
    const find = () => members.list().find(({ id }) => id === peer)
    // A member without addresses has never been active.
    if (!find()?.addresses.length) return false
    const isAlive = (): boolean => find()?.status === 'alive'
    try {
      await retry(() => rpc.call(peer, rpcMethods.tracker.count, null, { ...options, timeoutMs: ANSWER_TIMEOUT_MS }), {
        ...options,
        firstPauseMs: ANSWER_INTERVAL_MS,
        timeoutMs: FAILURE_TIMEOUT_MS,
        isTemporary: isAlive
      })
      return true
    } catch (error) {
      options.signal?.throwIfAborted()
      if (isAlive()) throw error
      return false
    }
  }

  async *peerDrain(peer: PeerIdString, options: AbortOptions = {}): AsyncIterable<DrainProgress> {
    this.#refuseFollower()
    const { members, servers, pins } = this.#parts
    await servers.drain(peer, true, options)
    const isDown = !(await this.#answers(peer, options))
    yield* watchDrain(
      {
        members,
        pins,
        // A peer that is down removes its copies once it is back.
        keptCopies: async (call) => (isDown ? 0 : await this.#keptCopies(peer, call)),
        statuses: (call) => this.#status.all({ local: false, filter: undefined }, call)
      },
      peer,
      options
    )
  }

  async peerUndrain(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    this.#refuseFollower()
    await this.#parts.servers.drain(peer, false, options)
  }

  async *peersRebalance(options: AbortOptions = {}): AsyncIterable<RebalanceProgress> {
    this.#refuseFollower()
    const { members, pins, rpc, connector, mover } = this.#parts
    if (typeof mover === 'function') {
      yield* mover(options)
      return
    }
    const holders = members
      .list()
      .filter(({ status, draining, holdsPins }) => status === 'alive' && !draining && holdsPins)
    yield* rebalance(
      {
        ...mover,
        pins,
        measure: (call) =>
          Promise.all(
            holders.map(async ({ id: peer }) => {
              const { repoSizeBytes, storageMaxBytes } =
                peer === this.id
                  ? await connector.repoStat(call)
                  : await rpc.call(peer, rpcMethods.ipfs.repoStat, null, call)
              return { peer, usedBytes: repoSizeBytes, totalBytes: storageMaxBytes }
            })
          ),
        sizesAt: async (peer, cids, call) =>
          peer === this.id
            ? await this.#pinSizes(cids, call)
            : (
                await rpc.call(
                  peer,
                  rpcMethods.ipfs.pinSizes,
                  { cids: [...cids] },
                  { ...call, timeoutMs: SIZES_TIMEOUT_MS }
                )
              ).bytes,
        keptCopies: async (call) => {
          // A peer that does not answer may have some.
          const counts = holders.map(({ id }) => this.#keptCopies(id, call).catch(() => 1))
          const total = (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
          call.signal?.throwIfAborted()
          return total
        },
        collectGarbage: async (peer, call) => {
          for await (const _cid of this.#collectGarbage(peer, call));
        }
      },
      options
    )
  }

  /** The number of copies that a peer has to remove, because of any change that was committed before. */
  async #keptCopies(peer: PeerIdString, call: AbortOptions): Promise<number> {
    const { pins, rpc, tracker } = this.#parts
    if (peer !== this.id) {
      return (await rpc.call(peer, rpcMethods.tracker.removals, null, { ...call, timeoutMs: REMOVALS_TIMEOUT_MS }))
        .count
    }
    await pins.allFollowed(call)
    let count = 0
    for await (const page of tracker.statusPages(UNPINS, call)) count += page.length
    return count
  }

  /** The sizes of pins that this peer holds; 0 for those that its IPFS node cannot read. */
  async #pinSizes(cids: readonly CidString[], { signal }: AbortOptions): Promise<number[]> {
    const limit = AbortSignal.timeout(SIZES_TIMEOUT_MS / 2)
    const options = { signal: signal === undefined ? limit : AbortSignal.any([signal, limit]) }
    const { connector } = this.#parts
    return await Promise.all(
      cids.map(
        async (cid) =>
          await connector
            .getBlock(cid, options)
            .then((root) => dagBytes(cid, root))
            .catch(() => 0)
      )
    )
  }

  #collectGarbage(peer: PeerIdString, call: AbortOptions): AsyncIterable<{ cid: CidString }> {
    return peer === this.id
      ? this.#collectHere(call)
      : this.#parts.rpc.stream(peer, rpcMethods.ipfs.repoGc, null, { ...call, timeoutMs: GC_SILENCE_MS })
  }

  async *#collectHere(call: AbortOptions): AsyncGenerator<{ cid: CidString }> {
    try {
      yield* this.#parts.connector.repoGc(call)
    } finally {
      this.#init.onCollected()
    }
  }

  peersRaft(options: AbortOptions = {}): AsyncIterable<RaftPeer> {
    return this.#parts.servers.status(options)
  }

  async peersTransfer(to: PeerIdString | undefined, options: AbortOptions = {}): Promise<PeerIdString> {
    this.#refuseFollower()
    return await this.#parts.servers.transfer(to, options)
  }

  // --- pins -----------------------------------------------------------------------------------------------------------------

  async pin(cid: CidString, options: PinOptions, call: AbortOptions = {}): Promise<Pin> {
    this.#refuseFollower()
    return await this.#parts.pins.pin(cid, options, call)
  }

  async *pinMany(
    lines: AsyncIterable<readonly PinLine[]>,
    call: AbortOptions = {}
  ): AsyncIterable<readonly PinAnswer[]> {
    this.#refuseFollower()
    yield* pinLines(lines, (requests) => this.#parts.pins.pinMany(requests, call), this.#pinBatchSlots)
  }

  async pinPath(path: string, options: PinOptions, call: AbortOptions = {}): Promise<Pin> {
    return await this.pin(await this.#resolve(path, call), options, call)
  }

  async unpin(cid: CidString, call: AbortOptions = {}): Promise<Pin> {
    this.#refuseFollower()
    const { pins } = this.#parts
    const part = await pins.get(cid)
    if (part?.type === 'shard-pin' && rootOf(part) === undefined) await this.#sharded.refuseNeeded(part, call)
    const pin = await pins.unpin(cid, call)
    if (pin.type === 'meta-pin') await this.#sharded.removeShards(pin, call)
    return pin
  }

  async unpinPath(path: string, call: AbortOptions = {}): Promise<Pin> {
    return await this.unpin(await this.#resolve(path, call), call)
  }

  async protect(cid: CidString, isProtected: boolean, call: AbortOptions = {}): Promise<Pin> {
    this.#refuseFollower()
    return await this.#parts.pins.protect(cid, isProtected, call)
  }

  async allocation(
    cid: CidString,
    consistency: ReadConsistency,
    call: AbortOptions = {}
  ): Promise<{ pin: Pin; stale: boolean }> {
    const stale = await this.#parts.pins.refresh(consistency, call)
    const pin = await this.#parts.pins.get(cid)
    if (pin === undefined) throw new PinNotFoundError()
    return { pin, stale }
  }

  async *allocations(consistency: ReadConsistency, call: AbortOptions = {}): AsyncIterable<Pin> {
    await this.#parts.pins.refresh(consistency, call)
    yield* threadTurns.pace(this.#parts.pins.list(call), PINS_PER_TURN)
  }

  /** Without a status, this reads only the pinset. Otherwise it looks through the copies that have the status. */
  async searchPins(query: PinSearch, call: AbortOptions = {}): Promise<PinPage> {
    const { pins } = this.#parts
    if (query.statuses === undefined) return await pins.search(query, call)
    const matches = matcherOf(query)
    const cids: CidString[] = []
    let bytes = 0
    const endMs = performance.now() + SEARCH_STATUS_MS
    const asked = {
      local: false,
      filter: query.statuses,
      ...(query.after && { after: idOfCid(cidToBytes(query.after)) })
    }
    let next: CidString | undefined
    for await (const page of this.statusAll(asked, call)) {
      for (const { cid, name, metadata } of page) {
        if (!matches.name(name) || matches.metadata?.(metadata) === false) continue
        cids.push(cid)
        bytes += approximateBytes({ name, metadata })
        if (cids.length < query.limit && bytes < SEARCH_RESULT_BYTES) continue
        next = cid
        break
      }
      if (next === undefined && performance.now() > endMs) next = page.at(-1)?.cid
      if (next !== undefined) break
    }
    const found = await Promise.all(cids.map((cid) => pins.get(cid)))
    return { pins: found.filter((pin) => pin !== undefined), next }
  }

  // --- status ---------------------------------------------------------------------------------------------------------------

  status(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo> {
    return this.#status.one(cid, options, call)
  }

  statusAll(options: StatusQuery, call?: AbortOptions): AsyncIterable<readonly GlobalPinInfo[]> {
    return this.#status.all(options, call)
  }

  statusCount(options: { local: boolean }, call?: AbortOptions): Promise<GlobalStatusCount> {
    return this.#status.count(options, call)
  }

  recover(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo> {
    return this.#status.recover(cid, options, call)
  }

  recoverAll(options: { local: boolean }, call?: AbortOptions): AsyncIterable<GlobalPinInfo> {
    return this.#status.recoverAll(options, call)
  }

  // --- content --------------------------------------------------------------------------------------------------------------

  /**
   * Imports files into this peer's IPFS node, which copies the blocks to other peers at the same time, and then pins the root. The root is the last
   * item. It is sent only when the minimum number of copies is on disk, because clients then treat the upload as complete. The call fails
   * before the first item if the IPFS node or the leader is unavailable.
   */
  async *add(entries: AsyncIterable<AddEntry>, asked: AddOptions, call: AbortOptions = {}): AsyncIterable<AddedOutput> {
    this.#refuseFollower()
    // `local`: this peer is the first choice for a copy.
    const options = asked.local ? { ...asked, userAllocations: [this.id, ...asked.userAllocations] } : asked
    if (options.nocopy) throw new InvalidPinError('nocopy=true: content is always copied into the IPFS node')
    const { connector, copies } = this.#parts
    const files = inTurns(entries)
    await Promise.all([this.#askIpfs(call), options.noPin ? undefined : this.#awaitLeader(call)])
    if (options.shard && !options.noPin) {
      yield* this.#sharded.add(files, options, call)
      return
    }
    const plan = options.noPin ? undefined : await copies.plan(options, call)
    const added = addFiles({ entries: files, options, connector, copyTo: plan?.copyTo, ...call })
    const allocations = plan?.holders ?? [this.id]
    let last: AddedOutput | undefined
    try {
      for (;;) {
        const step = await added.next()
        if (step.done === true) {
          let shortfall: Shortfall | undefined
          try {
            if (plan !== undefined) shortfall = await this.#pinAdded(step.value, plan.pinOptions, call)
          } finally {
            step.value.release()
          }
          if (last !== undefined) yield { ...last, ...(shortfall && { shortfall }) }
          return
        }
        if (last !== undefined) yield last
        last = step.value.cid === undefined ? step.value : { ...step.value, allocations }
      }
    } finally {
      await added.return?.(undefined as never)
    }
  }

  /** Fails if the IPFS node is unavailable. It is not asked for each of many small files. */
  async #askIpfs(call: AbortOptions): Promise<void> {
    if (performance.now() < this.#ipfsTrustedUntilMs) return
    await this.#parts.connector.id(call)
    this.#ipfsTrustedUntilMs = performance.now() + IPFS_TRUST_MS
  }

  /** Pins everything at the top of an upload, and waits for the copies. */
  async #pinAdded(
    { root, others }: AddedFiles,
    options: PinOptions,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    const { pins, copies } = this.#parts
    if (others.length > 0) {
      const refusals = await pins.pinMany(
        others.map((cid) => ({ cid, options })),
        call
      )
      const refusal = refusals.find((error) => error !== undefined)
      if (refusal !== undefined) throw refusal
    }
    let shortfall = await copies.wait(await this.pin(root, options, call), call)
    for (let at = 0; at < others.length; at += CONCURRENT_WAITS) {
      const some = others.slice(at, at + CONCURRENT_WAITS).map(async (cid) => {
        const pin = await pins.get(cid)
        return pin && (await copies.wait(pin, call))
      })
      shortfall = (await Promise.all(some)).reduce(worse, shortfall)
    }
    return shortfall
  }

  async *repoGc({ local }: { local: boolean }, call: AbortOptions = {}): AsyncIterable<RepoGcResult> {
    for (const { id, peername } of this.#status.holders(local)) {
      const keys: CidString[] = []
      let error = ''
      try {
        for await (const { cid } of this.#collectGarbage(id, call)) keys.push(cid)
      } catch (reason) {
        error = errorMessage(reason)
      }
      yield { peer: id, peername, keys, error }
    }
  }

  async repoStat(call: AbortOptions = {}): Promise<RepoStat> {
    const { connector, rpc } = this.#parts
    const stats = await Promise.allSettled(
      this.#status
        .holders(false)
        .map(({ id }) =>
          id === this.id ? connector.repoStat(call) : rpc.call(id, rpcMethods.ipfs.repoStat, null, call)
        )
    )
    const found = stats.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    return {
      repoSizeBytes: found.reduce((sum, { repoSizeBytes }) => sum + repoSizeBytes, 0),
      storageMaxBytes: found.reduce((sum, { storageMaxBytes }) => sum + storageMaxBytes, 0)
    }
  }

  async *cat(path: string, call: AbortOptions = {}): AsyncIterable<Uint8Array> {
    yield* this.#parts.connector.cat(await this.#resolve(path, call), call)
  }

  // --- internal -------------------------------------------------------------------------------------------------------------

  /** Registers the RPC methods that other members call. */
  #answerPeers(): void {
    const { rpc, connector, directory } = this.#parts
    rpc.handle(rpcMethods.peer.info, (_request, { signal }) => directory.info({ signal }))
    rpc.handle(rpcMethods.tracker.removals, async (_request, { signal }) => ({
      count: await this.#keptCopies(this.id, { signal })
    }))
    rpc.handle(rpcMethods.ipfs.repoStat, (_request, { signal }) => connector.repoStat({ signal }))
    rpc.handle(rpcMethods.ipfs.pinSizes, async ({ cids }, { signal }) => ({
      bytes: await this.#pinSizes(cids, { signal })
    }))
    rpc.handleStream(rpcMethods.ipfs.repoGc, (_request, { signal }) => this.#collectHere({ signal }))
  }

  async #resolve(path: string, call: AbortOptions): Promise<CidString> {
    const { namespace, root, segments } = parseContentPath(path)
    return namespace !== 'ipns' && segments.length === 0 ? root : await this.#parts.connector.resolve(path, call)
  }

  #refuseFollower(): void {
    if (this.#init.followerMode) {
      throw new ApiError('read-only', errorCodes['read-only'].message)
    }
  }

  /** An upload is a write, so it waits for an election as other writes do. */
  async #awaitLeader(call: AbortOptions): Promise<void> {
    await retry(() => this.#parts.pins.refresh('linearizable', call), {
      ...call,
      firstPauseMs: 100,
      timeoutMs: this.#init.waitForLeaderMs ?? 0,
      isTemporary: (error) => (error as Error).name === 'ConsensusUnavailableError'
    })
  }
}

/** The same entries. Their content arrives when it is the turn of the upload. */
async function* inTurns(entries: AsyncIterable<AddEntry>): AsyncGenerator<AddEntry> {
  for await (const entry of entries) yield { ...entry, content: threadTurns.pace(entry.content) }
}
