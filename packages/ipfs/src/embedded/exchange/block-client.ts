/**
 * Requests blocks from the sources (the trusted and the remote nodes), over the block protocol. Each pair of nodes shares one long-lived
 * stream, and one message requests or returns many blocks. `exchange.ts` calls this first and then asks all other peers by bitswap.
 * `block-server.ts` answers the requests. Trusted nodes that are not connected are asked through a relay (`block-relay.ts`).
 *
 * The blocks of a DAG are requested from all sources that have it (`likely-sources.ts`).
 *
 * Why not bitswap: it opens and negotiates new streams for each block, and every node that has a block sends it.
 *
 * This never delays bitswap for long. A source without the block says so at once. A source that does not respond within half a second is
 * skipped for a while. All blocks are verified here. A source that sends wrong bytes is not asked again for ten minutes.
 */

import type { Logger } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { markShared } from '../../dag/block-buffers.ts'
import { blockKey } from '../../dag/cids.ts'
import { inBatches, type Question } from '../batches.ts'
import type { DirectLinks } from '../direct/direct-links.ts'
import { AheadBlocks } from './ahead-blocks.ts'
import { BULK_BYTES, decodeRecords, encodeCids, encodeRelayed, isAlone, MAX_CIDS } from './block-frames.ts'
import { type Found, findThroughRelays } from './block-relay.ts'
import { LikelySources } from './likely-sources.ts'
import { verifyBlock } from './verify-block.ts'

/** The maximum number of concurrent requests to one source. Further blocks wait and go into the next request. */
const CONCURRENT_CALLS = 6
/** The expected size of the answer to one request. A larger one would wait for credit, which takes a round trip. */
export const CALL_BYTES = 1536 * 1024
/** The bytes that keep a link with a round trip of 80 ms busy at 100 MB/s. */
const FLIGHT_BYTES = CONCURRENT_CALLS * CALL_BYTES
/** The size of a block, until some have arrived. Each one then changes the estimate by a part of the difference. */
const USUAL_BLOCK_BYTES = 256 * 1024
const ESTIMATE_WEIGHT = 1 / 16
/** A source hangs if it is silent for this time while blocks are expected from it. */
const SILENCE_MS = 500
/** The same for a source that is asked through a relay. */
const RELAYED_SILENCE_MS = 3000
/** How long a source that hangs is skipped: the first time, and at most. */
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
/** The first pause of a source that fails and has never answered. A member refuses a new node until it has heard of it, which takes a moment. */
const NEW_SOURCE_PAUSE_MS = 100
const LIAR_PAUSE_MS = 600_000
/** A request fails after this time without a message. On a slow link, it waits for the messages of all other requests. */
const CALL_TIMEOUT_MS = 60_000
/** If sources had none of the last `MISSES` blocks, and others can be asked, sources are asked only for one block in `MISSES`. */
const MISSES = 16

interface Want {
  readonly cid: CID
  readonly sinceMs: number
  /** Called with true when the block has arrived. */
  readonly settle: (isHere: boolean) => void
}

interface Source {
  readonly id: string
  /** Blocks that were not requested yet. */
  readonly queue: Map<string, Want>
  /** Blocks that were requested but not received yet. */
  readonly asked: Map<string, Want>
  /** The keys of all blocks that running calls may still bring. They are not requested twice, because a slow link would get slower. */
  readonly inFlight: Set<string>
  /** The relay through which it is asked, while it is not connected. */
  relay: string | undefined
  calls: number
  /** Calls that are paused because this node cannot store blocks fast enough. */
  blockedCalls: number
  heardAtMs: number
  pausedUntilMs: number
  pauseMs: number
  /** Set after the source sent wrong bytes. */
  distrustedUntilMs: number
  flushScheduled: boolean
  watch: NodeJS.Timeout | undefined
}

/** A source that has a block. `nowhere`: all have answered that they lack it. */
type Located = Source | 'nowhere' | undefined

export interface BlockClientComponents {
  readonly rpc: RpcEndpoint
  readonly direct: Pick<DirectLinks, 'get' | 'prepare'>
  /** The connected sources. */
  readonly sources: () => readonly string[]
  /** Those of them that are relays. */
  readonly relays: () => readonly string[]
  /** False for the sources in other datacenters. */
  readonly isTrusted: (node: string) => boolean
  /** The trusted nodes that are not connected. */
  readonly unreached: () => readonly string[]
  /** All connected nodes that bitswap may ask. */
  readonly peers: () => readonly string[]
  /** Called for each requested block. The bytes are verified. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
  /** Resolves when the node can accept more blocks without using much memory. */
  readonly room: () => Promise<void>
  readonly logger: Logger
}

export class BlockClient {
  readonly #components: BlockClientComponents
  readonly #sources = new Map<string, Source>()
  readonly #ahead = new AheadBlocks()
  readonly #findConnected = inBatches<CID, Located>(MAX_CIDS, (questions) => this.#findAll(questions))
  readonly #findUnreached: (cid: CID) => Promise<Found>
  readonly #likely = new LikelySources<Source>()
  #blockBytes = USUAL_BLOCK_BYTES
  #missesInRow = 0

  constructor(components: BlockClientComponents) {
    this.#components = components
    this.#findUnreached = findThroughRelays({
      rpc: components.rpc,
      relays: () => components.relays().filter((id) => isUsable(this.#source(id))),
      unreached: () => components.unreached().filter((id) => isUsable(this.#source(id)))
    })
  }

  /** Must be called when a source has connected. Its earlier failures say nothing about the new connection. */
  onConnected(id: string): void {
    Object.assign(this.#source(id), { relay: undefined, pausedUntilMs: 0, pauseMs: FIRST_PAUSE_MS })
  }

  stop(): void {
    for (const source of this.#sources.values()) {
      clearTimeout(source.watch)
      this.#giveUp(source)
    }
  }

  /**
   * Requests a block from the sources. Resolves after `onBlock` was called with the block, or when other nodes must be asked: because no
   * source has the block, or because none answers in time. In the second case the block may still arrive later. Never rejects.
   *
   * @param signal - aborts when the block is no longer wanted
   */
  async ask(cid: CID, signal: AbortSignal): Promise<void> {
    const ahead = this.#ahead.take(cid)
    if (ahead !== undefined) {
      this.#components.onBlock(cid, ahead)
      return
    }
    const sources = this.#usable()
    if (sources.length === 0) return
    if (this.#missesInRow >= MISSES && this.hasOthers() && this.#missesInRow++ % MISSES !== 0) return
    const likely = this.#likely.choose((source) => sources.includes(source) || isRelayed(source))
    if (likely !== undefined) {
      if (this.#likely.beginLocating(likely)) this.#locateMore(cid, likely, sources)
      if (await this.#get(likely, cid, signal)) return
    }
    // Another likely source is asked first, because locating the block might find the slow source again.
    const next = this.#likely.choose((source) => source !== likely && sources.includes(source) && isUsable(source))
    if (next !== undefined && !signal.aborted && (await this.#get(next, cid, signal))) return
    const others = sources.filter((source) => source !== likely && source !== next)
    const located = signal.aborted || others.length < 2 ? others[0] : await this.#findConnected(cid)
    if (typeof located === 'object' && !signal.aborted && (await this.#get(located, cid, signal))) return
    const distant = signal.aborted ? undefined : await this.#findRelayed(cid)
    if (typeof distant === 'object' && !signal.aborted && (await this.#get(distant, cid, signal))) return
    if (!signal.aborted) this.#missesInRow++
  }

  /** How many blocks should be wanted at a time, to keep a long link busy. 0 if the sources lacked the last block, because bitswap has no flow control. */
  get usefulWants(): number {
    return this.#missesInRow > 0 ? 0 : Math.ceil(FLIGHT_BYTES / this.#blockBytes)
  }

  /** Whether a node is a source that answers requests. A new one may know this node before this node knows it, or the reverse. */
  async answers(id: string): Promise<boolean> {
    const { sources, rpc } = this.#components
    if (!sources().includes(id)) return false
    return rpc.call(id, 'has', encodeCids([]), { timeoutMs: SILENCE_MS }).then(
      () => true,
      () => false
    )
  }

  /** Whether a source says that it has the block. */
  async isNear(cid: CID): Promise<boolean> {
    return typeof (await this.#findConnected(cid)) === 'object' || typeof (await this.#findRelayed(cid)) === 'object'
  }

  /** Whether every source says that it lacks the block. */
  async isNowhere(cid: CID): Promise<boolean> {
    const { sources, unreached } = this.#components
    const nodes = (): string => `${sources()} ${unreached()}`
    const before = nodes()
    if (!unreached().every((id) => isUsable(this.#source(id)))) return false
    if ((await this.#findConnected(cid)) !== 'nowhere' || (await this.#findRelayed(cid)) !== 'nowhere') return false
    // A node that has connected between the two questions was not asked.
    return nodes() === before
  }

  /**
   * Whether nodes are connected that have never answered a request. A source may also be Kubo, which does not know the protocol.
   */
  hasOthers(): boolean {
    return this.#components.peers().some((node) => !this.hasAnswered(node))
  }

  /** Whether a node has ever answered a request for a block. */
  hasAnswered(node: string): boolean {
    return (this.#sources.get(node)?.heardAtMs ?? 0) > 0
  }

  #usable(): Source[] {
    return this.#components
      .sources()
      .map((id) => this.#source(id))
      .filter(isUsable)
  }

  #source(id: string): Source {
    let source = this.#sources.get(id)
    if (source === undefined) {
      source = {
        id,
        queue: new Map(),
        asked: new Map(),
        inFlight: new Set(),
        relay: undefined,
        calls: 0,
        blockedCalls: 0,
        heardAtMs: 0,
        pausedUntilMs: 0,
        pauseMs: FIRST_PAUSE_MS,
        distrustedUntilMs: 0,
        flushScheduled: false,
        watch: undefined
      }
      this.#sources.set(id, source)
    }
    return source
  }

  /** Adds the sources that have this block too. Another datacenter is not asked for what the own one has. */
  #locateMore(cid: CID, known: Source, sources: readonly Source[]): void {
    const { rpc, isTrusted } = this.#components
    const others = sources.filter((source) => source !== known && isTrusted(source.id) === isTrusted(known.id))
    for (const source of others) {
      rpc.call(source.id, 'has', encodeCids([cid]), { timeoutMs: SILENCE_MS }).then(
        ([has]) => has === 1 && this.#likely.add(source),
        () => undefined
      )
    }
  }

  /** Asks all connected sources, with one request to each. A block gets the first source that says that it has it. */
  async #findAll(questions: readonly Question<CID, Located>[]): Promise<void> {
    const request = encodeCids(questions.map(({ cid }) => cid))
    let silent = this.#components.sources().length
    const asking = this.#usable().map(async (source) => {
      const answer = await this.#components.rpc.call(source.id, 'has', request, { timeoutMs: SILENCE_MS })
      source.heardAtMs = performance.now()
      silent--
      for (const [i, { resolve }] of questions.entries()) if (answer[i] === 1) resolve(source)
    })
    await Promise.allSettled(asking)
    // Only the blocks that no source has are still unresolved. Resolving the others again has no effect.
    for (const { resolve } of questions) resolve(silent === 0 ? 'nowhere' : undefined)
  }

  /** Asks the trusted nodes that are not connected. */
  async #findRelayed(cid: CID): Promise<Located> {
    if (this.#components.unreached().length === 0) return 'nowhere'
    const found = await this.#findUnreached(cid)
    if (typeof found !== 'object') return found
    const source = this.#source(found.node)
    if (this.#components.unreached().includes(source.id)) source.relay = found.relay
    return source
  }

  /** Resolves to true when the block has arrived, and to false when the source does not have it, hangs, or was asked for it already. */
  #get(source: Source, cid: CID, signal: AbortSignal): Promise<boolean> {
    const key = blockKey(cid)
    if (source.queue.has(key) || source.inFlight.has(key)) return Promise.resolve(false)
    return new Promise((resolve) => {
      const onAbort = () => want.settle(false)
      const want: Want = {
        cid,
        sinceMs: performance.now(),
        settle: (isHere) => {
          signal.removeEventListener('abort', onAbort)
          source.queue.delete(key)
          source.asked.delete(key)
          resolve(isHere)
        }
      }
      signal.addEventListener('abort', onAbort)
      source.queue.set(key, want)
      this.#flush(source)
      this.#watch(source)
    })
  }

  /** Requests all waiting blocks at the end of this event-loop turn, unless the maximum number of calls is running. */
  #flush(source: Source): void {
    if (source.flushScheduled || source.calls >= CONCURRENT_CALLS) return
    source.flushScheduled = true
    setImmediate(() => {
      source.flushScheduled = false
      if (source.queue.size === 0) return
      const wants = [...source.queue].slice(0, Math.min(MAX_CIDS, Math.ceil(CALL_BYTES / this.#blockBytes)))
      for (const [key, want] of wants) {
        source.queue.delete(key)
        source.asked.set(key, want)
        source.inFlight.add(key)
      }
      source.calls++
      const missing = new Map(wants)
      void this.#call(source, missing).finally(() => {
        source.calls--
        // The response is complete, so the missing blocks will not arrive.
        for (const [key, want] of wants) if (source.asked.get(key) === want) want.settle(false)
        for (const key of missing.keys()) source.inFlight.delete(key)
        this.#flush(source)
      })
      this.#flush(source)
    })
  }

  /** Removes each block from `wants` when it is answered. Never rejects. */
  async #call(source: Source, wants: Map<string, Want>): Promise<void> {
    const { rpc, direct, onBlock, room, logger } = this.#components
    const cids = [...wants.values()].map(({ cid }) => cid)
    const options = { timeoutMs: CALL_TIMEOUT_MS }
    const messages =
      source.relay === undefined
        ? (direct.get(source.id, encodeCids(cids)) ?? rpc.stream(source.id, 'get', encodeCids(cids), options))
        : rpc.stream(source.relay, 'pass', encodeRelayed([source.id], cids), options)
    try {
      for await (const message of messages) {
        source.heardAtMs = performance.now()
        if (source.relay === undefined && message.length >= BULK_BYTES) direct.prepare(source.id)
        for (const { cid, bytes } of decodeRecords(message)) {
          if (!isAlone({ cid, bytes }, message)) markShared(message)
          const key = blockKey(cid)
          const want = wants.get(key)
          if (want === undefined) {
            if (bytes !== undefined) this.#ahead.add(cid, bytes)
            continue
          }
          const isIntact = bytes !== undefined && verifyBlock(cid, bytes)
          // Only a promise is awaited. After any wait, the walk would request the children of this block, which may follow in this message.
          const isWrong = !(typeof isIntact === 'boolean' ? isIntact : await isIntact)
          wants.delete(key)
          source.inFlight.delete(key)
          if (bytes === undefined) {
            this.#likely.onLacking(source)
            want.settle(false)
            continue
          }
          if (isWrong) {
            source.distrustedUntilMs = performance.now() + LIAR_PAUSE_MS
            this.#giveUp(source)
            logger.warn({ peer: source.id, cid: cid.toString() }, 'a known IPFS node sent wrong bytes')
            return
          }
          source.pausedUntilMs = 0
          source.pauseMs = FIRST_PAUSE_MS
          // A block that comes too late says nothing about the next ones.
          if (source.asked.has(key)) this.#likely.onSent(source)
          this.#blockBytes += (Math.max(1, bytes.length) - this.#blockBytes) * ESTIMATE_WEIGHT
          this.#missesInRow = 0
          // First, because `onBlock` aborts the signal of the want, and `ask` would then look for other sources.
          want.settle(true)
          onBlock(cid, bytes)
        }
        source.blockedCalls++
        await room()
        source.blockedCalls--
        source.heardAtMs = performance.now()
      }
    } catch (error) {
      logger.debug({ peer: source.id, error: (error as Error).message }, 'a known IPFS node sends no blocks')
      // Locating the next block may find another relay.
      source.relay = undefined
      if (source.heardAtMs === 0 && source.pausedUntilMs === 0) source.pauseMs = NEW_SOURCE_PAUSE_MS
      this.#hangs(source)
    }
  }

  /** Checks regularly, while blocks are expected, whether the source has been silent for too long, or keeps a faster source waiting. */
  #watch(source: Source): void {
    source.watch ??= setTimeout(() => {
      source.watch = undefined
      const wants = [...source.queue.values(), ...source.asked.values()]
      if (wants.length === 0) return
      const oldestMs = Math.min(...wants.map((want) => want.sinceMs))
      const sinceMs = Math.max(source.heardAtMs, oldestMs)
      const silenceMs = source.relay === undefined ? SILENCE_MS : RELAYED_SILENCE_MS
      if (source.blockedCalls === 0 && performance.now() - sinceMs >= silenceMs) this.#hangs(source)
      else if (performance.now() - oldestMs < SILENCE_MS || !this.#relieve(source)) this.#watch(source)
    }, SILENCE_MS / 2)
  }

  /** Moves the blocks of a slow source to an idle one. Returns false if there is none. */
  #relieve(source: Source): boolean {
    const connected = this.#usable()
    if (source.blockedCalls > 0 || !this.#likely.hasIdleBeside(source, (other) => connected.includes(other)))
      return false
    this.#likely.onSlow(source)
    this.#giveUp(source)
    return true
  }

  #hangs(source: Source): void {
    source.pausedUntilMs = performance.now() + source.pauseMs
    source.pauseMs = Math.min(2 * source.pauseMs, LONGEST_PAUSE_MS)
    this.#giveUp(source)
  }

  /** Ends all requests to this source, so that their blocks are requested elsewhere. */
  #giveUp({ queue, asked }: Source): void {
    for (const { settle } of [...queue.values(), ...asked.values()]) settle(false)
  }
}

const isUsable = ({ pausedUntilMs, distrustedUntilMs }: Source): boolean =>
  Math.max(pausedUntilMs, distrustedUntilMs) <= performance.now()

const isRelayed = (source: Source): boolean => source.relay !== undefined && isUsable(source)
