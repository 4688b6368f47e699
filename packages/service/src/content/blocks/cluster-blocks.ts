/**
 * The block reader of a peer. It reads from the peer's own IPFS node first, and then locates the remaining blocks among
 * the other members. Each member sends only what its IPFS node has on disk. So nothing is fetched from the IPFS network
 * or stored, and no node outside of the cluster learns which CIDs are read.
 *
 * A block is reported as missing when no member is left that could send it. A member is ruled out when it has said that
 * it lacks the block, or when it has been failing for 30 seconds.
 *
 * `read-policies.ts` has the limits for each purpose of a read, such as a download or a backup.
 */

import { Deadline, errorMessage, type Logger, Semaphore, slicesOf } from '@quorate/base'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import { builtInBytes, MAX_BLOCK_BYTES, matchesCid } from '@quorate/ipfs/dag'
import type { BlockAnswer, BlockReader, Member, Members, ReadPurpose } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { barredIn } from '../../pins/holders.ts'
import { type Found, LocalBlocks, type LocalNode } from './local-blocks.ts'
import { firstEvent, MemberRequest, type Wanted } from './member-request.ts'
import { type ReadPolicy, readPolicies } from './read-policies.ts'

/**
 * How long a failing member is retried before its blocks are treated as missing. This is long enough for a restart. See
 * `docs/reference/api-backups.md`.
 */
const ABSENCE_MS = 30_000
const RETRY_MS = 250
/**
 * A read first asks one member for its blocks. Each time no block arrives within the *widening delay*, the number of
 * members that are asked concurrently is multiplied by `WIDENING` (1, 4, 16, …). The delay starts at this minimum. It
 * grows towards the maximum if the member that sends blocks is slow.
 */
const MIN_WIDENING_DELAY_MS = 400
const MAX_WIDENING_DELAY_MS = 2000
const WIDENING = 4
/**
 * Blocks are normally read over a direct connection to the other member's IPFS node. After such a read has failed, that
 * member is instead asked over the cluster's own network (RPC) for this long.
 */
const INDIRECT_MS = 10_000
/**
 * Maximum number of concurrent reads over the embedded node's direct connections to other members' IPFS nodes. The
 * limit applies once to downloads, and once to all other purposes together. The node allows five such reads in total
 * (`block-requests.ts`), so at least one always remains for the other group.
 */
const DIRECT_READS = 4
/** Maximum number of blocks that this peer reads ahead from its disk, for all requests of other members together. */
const MEMBERS_READ_AHEAD = 64

export interface ClusterBlocksComponents {
  readonly members: Members
  readonly connector: LocalNode
  readonly rpc: PeerRpc
  /** Returns the ID of a member's IPFS node, or undefined if it is unknown. */
  readonly ipfsNodeOf: (peer: PeerIdString) => PeerIdString | undefined
  readonly logger: Logger
}

/**
 * Tracks a member that has been failing since its last successful response. The times are values of
 * `performance.now()`.
 */
interface Absence {
  readonly sinceMs: number
  /** When a read last needed the member. */
  neededAtMs: number
  /**
   * The kinds of read, such as "a backup" (`ReadPolicy.caller`), that have given up on the member. The warning about it
   * is logged only once for each kind.
   */
  readonly givenUpBy: Set<string>
}

/** The policy for one purpose, together with the resources that all reads for that purpose share. */
interface Lane extends ReadPolicy {
  readonly local: LocalBlocks
  readonly directReads: Semaphore
  readCount: number
}

/**
 * Reads blocks from anywhere in the cluster. The constructor also registers the RPC method through which other members
 * read this peer's blocks.
 */
export class ClusterBlocks implements BlockReader {
  readonly #parts: ClusterBlocksComponents
  readonly #self: PeerIdString
  readonly #absenceMs: number
  readonly #lanes = new Map<string, Lane>()
  /**
   * The members that are failing. All reads share this map. So a backup, which consists of many reads, waits for a
   * failing member only once instead of in every read.
   */
  readonly #absences = new Map<PeerIdString, Absence>()
  /**
   * For each member whose IPFS node could not be read from directly, the time until which the member is asked over the
   * cluster's own network (RPC) instead.
   */
  readonly #indirectUntilMs = new Map<PeerIdString, number>()
  /** The member that sent the most recent block. It probably has the next blocks too. */
  #lastSource: PeerIdString | undefined
  /**
   * The members that have kept a read waiting. They may be hung, so they are asked after the healthy members until they
   * respond again.
   */
  readonly #slow = new Set<PeerIdString>()

  constructor(components: ClusterBlocksComponents, self: PeerIdString, absenceMs = ABSENCE_MS) {
    this.#parts = components
    this.#self = self
    this.#absenceMs = absenceMs
    const [forDownloads, forOthers] = [new Semaphore(DIRECT_READS), new Semaphore(DIRECT_READS)]
    for (const [purpose, policy] of Object.entries(readPolicies)) {
      const local = new LocalBlocks(components.connector, policy.readAhead, policy.onlyPublic)
      const directReads = purpose === 'download' || purpose === 'public' ? forDownloads : forOthers
      this.#lanes.set(purpose, { ...policy, local, directReads, readCount: 0 })
    }
    const forMembers = new LocalBlocks(components.connector, MEMBERS_READ_AHEAD / 2)
    const forGateways = new LocalBlocks(components.connector, MEMBERS_READ_AHEAD / 2, true)
    components.rpc.handleStream(rpcMethods.ipfs.blocks, (request, { peer, signal }) => {
      const cids = request.cids.map((bytes) => CID.decode(bytes))
      // A peer with Kubo gets private blocks for its callers, because its block reader stores nothing.
      const isBarred = (barredIn(components.members).get(peer) ?? 'kubo') !== 'kubo'
      return (request.onlyPublic === true || isBarred ? forGateways : forMembers).read(cids, true, signal)
    })
  }

  async *read(purpose: ReadPurpose, cids: readonly CID[], signal: AbortSignal): AsyncGenerator<BlockAnswer> {
    // A storing member is not allowed to ask the other members, so it would wrongly report their blocks as missing.
    if (this.#parts.members.list().some(({ id, storing }) => id === this.#self && storing !== undefined))
      throw new ApiError('forbidden', 'this member only stores, and cannot read the whole cluster. Ask another member')
    const lane = this.#lanes.get(purpose)!
    const { maxReads, stallTimeoutMs = Number.POSITIVE_INFINITY } = lane
    if (lane.readCount >= maxReads)
      throw new ApiError('too-many-streams', `this peer is busy with ${maxReads} requests for blocks. Try again later`)
    const stalled = () =>
      new ApiError('ipfs-timeout', `a member has not answered within ${stallTimeoutMs / 1000} seconds`)
    using deadline = new Deadline(stallTimeoutMs, signal, stalled)
    lane.readCount++
    try {
      for (const batch of slicesOf(cids, MAX_CIDS))
        for await (const answer of this.#readPage(batch, lane, deadline.signal)) {
          yield answer
          deadline.resume()
        }
    } finally {
      lane.readCount--
    }
  }

  skipsMembers(): boolean {
    return this.#parts.members.list().some(({ id, status }) => id !== this.#self && status !== 'alive')
  }

  /** Reads one page of CIDs, which is small enough for a single request to a member. */
  async *#readPage(cids: readonly CID[], lane: Lane, signal: AbortSignal): AsyncGenerator<BlockAnswer> {
    const asked: Wanted[] = []
    for (const cid of cids) {
      const bytes = builtInBytes(cid)
      if (bytes === undefined) asked.push({ cid })
      else yield { cid, bytes }
    }
    const wanted = new Set(asked)
    const stored = asked.map(({ cid }) => cid)
    try {
      for await (const [at, bytes] of lane.local.read(stored, false, signal)) {
        wanted.delete(asked[at]!)
        yield { cid: stored[at]!, bytes }
      }
    } catch {
      // Ignore a local error. `#locate` asks this peer again, and retries it like any other member.
      signal.throwIfAborted()
    }
    yield* this.#locate(wanted, lane, signal)
    for (const { cid } of wanted) yield { cid, bytes: undefined }
  }

  /**
   * Asks the members for the `wanted` blocks. Each block that arrives is yielded and removed from `wanted`.
   *
   * At first, members are asked one at a time. A member that fails goes back into the queue, unless it has been failing
   * for too long. While no block arrives, more and more members are asked concurrently, so that a hung member cannot
   * block the read. As soon as one member sends a block, the requests to the other members are cancelled.
   */
  async *#locate(wanted: Set<Wanted>, lane: Lane, signal: AbortSignal): AsyncGenerator<BlockAnswer> {
    const queue = this.#order()
      .filter(({ id, status }) => lane.waitsForDownMembers || id === this.#self || status === 'alive')
      .map(({ id }) => ({ id, notBeforeMs: 0 }))
    const running = new Set<MemberRequest>()
    let width = 1
    let delayMs = MIN_WIDENING_DELAY_MS
    let dueMs = performance.now() + delayMs
    try {
      for (;;) {
        while (wanted.size > 0 && running.size < width && queue.length > 0) {
          const { id, notBeforeMs } = queue.shift()!
          const member = this.#parts.members.list().find((listed) => listed.id === id)
          if (member !== undefined)
            running.add(
              new MemberRequest(member, wanted, notBeforeMs, (cids, own) => this.#ask(member, cids, lane, own))
            )
        }
        if (running.size === 0) return
        const event = await firstEvent(running, dueMs, signal)
        if (event === undefined) {
          if (wanted.size === 0) return
          for (const { member } of running) this.#slow.add(member.id)
          width *= WIDENING
          dueMs = performance.now() + delayMs
          continue
        }
        const { request } = event
        const { member } = request
        if (event.kind !== 'block') {
          running.delete(request)
          this.#slow.delete(member.id)
          if (event.kind === 'end') this.#absences.delete(member.id)
          else if (this.#isAwaited(member, event.error, lane) && lane.waitsForDownMembers)
            queue.push({ id: member.id, notBeforeMs: performance.now() + RETRY_MS })
          continue
        }
        if (wanted.delete(event.block)) {
          this.#absences.delete(member.id)
          this.#slow.delete(member.id)
          if (member.id !== this.#self) this.#lastSource = member.id
          for (const other of running) {
            if (other === request) continue
            other.cancel()
            running.delete(other)
            queue.push({ id: other.member.id, notBeforeMs: 0 })
          }
          width = 1
          // Adapt the delay after which more members are asked to the speed of this member. Otherwise, on a slow link,
          // the delay would run out before every block, and the other members would be asked each time.
          delayMs = Math.min(MAX_WIDENING_DELAY_MS, Math.max(delayMs, 2 * event.tookMs))
          yield { cid: event.block.cid, bytes: event.bytes }
          dueMs = performance.now() + delayMs
        }
        request.advance()
      }
    } finally {
      for (const request of running) {
        request.cancel()
        // The read was aborted while it waited for a member that is down. Count that as a failure of the member. A call
        // to such a member may take longer to fail than any read lasts. No failure would then ever be recorded, and
        // reads would never stop waiting for the member.
        if (signal.aborted && request.member.status !== 'alive')
          this.#isAwaited(request.member, new Error(`it has ${request.member.status}`), lane)
      }
    }
  }

  /**
   * Returns the members in the order in which they are asked for blocks. Members that have failed or are down come
   * last.
   *
   * The place of this peer depends on its IPFS node. With Kubo, this peer comes first. With the embedded node, it comes
   * after the healthy members, because the quick local read in `#readPage` has already found nearly all blocks that it
   * has.
   */
  #order(): readonly Member[] {
    const ownRank = this.#parts.connector.embedded === undefined ? 0 : 2.5
    const rank = ({ id, status, noPrivate }: Member): number => {
      if (id === this.#self) return ownRank
      if (this.#absences.has(id) || status !== 'alive') return 4
      // A member that gets no private content should not learn its CIDs either.
      if (noPrivate !== undefined && noPrivate !== 'kubo') return 3.5
      if (this.#slow.has(id)) return 3
      return id === this.#lastSource ? 1 : 2
    }
    const members = this.#parts.members.list()
    for (const byPeer of [this.#absences, this.#indirectUntilMs, this.#slow])
      for (const id of byPeer.keys()) if (!members.some((member) => member.id === id)) byPeer.delete(id)
    // Clients that have stopped holding pins are asked too, because such a client may still have the only copy of a
    // pin.
    return members.toSorted((a, b) => rank(a) - rank(b) || Number(b.holdsPins) - Number(a.holdsPins))
  }

  /**
   * Records a failure of a member, and returns whether the member should be retried.
   *
   * @throws {ApiError} if a member keeps rejecting the call. That member may have the blocks, so they must not be
   *   reported as missing
   */
  #isAwaited({ id, storing, holdsPins }: Member, error: unknown, { caller }: ReadPolicy): boolean {
    const nowMs = performance.now()
    const known = this.#absences.get(id)
    // If no read has needed the member for a long time, forget its earlier failures. The member may have recovered in
    // the meantime, so it gets the full retry period again.
    const isCurrent = known !== undefined && nowMs - known.neededAtMs < 10 * this.#absenceMs
    const absence = isCurrent ? known : { sinceMs: nowMs, neededAtMs: nowMs, givenUpBy: new Set<string>() }
    absence.neededAtMs = nowMs
    this.#absences.set(id, absence)
    if (!holdsPins) return false
    if (nowMs - absence.sinceMs < this.#absenceMs) return true
    const { name, code } = error as Error & { code?: unknown }
    if (name === 'RpcRefusedError' && code === 'forbidden' && storing === undefined) {
      const message = `${nameOfPeer(id)} refuses to send blocks: ${errorMessage(error)}`
      throw new ApiError('bad-request', message, { cause: error })
    }
    if (!absence.givenUpBy.has(caller)) {
      const fields = { peer: id, error: errorMessage(error) }
      this.#parts.logger.warn(fields, `${caller} continues without the blocks of a peer that does not send them`)
    }
    absence.givenUpBy.add(caller)
    return false
  }

  async *#ask(member: Member, cids: readonly CID[], lane: Lane, signal: AbortSignal): AsyncGenerator<Found> {
    if (member.id === this.#self) return yield* lane.local.read(cids, true, signal)
    // Fail at once if the member is down and an earlier read has given up on it. Every further attempt would only wait
    // for a timeout.
    if (this.#absences.get(member.id)?.givenUpBy.size && member.status !== 'alive')
      throw new Error(`it has ${member.status}`)
    for await (const [at, bytes] of this.#readThere(member.id, cids, lane, signal)) {
      const cid = cids[at]
      // A storing member is not trusted, so verify the hash of each block that it sends. If a wrong block were
      // accepted, no other member would be asked for the right one.
      if (cid === undefined || bytes.length > MAX_BLOCK_BYTES || (member.storing && !matchesCid(cid, bytes)))
        throw new Error('it has sent a wrong block')
      yield [at, bytes]
    }
  }

  /**
   * Reads blocks from another member. It first tries a direct connection between the two embedded IPFS nodes, which is
   * much faster. If that is not possible or fails, it asks the member over the cluster's own network (RPC), which also
   * works with Kubo. The second attempt asks for all blocks again, so a block may be yielded twice.
   */
  async *#readThere(peer: PeerIdString, cids: readonly CID[], lane: Lane, signal: AbortSignal): AsyncGenerator<Found> {
    const { connector, ipfsNodeOf, rpc } = this.#parts
    const node = (this.#indirectUntilMs.get(peer) ?? 0) <= performance.now() ? ipfsNodeOf(peer) : undefined
    const privacy = lane.onlyPublic && 'only-public'
    const direct = node === undefined ? undefined : connector.embedded?.readFrom?.(node, cids, { signal, privacy })
    if (direct !== undefined) {
      const release = await lane.directReads.acquire()
      try {
        for await (const { at, bytes } of direct) yield [at, bytes]
        return
      } catch {
        signal.throwIfAborted()
        this.#indirectUntilMs.set(peer, performance.now() + INDIRECT_MS)
      } finally {
        release()
      }
    }
    const request = { cids: cids.map(({ bytes }) => bytes), onlyPublic: lane.onlyPublic }
    yield* rpc.stream(peer, rpcMethods.ipfs.blocks, request, { signal, timeoutMs: this.#absenceMs })
  }
}
