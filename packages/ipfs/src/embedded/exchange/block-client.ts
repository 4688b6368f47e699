/**
 * Requests blocks from the sources over Quorate's own block protocol. There are two kinds of sources: trusted nodes,
 * which belong to this cluster, and remote nodes, which belong to other datacenters. A trusted node that is not
 * connected is asked through a relay (`block-relay.ts`). `block-server.ts` answers the requests.
 *
 * Each pair of nodes shares one long-lived stream, and one message requests or returns many blocks. The requests for
 * the blocks of a DAG are spread over all sources that have the DAG (`likely-sources.ts`).
 *
 * Bitswap, the standard protocol of IPFS, is not used for the sources. It opens and negotiates new streams for each
 * block, and every node that has a wanted block sends its own copy.
 *
 * `exchange.ts` tries this client first, and then asks other nodes by bitswap. The first step never takes long: a
 * source that lacks the block says so at once, and a source that is silent for half a second is skipped for a while.
 *
 * All received blocks are verified here. A source that sends wrong bytes is not asked again for ten minutes.
 */

import type { Logger } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { markShared } from '../../dag/block-buffers.ts'
import { blockKey } from '../../dag/cids.ts'
import { inBatches, type Question } from '../store/questions.ts'
import { AheadBlocks } from './ahead-blocks.ts'
import { BULK_BYTES, decodeRecords, encodeCids, encodeRelayed, isAlone, MAX_CIDS } from './block-frames.ts'
import { type FindComponents, type Found, findThroughRelays } from './block-relay.ts'
import type { DirectLinks } from './direct/direct-links.ts'
import { LikelySources } from './likely-sources.ts'
import { verifyBlock } from './verify-block.ts'

/** The maximum number of concurrent requests to one source. Further blocks wait and go into the next request. */
const CONCURRENT_CALLS = 6
/**
 * A request asks for only as many blocks as are expected to total this size. With a larger response, the sender would
 * have to stop partway and wait a round trip until flow control allows more data.
 */
export const CALL_BYTES = 1536 * 1024
/** The number of bytes to keep in flight. This is enough for 100 MB/s on a link with a round-trip time of 80 ms. */
const FLIGHT_BYTES = CONCURRENT_CALLS * CALL_BYTES
const FLIGHT_MS = 1000
const FIRST_IN_FLIGHT = 12
const LEAST_IN_FLIGHT = 4
/** An idle source takes over the blocks of another only if it is this many times as fast. */
const RELIEF_FACTOR = 3
/**
 * The initial estimate of the block size. Each block that arrives moves the estimate towards its own size by
 * `ESTIMATE_WEIGHT` of the difference.
 */
const USUAL_BLOCK_BYTES = 256 * 1024
const ESTIMATE_WEIGHT = 1 / 16
/** A source is considered unresponsive if it sends nothing for this long while blocks are expected from it. */
const SILENCE_MS = 500
/**
 * A source may be silent for twice its recent gaps between messages. Each message lowers that figure by this factor.
 */
const GAP_DECAY = 0.9
const LONGEST_GAP_MS = 5000
/**
 * A source that is asked through a relay is considered unresponsive after this much silence, instead of after
 * `SILENCE_MS`.
 */
const RELAYED_SILENCE_MS = 3000
/**
 * How long an unresponsive source is skipped. The pause starts at `FIRST_PAUSE_MS`, and doubles with each further
 * failure up to `LONGEST_PAUSE_MS`.
 */
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
/**
 * How long a source is skipped after its first failed request, if it has never answered before. Such a source has
 * probably refused the request because it has not yet learned that this node belongs to the cluster. It learns that
 * within moments, so the pause is short.
 */
const NEW_SOURCE_PAUSE_MS = 100
const LIAR_PAUSE_MS = 600_000
/**
 * A request fails if no message of its response arrives for this long. The timeout is long because, on a slow link,
 * those messages queue behind the responses to all other requests.
 */
const CALL_TIMEOUT_MS = 60_000
/**
 * If the sources lacked this many blocks in a row, they probably lack the next blocks too. If other nodes can be asked
 * by bitswap, only every 16th block then waits for the sources first, until a source delivers a block again.
 */
const MISSES = 16

interface Want {
  readonly cid: CID
  readonly sinceMs: number
  readonly caller: object
  /** Each caller has one block in a round, so that a small pin does not wait behind all blocks of a large one. */
  readonly round: number
  /** Ends the wait for this block. The argument is true if the block has arrived. */
  readonly settle: (isHere: boolean) => void
}

interface Source {
  readonly id: string
  /** Blocks that are waiting to be requested from this source. */
  readonly queue: Map<string, Want>
  /** The round of the block that was requested last. */
  round: number
  /** The round of the newest block of each caller. */
  readonly lastRounds: WeakMap<object, number>
  /** Blocks that were requested but not received yet. */
  readonly asked: Map<string, Want>
  /**
   * The keys of the blocks that running requests to this source may still deliver, even if this node has stopped
   * waiting for them. They are not requested from this source again, because duplicates would make a slow link even
   * slower.
   */
  readonly inFlight: Set<string>
  /** The relay through which this source is asked while it is not connected directly. */
  relay: string | undefined
  calls: number
  /**
   * The most blocks in `inFlight`. It follows what the source delivers in `FLIGHT_MS`. Blocks that are not requested
   * yet can move to another source without being sent twice.
   */
  maxInFlight: number
  /** The number of calls that are paused because the local node cannot store blocks fast enough. */
  blockedCalls: number
  heardAtMs: number
  /** The longest recent wait for a message. On a slow link, one block can take seconds. */
  gapMs: number
  pausedUntilMs: number
  pauseMs: number
  /** The time until which this source is not asked because it sent wrong bytes. */
  distrustedUntilMs: number
  flushScheduled: boolean
  isOvertaking: boolean
  watch: NodeJS.Timeout | undefined
}

/**
 * The result of locating a block: a source that has it, `nowhere` if all sources have answered that they lack it, or
 * undefined if some did not answer.
 */
type Located = Source | 'nowhere' | undefined

export interface BlockClientComponents extends FindComponents {
  readonly direct: Pick<DirectLinks, 'get' | 'prepare'>
  /** Returns the connected sources. */
  readonly sources: () => readonly string[]
  /** Whether a source belongs to this cluster. False for the sources in other datacenters. */
  readonly isTrusted: (node: string) => boolean
  /** Returns all connected nodes that may be asked by bitswap. */
  readonly peers: () => readonly string[]
  /** Called for each requested block that arrives. The bytes are verified against the CID. */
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

  /**
   * Must be called when a source has connected. If the source was being skipped after failed requests, it is used again
   * at once, because those failures say nothing about the new connection.
   */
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
   * Requests a block from the sources. Resolves after `onBlock` was called with the block, or as soon as other nodes
   * should be asked instead. That is the case if no source has the block, or if no source answers in time. After such a
   * timeout, the block may still arrive later. Never rejects.
   *
   * @param signal - aborts when the block is no longer wanted
   * @param maySkip - whether the caller will ask again. Sources are not asked by bitswap, so a retry must reach them
   * @param caller - the same object for all blocks of one pin or read. Callers take turns at a busy source
   */
  async ask(cid: CID, signal: AbortSignal, maySkip = false, caller: object = signal): Promise<void> {
    const ahead = this.#ahead.take(cid)
    if (ahead !== undefined) {
      this.#components.onBlock(cid, ahead)
      return
    }
    const sources = this.#usable()
    if (sources.length === 0) return
    if (maySkip && this.#missesInRow >= MISSES && this.hasOthers() && this.#missesInRow++ % MISSES !== 0) return
    const get = (source: Source): Promise<boolean> => this.#get(source, cid, signal, caller)
    const likely = this.#likely.choose((source) => sources.includes(source) || isRelayed(source))
    if (likely !== undefined) {
      if (this.#likely.beginLocating(likely)) this.#locateMore(cid, likely, sources)
      if (await get(likely)) return
    }
    // The first source lacked the block or was too slow. Try another source that had the previous blocks, before asking
    // all sources which of them has this block. That query could select the slow source again.
    const next = this.#likely.choose((source) => source !== likely && sources.includes(source) && isUsable(source))
    if (next !== undefined && !signal.aborted && (await get(next))) return
    const others = sources.filter((source) => source !== likely && source !== next)
    const located = signal.aborted || others.length < 2 ? others[0] : await this.#findConnected(cid)
    if (typeof located === 'object' && !signal.aborted && (await get(located))) return
    const distant = signal.aborted ? undefined : await this.#findRelayed(cid)
    if (typeof distant === 'object' && !signal.aborted && (await get(distant))) return
    if (!signal.aborted) this.#missesInRow++
  }

  /**
   * How many blocks should be requested at a time to keep a high-latency link busy. The value is 0 if the sources
   * lacked the last block. The next blocks will then probably be fetched by bitswap, which has no flow control and so
   * should not get that many requests at once.
   */
  get usefulWants(): number {
    return this.#missesInRow > 0 ? 0 : Math.ceil(FLIGHT_BYTES / this.#blockBytes)
  }

  /**
   * Tests with an empty request whether a node is a source that answers the block protocol. A new source may still
   * refuse requests, because this node can learn of the source before the source learns of this node.
   */
  async answers(id: string): Promise<boolean> {
    const { sources, rpc } = this.#components
    if (!sources().includes(id)) return false
    return rpc.call(id, 'has', encodeCids([]), { timeoutMs: SILENCE_MS }).then(
      () => true,
      () => false
    )
  }

  /** Whether at least one source reports that it has the block. */
  async isNear(cid: CID): Promise<boolean> {
    return typeof (await this.#findConnected(cid)) === 'object' || typeof (await this.#findRelayed(cid)) === 'object'
  }

  /** Whether every source reports that it lacks the block. */
  async isNowhere(cid: CID): Promise<boolean> {
    const { sources, unreached } = this.#components
    const nodes = (): string => `${sources()} ${unreached()}`
    const before = nodes()
    if (!unreached().every((id) => isUsable(this.#source(id)))) return false
    if ((await this.#findConnected(cid)) !== 'nowhere' || (await this.#findRelayed(cid)) !== 'nowhere') return false
    // The result is valid only if the set of connected nodes is unchanged. A node that connected between the direct
    // query and the relayed query was asked by neither.
    return nodes() === before
  }

  /**
   * Whether there is a connected node that has never answered a request of Quorate's block protocol. Such a node may
   * offer its blocks only by bitswap. An example is a source that runs Kubo.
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
        round: 0,
        lastRounds: new WeakMap(),
        asked: new Map(),
        inFlight: new Set(),
        relay: undefined,
        calls: 0,
        maxInFlight: FIRST_IN_FLIGHT,
        blockedCalls: 0,
        heardAtMs: 0,
        gapMs: 0,
        pausedUntilMs: 0,
        pauseMs: FIRST_PAUSE_MS,
        distrustedUntilMs: 0,
        flushScheduled: false,
        isOvertaking: false,
        watch: undefined
      }
      this.#sources.set(id, source)
    }
    return source
  }

  /**
   * Asks more sources whether they have this block, so that a fetch can be spread over several sources. Each source
   * that has the block is added to `#likely`, the sources that are asked first for the next blocks.
   *
   * `known` is the source that is already in use. If it belongs to this cluster, only sources of this cluster are
   * asked, so that content that is available here is not fetched from another datacenter. Otherwise only sources in
   * other datacenters are asked.
   */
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

  /**
   * Locates a batch of blocks by sending one request to each connected source. Each block is assigned to the first
   * source that reports having it.
   */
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
    // Report the blocks that no source has. The promises of the blocks that were found are already resolved, so this
    // call does not change them.
    for (const { resolve } of questions) resolve(silent === 0 ? 'nowhere' : undefined)
  }

  /** Locates a block among the trusted nodes that are not connected, by asking them through relays. */
  async #findRelayed(cid: CID): Promise<Located> {
    if (this.#components.unreached().length === 0) return 'nowhere'
    const found = await this.#findUnreached(cid)
    if (typeof found !== 'object') return found
    const source = this.#source(found.node)
    if (this.#components.unreached().includes(source.id)) source.relay = found.relay
    return source
  }

  /**
   * Requests a block from one source. Resolves to true when the block has arrived. Resolves to false if the source
   * lacks the block, is unresponsive, or has already been asked for it.
   */
  #get(source: Source, cid: CID, signal: AbortSignal, caller: object): Promise<boolean> {
    const key = blockKey(cid)
    if (source.queue.has(key) || source.inFlight.has(key)) return Promise.resolve(false)
    const round = Math.max(source.round, source.lastRounds.get(caller) ?? 0) + 1
    source.lastRounds.set(caller, round)
    return new Promise((resolve) => {
      const onAbort = () => want.settle(false)
      const want: Want = {
        cid,
        sinceMs: performance.now(),
        caller,
        round,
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

  /**
   * Sends a request for the queued blocks of a source at the end of this event-loop turn, unless the maximum number of
   * calls is already running.
   */
  #flush(source: Source): void {
    if (source.flushScheduled || source.calls >= CONCURRENT_CALLS) return
    source.flushScheduled = true
    setImmediate(() => {
      source.flushScheduled = false
      const room = source.maxInFlight - source.inFlight.size
      if (source.queue.size === 0 || room <= 0) return
      void this.#request(source, Math.min(room, MAX_CIDS, Math.ceil(CALL_BYTES / this.#blockBytes)))
      this.#flush(source)
    })
  }

  /**
   * Makes one small request beyond the limits, if a caller's turn is overdue. The limits count blocks, so after many
   * small blocks, a minute's worth of large ones can be in flight.
   */
  async #overtake(source: Source): Promise<void> {
    const next = [...source.queue.values()].filter(({ round }) => round <= source.round + 1)
    const busy = new Set(source.asked.values().map(({ caller }) => caller))
    const isOverdue = next.some(({ caller, sinceMs }) => !busy.has(caller) && performance.now() - sinceMs > FLIGHT_MS)
    if (!isOverdue || source.isOvertaking || source.blockedCalls > 0) return
    source.isOvertaking = true
    await this.#request(source, Math.min(next.length, LEAST_IN_FLIGHT))
    source.isOvertaking = false
  }

  /** Requests the next `count` blocks of the queue. Never rejects. */
  async #request(source: Source, count: number): Promise<void> {
    const wants = [...source.queue].sort((a, b) => a[1].round - b[1].round).slice(0, count)
    for (const [key, want] of wants) {
      source.queue.delete(key)
      source.round = want.round
      source.asked.set(key, want)
      source.inFlight.add(key)
    }
    source.calls++
    const missing = new Map(wants)
    await this.#call(source, missing)
    source.calls--
    // The response is complete, so the missing blocks will not arrive.
    for (const [key, want] of wants) if (source.asked.get(key) === want) want.settle(false)
    for (const key of missing.keys()) source.inFlight.delete(key)
    this.#flush(source)
  }

  /**
   * Makes one request to a source and processes the response. Each block is removed from `wants` when the source has
   * sent it or has reported that it lacks it. Never rejects.
   */
  async #call(source: Source, wants: Map<string, Want>): Promise<void> {
    const { rpc, direct, onBlock, room, logger } = this.#components
    const cids = [...wants.values()].map(({ cid }) => cid)
    const options = { timeoutMs: CALL_TIMEOUT_MS }
    const messages =
      source.relay === undefined
        ? (direct.get(source.id, encodeCids(cids)) ?? rpc.stream(source.id, 'get', encodeCids(cids), options))
        : rpc.stream(source.relay, 'pass', encodeRelayed([source.id], cids), options)
    const askedMs = performance.now()
    try {
      for await (const message of messages) {
        const gapMs = Math.min(performance.now() - Math.max(askedMs, source.heardAtMs), LONGEST_GAP_MS)
        source.gapMs = Math.max(gapMs, source.gapMs * GAP_DECAY)
        source.heardAtMs = performance.now()
        const allowedMs = FLIGHT_MS + 2 * rpc.roundTripMs(source.id)
        // Each block makes room for as many more as the source could have delivered in time.
        const growth = Math.min(MAX_CIDS, Math.floor(allowedMs / (source.heardAtMs - askedMs)))
        if (growth === 0)
          source.maxInFlight = Math.max(LEAST_IN_FLIGHT, Math.min(source.maxInFlight, source.inFlight.size - 1))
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
          // `verifyBlock` returns either a boolean or a promise, and a boolean must not be awaited. During an `await`,
          // the code that walks the DAG would run and request the children of the previous block. That request could be
          // wasted, because the source may have sent those children later in this same message.
          const isWrong = !(typeof isIntact === 'boolean' ? isIntact : await isIntact)
          wants.delete(key)
          source.inFlight.delete(key)
          source.maxInFlight += growth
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
          // A source that delivers a block is asked first for the next blocks. That does not apply if this node had
          // already stopped waiting for the block, because such a late block says nothing about where the next blocks
          // are.
          if (source.asked.has(key)) this.#likely.onSent(source)
          this.#blockBytes += (Math.max(1, bytes.length) - this.#blockBytes) * ESTIMATE_WEIGHT
          this.#missesInRow = 0
          // Report the success with `settle` before calling `onBlock`. `onBlock` aborts the signal that was passed to
          // `ask`, because the block is no longer wanted. If that came first, the abort would end the wait as a
          // failure, and `ask` would go on to other sources.
          want.settle(true)
          onBlock(cid, bytes)
        }
        if (source.queue.size > 0 && source.calls === 1) this.#flush(source)
        source.blockedCalls++
        await room()
        source.blockedCalls--
        source.heardAtMs = performance.now()
      }
    } catch (error) {
      logger.debug({ peer: source.id, error: (error as Error).message }, 'a known IPFS node sends no blocks')
      // The relay is forgotten, so that locating the next block can choose a different one.
      source.relay = undefined
      if (source.heardAtMs === 0 && source.pausedUntilMs === 0) source.pauseMs = NEW_SOURCE_PAUSE_MS
      this.#hangs(source)
    }
  }

  /**
   * Starts a periodic check that runs while blocks are expected from a source. It detects a source that has been silent
   * for too long, and a source that is slow while another source is idle.
   */
  #watch(source: Source): void {
    source.watch ??= setTimeout(() => {
      source.watch = undefined
      const wants = [...source.queue.values(), ...source.asked.values()]
      if (wants.length === 0) return
      const oldestMs = Math.min(...wants.map((want) => want.sinceMs))
      const sinceMs = Math.max(source.heardAtMs, oldestMs)
      const slowMs = 2 * Math.max(source.gapMs, this.#components.rpc.roundTripMs(source.id))
      const silenceMs = Math.max(slowMs, source.relay === undefined ? SILENCE_MS : RELAYED_SILENCE_MS)
      if (source.blockedCalls === 0 && performance.now() - sinceMs >= silenceMs) this.#hangs(source)
      else if (performance.now() - oldestMs < SILENCE_MS || !this.#relieve(source)) this.#watch(source)
      void this.#overtake(source)
    }, SILENCE_MS / 2)
  }

  /**
   * Gives up on the pending blocks of a slow source, so that an idle source is asked for them. Returns false, and
   * changes nothing, if no source is idle or if the delay is caused by the local node.
   */
  #relieve(source: Source): boolean {
    const connected = this.#usable()
    const gapMs = Math.max(source.gapMs, performance.now() - source.heardAtMs)
    // If this node's own link is the slow one, all sources are equally slow, and the blocks would only be sent twice.
    const isFaster = (other: Source): boolean => connected.includes(other) && RELIEF_FACTOR * other.gapMs < gapMs
    if (source.blockedCalls > 0 || !this.#likely.hasIdleBeside(source, isFaster)) return false
    this.#likely.onSlow(source)
    this.#giveUp(source)
    return true
  }

  #hangs(source: Source): void {
    source.pausedUntilMs = performance.now() + source.pauseMs
    source.pauseMs = Math.min(2 * source.pauseMs, LONGEST_PAUSE_MS)
    this.#giveUp(source)
  }

  /** Stops waiting for all blocks from this source, so that they are requested elsewhere. */
  #giveUp({ queue, asked }: Source): void {
    for (const { settle } of [...queue.values(), ...asked.values()]) settle(false)
  }
}

const isUsable = ({ pausedUntilMs, distrustedUntilMs }: Source): boolean =>
  Math.max(pausedUntilMs, distrustedUntilMs) <= performance.now()

const isRelayed = (source: Source): boolean => source.relay !== undefined && isUsable(source)
