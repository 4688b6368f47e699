/**
 * Reads blocks from whichever member has them. Each member is asked for what its IPFS node has on disk, so nothing is fetched or stored, and no
 * stranger learns a CID. A block is missing when every member has said that it lacks it, or has been away for some time.
 */

import { errorMessage, type Logger, threadTurns } from '@quorate/base'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError, isKuboRefusal } from '@quorate/ipfs'
import { inlineBytes, MAX_BLOCK_BYTES, matchesCid } from '@quorate/ipfs/dag'
import type { BlockReader, Member, Members, ReadBlock, ReadPurpose } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { type Found, firstStep, Question, type Wanted } from './block-question.ts'
import { type ReadPolicy, readPolicies } from './read-policies.ts'

/** Long enough for the restart of a peer. Documented in `docs/reference/http-api.md`. */
const ABSENCE_MS = 30_000
const RETRY_MS = 250
/** After this time without a block, `WIDENING` times as many members are asked at once. It adapts to the pace of the members that send. */
const MIN_PATIENCE_MS = 400
const MAX_PATIENCE_MS = 2000
const WIDENING = 4
const INDIRECT_MS = 10_000
/** The size of a block is unknown before it is read, so this limits the memory of a request to 32 MiB. */
const CONCURRENT_READS = 16
const LOOKUPS_AT_ONCE = 256

export interface ClusterBlocksComponents {
  readonly members: Members
  readonly connector: Pick<IpfsConnector, 'embedded' | 'getBlock'>
  readonly rpc: PeerRpc
  /** The ID of a member's IPFS node; undefined if unknown. */
  readonly ipfsNodeOf: (peer: PeerIdString) => PeerIdString | undefined
  readonly logger: Logger
}

/** The failures of a member since its last answer, by `performance.now()`. */
interface Absence {
  readonly sinceMs: number
  /** When a request has last needed the member. */
  neededAtMs: number
  isGivenUp: boolean
}

export class ClusterBlocks implements BlockReader {
  readonly #parts: ClusterBlocksComponents
  readonly #self: PeerIdString
  readonly #absenceMs: number
  readonly #readCounts = new Map<ReadPurpose, number>()
  /** Shared by all requests, so that a backup waits only once for each member. */
  readonly #absences = new Map<PeerIdString, Absence>()
  /** Until then, a member is asked through the cluster network, because its IPFS node has not answered. */
  readonly #indirectUntilMs = new Map<PeerIdString, number>()
  /** The member that has sent the last block. It probably has the next ones too. */
  #lastSender: PeerIdString | undefined
  /** The members that have kept a request waiting. They may hang, so each is asked after the other live members until it answers. */
  readonly #slow = new Set<PeerIdString>()

  constructor(components: ClusterBlocksComponents, self: PeerIdString, absenceMs = ABSENCE_MS) {
    this.#parts = components
    this.#self = self
    this.#absenceMs = absenceMs
    components.rpc.handleStream(rpcMethods.ipfs.blocks, ({ cids }, { signal }) =>
      this.#readHere(
        cids.map((bytes) => CID.decode(bytes)),
        true,
        signal
      )
    )
  }

  async *read(purpose: ReadPurpose, cids: readonly CID[], signal: AbortSignal): AsyncGenerator<ReadBlock> {
    // Such a member may not ask the others, so it would report their blocks as missing.
    if (this.#parts.members.list().some(({ id, storing }) => id === this.#self && storing !== undefined))
      throw new ApiError('forbidden', 'this member only stores, and cannot read the whole cluster. Ask another member')
    const policy = readPolicies[purpose]
    const count = this.#readCounts.get(purpose) ?? 0
    if (count >= policy.maxReads)
      throw new ApiError('too-many-streams', `this peer is busy with ${count} requests for blocks. Try again later`)
    this.#readCounts.set(purpose, count + 1)
    try {
      yield* this.#read(cids, policy, signal)
    } finally {
      this.#readCounts.set(purpose, this.#readCounts.get(purpose)! - 1)
    }
  }

  async *#read(cids: readonly CID[], policy: ReadPolicy, signal: AbortSignal): AsyncGenerator<ReadBlock> {
    for (let from = 0; from < cids.length; from += MAX_CIDS) {
      const wanted = new Set<Wanted>()
      for (const cid of cids.slice(from, from + MAX_CIDS)) {
        const bytes = inlineBytes(cid)
        if (bytes === undefined) wanted.add({ cid })
        else yield { cid, bytes }
      }
      try {
        yield* take(wanted, (asked) => this.#readHere(asked, false, signal))
      } catch {
        // This peer is asked again below, and awaited like any other.
        signal.throwIfAborted()
      }
      yield* this.#takeFromMembers(wanted, policy, signal)
      for (const { cid } of wanted) yield { cid, bytes: undefined }
    }
  }

  /**
   * Asks one member after the other, and then again those that have failed and are awaited. While no block arrives, more and more members are asked at
   * the same time, so those that hang cannot hide the others. The first one that sends a block continues alone.
   */
  async *#takeFromMembers(wanted: Set<Wanted>, policy: ReadPolicy, signal: AbortSignal): AsyncGenerator<ReadBlock> {
    const queue = this.#order()
      .filter(({ id, status }) => policy.waitsForDownMembers || id === this.#self || status === 'alive')
      .map(({ id }) => ({ id, notBeforeMs: 0 }))
    const running = new Set<Question>()
    let width = 1
    let patienceMs = MIN_PATIENCE_MS
    let dueMs = performance.now() + patienceMs
    try {
      for (;;) {
        while (wanted.size > 0 && running.size < width && queue.length > 0) {
          const { id, notBeforeMs } = queue.shift()!
          const member = this.#parts.members.list().find((listed) => listed.id === id)
          if (member !== undefined)
            running.add(new Question(member, wanted, notBeforeMs, (cids, own) => this.#ask(member, cids, own)))
        }
        if (running.size === 0) return
        const step = await firstStep(running, dueMs, signal)
        if (step === undefined) {
          if (wanted.size === 0) return
          for (const { member } of running) this.#slow.add(member.id)
          width *= WIDENING
          dueMs = performance.now() + patienceMs
          continue
        }
        const { question } = step
        const { member } = question
        if (step.kind !== 'block') {
          running.delete(question)
          this.#slow.delete(member.id)
          if (step.kind === 'end') this.#absences.delete(member.id)
          else if (this.#isAwaited(member, step.error, policy) && policy.waitsForDownMembers)
            queue.push({ id: member.id, notBeforeMs: performance.now() + RETRY_MS })
          continue
        }
        if (wanted.delete(step.block)) {
          this.#absences.delete(member.id)
          this.#slow.delete(member.id)
          if (member.id !== this.#self) this.#lastSender = member.id
          for (const other of running) {
            if (other === question) continue
            other.cancel()
            running.delete(other)
            queue.push({ id: other.member.id, notBeforeMs: 0 })
          }
          width = 1
          // On a slow link, the others would otherwise be asked for each block.
          patienceMs = Math.min(MAX_PATIENCE_MS, Math.max(patienceMs, 2 * step.tookMs))
          yield { cid: step.block.cid, bytes: step.bytes }
          dueMs = performance.now() + patienceMs
        }
        question.advance()
      }
    } finally {
      for (const question of running) {
        question.cancel()
        // A call to a member that is down may outlast every request. Its absence would then never be noted.
        if (signal.aborted && question.member.status !== 'alive')
          this.#isAwaited(question.member, new Error(`it has ${question.member.status}`), policy)
      }
    }
  }

  /** Members that have failed come last. The embedded node was asked already, and may have overlooked only a few blocks. */
  #order(): readonly Member[] {
    const ownRank = this.#parts.connector.embedded === undefined ? 0 : 2.5
    const rank = ({ id, status }: Member): number => {
      if (id === this.#self) return ownRank
      if (this.#absences.has(id) || status !== 'alive') return 4
      if (this.#slow.has(id)) return 3
      return id === this.#lastSender ? 1 : 2
    }
    const members = this.#parts.members.list()
    for (const byPeer of [this.#absences, this.#indirectUntilMs, this.#slow])
      for (const id of byPeer.keys()) if (!members.some((member) => member.id === id)) byPeer.delete(id)
    // A client that holds no pins any more may still have the only copy of one.
    return members.toSorted((a, b) => rank(a) - rank(b) || Number(b.holdsPins) - Number(a.holdsPins))
  }

  /** Notes a failure. @throws {ApiError} if a member keeps refusing the call, because it may have the blocks */
  #isAwaited({ id, storing, holdsPins }: Member, error: unknown, { caller }: ReadPolicy): boolean {
    const nowMs = performance.now()
    const known = this.#absences.get(id)
    // The member may have been back since an earlier backup.
    const isCurrent = known !== undefined && nowMs - known.neededAtMs < 10 * this.#absenceMs
    const absence = isCurrent ? known : { sinceMs: nowMs, neededAtMs: nowMs, isGivenUp: false }
    absence.neededAtMs = nowMs
    this.#absences.set(id, absence)
    if (!holdsPins) return false
    if (nowMs - absence.sinceMs < this.#absenceMs) return true
    const { name, code } = error as Error & { code?: unknown }
    if (name === 'RpcRefusedError' && code === 'forbidden' && storing === undefined) {
      const message = `${nameOfPeer(id)} refuses to send blocks. If it runs a release without backups, upgrade it`
      throw new ApiError('bad-request', message, { cause: error })
    }
    if (!absence.isGivenUp) {
      const fields = { peer: id, error: errorMessage(error) }
      this.#parts.logger.warn(fields, `${caller} continues without the blocks of a peer that does not send them`)
    }
    absence.isGivenUp = true
    return false
  }

  async *#ask(member: Member, cids: readonly CID[], signal: AbortSignal): AsyncGenerator<Found> {
    if (member.id === this.#self) return yield* this.#readHere(cids, true, signal)
    // Each attempt would cost a timeout.
    if (this.#absences.get(member.id)?.isGivenUp === true && member.status !== 'alive')
      throw new Error(`it has ${member.status}`)
    for await (const [at, bytes] of this.#readThere(member.id, cids, signal)) {
      const cid = cids[at]
      // A member that only stores may lie, and its answer would hide the right one.
      if (cid === undefined || bytes.length > MAX_BLOCK_BYTES || (member.storing && !matchesCid(cid, bytes)))
        throw new Error('it has sent a wrong block')
      yield [at, bytes]
    }
  }

  /** Two embedded IPFS nodes are much faster than the cluster network, which also works with Kubo. A block may come twice. */
  async *#readThere(peer: PeerIdString, cids: readonly CID[], signal: AbortSignal): AsyncGenerator<Found> {
    const { connector, ipfsNodeOf, rpc } = this.#parts
    const node = (this.#indirectUntilMs.get(peer) ?? 0) <= performance.now() ? ipfsNodeOf(peer) : undefined
    const direct = node === undefined ? undefined : connector.embedded?.readFrom?.(node, cids, { signal })
    try {
      for await (const { at, bytes } of direct ?? []) yield [at, bytes]
      if (direct !== undefined) return
    } catch {
      signal.throwIfAborted()
      this.#indirectUntilMs.set(peer, performance.now() + INDIRECT_MS)
    }
    const request = { cids: cids.map(({ bytes }) => bytes) }
    yield* rpc.stream(peer, rpcMethods.ipfs.blocks, request, { signal, timeoutMs: this.#absenceMs })
  }

  /** @param isThorough - false: may leave out blocks of the embedded node, and takes much less time for those that it lacks */
  async *#readHere(cids: readonly CID[], isThorough: boolean, signal: AbortSignal): AsyncGenerator<Found> {
    const { embedded } = this.#parts.connector
    const reads: (Promise<Uint8Array | undefined> | undefined)[] = []
    let isStored: readonly (boolean | undefined)[] = []
    for (let [at, next] = [0, 0]; at < cids.length; at++) {
      for (; next < cids.length && reads.length < CONCURRENT_READS; next++) {
        if (next % LOOKUPS_AT_ONCE === 0) {
          await threadTurns.next()
          signal.throwIfAborted()
          // One message to the IPFS node finds them all, and `readStored` remembers their places.
          isStored = await Promise.all(
            cids.slice(next, next + LOOKUPS_AT_ONCE).map((cid) => embedded?.hasStored?.(cid))
          )
        }
        const isHere = isStored[next % LOOKUPS_AT_ONCE] === true
        const read = isHere || isThorough ? this.#readOne(cids[next]!, isHere, signal) : undefined
        read?.catch(() => undefined)
        reads.push(read)
      }
      const bytes = await reads.shift()
      if (bytes !== undefined) yield [at, bytes]
    }
  }

  async #readOne(cid: CID, isStored: boolean, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { connector } = this.#parts
    const stored = isStored ? await connector.embedded?.readStored(cid) : undefined
    try {
      return stored ?? (await connector.getBlock(cid.toString(), { signal, isLocal: true }))
    } catch (error) {
      // The node has answered, and lacks the block or has a damaged one. Kubo tells this only in words.
      if (
        error instanceof IpfsRequestError &&
        (error.code === 'corrupt' || error.code === 'not-found' || isKuboRefusal(error, 'missing-or-damaged'))
      )
        return undefined
      throw error
    }
  }
}

/** Asks for all wanted blocks. Yields each that is found once, and removes it from `wanted`. */
async function* take(
  wanted: Set<Wanted>,
  ask: (cids: readonly CID[]) => AsyncIterable<Found>
): AsyncGenerator<ReadBlock> {
  const asked = [...wanted]
  for await (const [at, bytes] of ask(asked.map(({ cid }) => cid)))
    if (wanted.delete(asked[at]!)) yield { cid: asked[at]!.cid, bytes }
}
