/**
 * Requests blocks from the IPFS nodes of the other members, over the cluster's own protocol. Each pair of nodes shares one long-lived
 * stream, and one message requests or returns many blocks. `exchange.ts` calls this first and then asks all other peers by bitswap.
 * `block-server.ts` answers the requests. Members that are not connected are asked through a server (`block-relay.ts`).
 *
 * Why not bitswap: it opens and negotiates new streams for each block, and every node that has a block sends it.
 *
 * This never delays bitswap for long. A member without the block says so at once. A member that does not respond within half a second is
 * skipped for a while. All blocks are verified here. A member that sends wrong bytes is not asked again for ten minutes.
 */

import type { Logger } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { blockKey, matchesCid } from '../../dag/cids.ts'
import { inBatches, type Question } from './batches.ts'
import { decodeRecords, encodeCids, encodeRelayed, MAX_CIDS } from './block-frames.ts'
import { type Found, findThroughServers } from './block-relay.ts'

/** The maximum number of concurrent requests to one member. Further blocks wait and go into the next request. */
const CONCURRENT_CALLS = 6
/** A member hangs if it is silent for this time while it owes blocks. */
const SILENCE_MS = 500
/** The same for a member that is asked through a server. */
const RELAYED_SILENCE_MS = 3000
/** How long a member that hangs is skipped: the first time, and at most. */
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
const LIAR_PAUSE_MS = 600_000
/** A request fails after this time without a message. On a slow link, it waits for the messages of all other requests. */
const CALL_TIMEOUT_MS = 60_000
/** If members had none of the last `MISSES` blocks, and others can be asked, members are asked only for one block in `MISSES`. */
const MISSES = 16
/** The maximum size of blocks that were received but not requested yet. */
const AHEAD_BYTES = 4 * 1024 * 1024

interface Want {
  readonly cid: CID
  readonly sinceMs: number
  /** Called with true when the block has arrived. */
  readonly settle: (isHere: boolean) => void
}

interface Member {
  readonly id: string
  /** Blocks that were not requested yet. */
  readonly queue: Map<string, Want>
  /** Blocks that were requested but not received yet. */
  readonly asked: Map<string, Want>
  /** The keys of all blocks that running calls may still bring. They are not requested twice, because a slow link would get slower. */
  readonly owed: Set<string>
  /** The server through which it is asked, while it is not connected. */
  server: string | undefined
  calls: number
  /** Calls that are paused because this node cannot store blocks fast enough. */
  blockedCalls: number
  heardAtMs: number
  pausedUntilMs: number
  pauseMs: number
  /** Set after the member sent wrong bytes. */
  distrustedUntilMs: number
  flushScheduled: boolean
  watch: NodeJS.Timeout | undefined
}

/** A member that has a block. `nowhere`: all have answered that they lack it. */
type Holder = Member | 'nowhere' | undefined

export interface ClusterExchangeComponents {
  readonly rpc: RpcEndpoint
  /** The connected IPFS nodes of other members. */
  readonly members: () => readonly string[]
  /** Those of them that belong to servers. */
  readonly servers: () => readonly string[]
  /** The IPFS nodes of members that are not connected. */
  readonly unreached: () => readonly string[]
  /** All connected nodes that bitswap may ask. */
  readonly peers: () => readonly string[]
  /** Called for each requested block. The bytes are verified. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
  /** Resolves when the node can accept more blocks without using much memory. */
  readonly room: () => Promise<void>
  readonly logger: Logger
}

export class ClusterExchange {
  readonly #components: ClusterExchangeComponents
  readonly #members = new Map<string, Member>()
  readonly #ahead = new AheadBlocks()
  readonly #findConnected = inBatches<Holder>((questions) => this.#findAll(questions))
  readonly #findUnreached: (cid: CID) => Promise<Found>
  /** The member that sent the last block. It often has the rest of the DAG too. */
  #latest: string | undefined
  #missesInRow = 0

  constructor(components: ClusterExchangeComponents) {
    this.#components = components
    this.#findUnreached = findThroughServers({
      rpc: components.rpc,
      servers: () => components.servers().filter((id) => isUsable(this.#member(id))),
      unreached: () => components.unreached().filter((id) => isUsable(this.#member(id)))
    })
  }

  /** Must be called when the node of a member has connected. Its earlier failures say nothing about the new connection. */
  onConnected(id: string): void {
    Object.assign(this.#member(id), { server: undefined, pausedUntilMs: 0, pauseMs: FIRST_PAUSE_MS })
  }

  stop(): void {
    for (const member of this.#members.values()) {
      clearTimeout(member.watch)
      this.#giveUp(member)
    }
  }

  /**
   * Requests a block from the members. Resolves after `onBlock` was called with the block, or when other nodes must be asked: because no
   * member has the block, or because none answers in time. In the second case the block may still arrive later. Never rejects.
   *
   * @param signal - aborts when the block is no longer wanted
   */
  async ask(cid: CID, signal: AbortSignal): Promise<void> {
    const ahead = this.#ahead.take(cid)
    if (ahead !== undefined) {
      this.#components.onBlock(cid, ahead)
      return
    }
    const members = this.#usable()
    if (members.length === 0) return
    if (this.#missesInRow >= MISSES && this.hasOthers() && this.#missesInRow++ % MISSES !== 0) return
    const last = this.#members.get(this.#latest ?? '')
    const latest = last !== undefined && (members.includes(last) || isRelayed(last)) ? last : undefined
    if (latest !== undefined && (await this.#get(latest, cid, signal))) return
    const others = members.filter((member) => member !== latest)
    const holder = signal.aborted || others.length < 2 ? others[0] : await this.#findConnected(cid)
    if (typeof holder === 'object' && !signal.aborted && (await this.#get(holder, cid, signal))) return
    const distant = signal.aborted ? undefined : await this.#findRelayed(cid)
    if (typeof distant === 'object' && !signal.aborted && (await this.#get(distant, cid, signal))) return
    if (!signal.aborted) this.#missesInRow++
  }

  /** Whether a node is a member that answers requests. One that joins may know this node before this node knows it, or the reverse. */
  async answers(id: string): Promise<boolean> {
    const { members, rpc } = this.#components
    if (!members().includes(id)) return false
    return rpc.call(id, 'has', encodeCids([]), { timeoutMs: SILENCE_MS }).then(
      () => true,
      () => false
    )
  }

  /** Whether a member says that it has the block. */
  async isNear(cid: CID): Promise<boolean> {
    return typeof (await this.#findConnected(cid)) === 'object' || typeof (await this.#findRelayed(cid)) === 'object'
  }

  /** Whether every member says that it lacks the block. */
  async isNowhere(cid: CID): Promise<boolean> {
    const { members, unreached } = this.#components
    const nodes = (): string => `${members()} ${unreached()}`
    const before = nodes()
    if (!unreached().every((id) => isUsable(this.#member(id)))) return false
    if ((await this.#findConnected(cid)) !== 'nowhere' || (await this.#findRelayed(cid)) !== 'nowhere') return false
    // A node that has connected between the two questions was not asked.
    return nodes() === before
  }

  /**
   * Whether nodes are connected that have never answered a request. The IPFS node of a member may also be Kubo, which does not know the protocol.
   */
  hasOthers(): boolean {
    return this.#components.peers().some((node) => (this.#members.get(node)?.heardAtMs ?? 0) === 0)
  }

  #usable(): Member[] {
    return this.#components
      .members()
      .map((id) => this.#member(id))
      .filter(isUsable)
  }

  #member(id: string): Member {
    let member = this.#members.get(id)
    if (member === undefined) {
      member = {
        id,
        queue: new Map(),
        asked: new Map(),
        owed: new Set(),
        server: undefined,
        calls: 0,
        blockedCalls: 0,
        heardAtMs: 0,
        pausedUntilMs: 0,
        pauseMs: FIRST_PAUSE_MS,
        distrustedUntilMs: 0,
        flushScheduled: false,
        watch: undefined
      }
      this.#members.set(id, member)
    }
    return member
  }

  /** Asks all connected members, with one request to each. A block gets the first member that says that it has it. */
  async #findAll(questions: readonly Question<Holder>[]): Promise<void> {
    const request = encodeCids(questions.map(({ cid }) => cid))
    let silent = this.#components.members().length
    const asking = this.#usable().map(async (member) => {
      const answer = await this.#components.rpc.call(member.id, 'has', request, { timeoutMs: SILENCE_MS })
      member.heardAtMs = performance.now()
      silent--
      for (const [i, { resolve }] of questions.entries()) if (answer[i] === 1) resolve(member)
    })
    await Promise.allSettled(asking)
    // Only the blocks that no member has are still unresolved. Resolving the others again has no effect.
    for (const { resolve } of questions) resolve(silent === 0 ? 'nowhere' : undefined)
  }

  /** Asks the members that are not connected. */
  async #findRelayed(cid: CID): Promise<Holder> {
    if (this.#components.unreached().length === 0) return 'nowhere'
    const found = await this.#findUnreached(cid)
    if (typeof found !== 'object') return found
    const member = this.#member(found.node)
    if (this.#components.unreached().includes(member.id)) member.server = found.server
    return member
  }

  /** Resolves to true when the block has arrived, and to false when the member does not have it, hangs, or was asked for it already. */
  #get(member: Member, cid: CID, signal: AbortSignal): Promise<boolean> {
    const key = blockKey(cid)
    if (member.queue.has(key) || member.owed.has(key)) return Promise.resolve(false)
    return new Promise((resolve) => {
      const onAbort = () => want.settle(false)
      const want: Want = {
        cid,
        sinceMs: performance.now(),
        settle: (isHere) => {
          signal.removeEventListener('abort', onAbort)
          member.queue.delete(key)
          member.asked.delete(key)
          resolve(isHere)
        }
      }
      signal.addEventListener('abort', onAbort)
      member.queue.set(key, want)
      this.#flush(member)
      this.#watch(member)
    })
  }

  /** Requests all waiting blocks at the end of this event-loop turn, unless the maximum number of calls is running. */
  #flush(member: Member): void {
    if (member.flushScheduled || member.calls >= CONCURRENT_CALLS) return
    member.flushScheduled = true
    setImmediate(() => {
      member.flushScheduled = false
      if (member.queue.size === 0) return
      const wants = [...member.queue].slice(0, MAX_CIDS)
      for (const [key, want] of wants) {
        member.queue.delete(key)
        member.asked.set(key, want)
        member.owed.add(key)
      }
      member.calls++
      const missing = new Map(wants)
      void this.#call(member, missing).finally(() => {
        member.calls--
        // The response is complete, so the missing blocks will not arrive.
        for (const [key, want] of wants) if (member.asked.get(key) === want) want.settle(false)
        for (const key of missing.keys()) member.owed.delete(key)
        this.#flush(member)
      })
      this.#flush(member)
    })
  }

  /** Removes each block from `wants` when it is answered. Never rejects. */
  async #call(member: Member, wants: Map<string, Want>): Promise<void> {
    const { rpc, onBlock, room, logger } = this.#components
    const cids = [...wants.values()].map(({ cid }) => cid)
    const options = { timeoutMs: CALL_TIMEOUT_MS }
    const messages =
      member.server === undefined
        ? rpc.stream(member.id, 'get', encodeCids(cids), options)
        : rpc.stream(member.server, 'pass', encodeRelayed([member.id], cids), options)
    try {
      for await (const message of messages) {
        member.heardAtMs = performance.now()
        for (const { cid, bytes } of decodeRecords(message)) {
          const key = blockKey(cid)
          const want = wants.get(key)
          if (want === undefined) {
            if (bytes !== undefined) this.#ahead.add(cid, bytes)
            continue
          }
          wants.delete(key)
          member.owed.delete(key)
          if (bytes === undefined) {
            want.settle(false)
            continue
          }
          if (!matchesCid(cid, bytes)) {
            member.distrustedUntilMs = performance.now() + LIAR_PAUSE_MS
            this.#giveUp(member)
            logger.warn({ peer: member.id, cid: cid.toString() }, 'an IPFS node of the cluster sent wrong bytes')
            return
          }
          member.pausedUntilMs = 0
          member.pauseMs = FIRST_PAUSE_MS
          this.#latest = member.id
          this.#missesInRow = 0
          onBlock(cid, bytes)
          want.settle(true)
        }
        member.blockedCalls++
        await room()
        member.blockedCalls--
        member.heardAtMs = performance.now()
      }
    } catch (error) {
      logger.debug({ peer: member.id, error: (error as Error).message }, 'an IPFS node of the cluster sends no blocks')
      // The next search may find another server.
      member.server = undefined
      this.#hangs(member)
    }
  }

  /** Checks regularly, while blocks are expected, whether the member has been silent for too long. */
  #watch(member: Member): void {
    member.watch ??= setTimeout(() => {
      member.watch = undefined
      const wants = [...member.queue.values(), ...member.asked.values()]
      if (wants.length === 0) return
      const sinceMs = Math.max(member.heardAtMs, Math.min(...wants.map((want) => want.sinceMs)))
      const silenceMs = member.server === undefined ? SILENCE_MS : RELAYED_SILENCE_MS
      if (member.blockedCalls === 0 && performance.now() - sinceMs >= silenceMs) this.#hangs(member)
      else this.#watch(member)
    }, SILENCE_MS / 2)
  }

  #hangs(member: Member): void {
    member.pausedUntilMs = performance.now() + member.pauseMs
    member.pauseMs = Math.min(2 * member.pauseMs, LONGEST_PAUSE_MS)
    this.#giveUp(member)
  }

  /** Ends all requests to this member, so that their blocks are requested elsewhere. */
  #giveUp({ queue, asked }: Member): void {
    for (const { settle } of [...queue.values(), ...asked.values()]) settle(false)
  }
}

const isUsable = ({ pausedUntilMs, distrustedUntilMs }: Member): boolean =>
  Math.max(pausedUntilMs, distrustedUntilMs) <= performance.now()

const isRelayed = (member: Member): boolean => member.server !== undefined && isUsable(member)

/** Blocks that were received but not requested yet. They are verified when they are used. New ones replace the oldest. */
class AheadBlocks {
  readonly #blocks = new Map<string, Uint8Array>()
  #bytes = 0

  add(cid: CID, bytes: Uint8Array): void {
    if (bytes.length > AHEAD_BYTES / 4) return
    this.#remove(blockKey(cid))
    // Copied, because the bytes are part of a larger message that would stay in memory.
    this.#blocks.set(blockKey(cid), new Uint8Array(bytes))
    this.#bytes += bytes.length + 200
    for (const key of this.#blocks.keys()) {
      if (this.#bytes <= AHEAD_BYTES) break
      this.#remove(key)
    }
  }

  take(cid: CID): Uint8Array | undefined {
    if (this.#blocks.size === 0) return undefined
    const key = blockKey(cid)
    const bytes = this.#blocks.get(key)
    this.#remove(key)
    return bytes !== undefined && matchesCid(cid, bytes) ? bytes : undefined
  }

  #remove(key: string): void {
    const bytes = this.#blocks.get(key)
    if (bytes === undefined) return
    this.#blocks.delete(key)
    this.#bytes -= bytes.length + 200
  }
}
