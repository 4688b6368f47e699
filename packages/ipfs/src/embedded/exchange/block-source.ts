/**
 * Requests blocks from one source, for `block-client.ts`. It lets callers take turns, keeps about a second's worth of
 * blocks in flight, and notices when the source is silent.
 *
 * All received blocks are verified here. A source that sends wrong bytes is not asked again for ten minutes.
 */

import type { Logger } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { markShared } from '../../dag/block-buffers.ts'
import { blockKey } from '../../dag/cids.ts'
import type { AheadBlocks } from './ahead-blocks.ts'
import { BULK_BYTES, decodeRecords, encodeCids, encodeRelayed, isAlone, MAX_CIDS } from './block-frames.ts'
import type { DirectLinks } from './direct/direct-links.ts'
import type { LikelySources } from './likely-sources.ts'
import { verifyBlock } from './verify-block.ts'

/** The maximum number of concurrent requests to one source. Further blocks wait and go into the next request. */
const CONCURRENT_CALLS = 6
/**
 * A request asks for only as many blocks as are expected to total this size. With a larger response, the sender would
 * have to stop partway and wait a round trip until flow control allows more data.
 */
export const CALL_BYTES = 1536 * 1024
/** The number of bytes to keep in flight. This is enough for 100 MB/s on a link with a round-trip time of 80 ms. */
export const FLIGHT_BYTES = CONCURRENT_CALLS * CALL_BYTES
const FLIGHT_MS = 1000
const FIRST_IN_FLIGHT = 12
const LEAST_IN_FLIGHT = 4
/**
 * The initial estimate of the block size. Each block that arrives moves the estimate towards its own size by
 * `ESTIMATE_WEIGHT` of the difference.
 */
export const USUAL_BLOCK_BYTES = 256 * 1024
const ESTIMATE_WEIGHT = 1 / 16
/** A source is considered unresponsive if it sends nothing for this long while blocks are expected from it. */
export const SILENCE_MS = 500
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

interface Want {
  readonly cid: CID
  readonly sinceMs: number
  readonly caller: object
  /** Each caller has one block in a round, so that a small pin does not wait behind all blocks of a large one. */
  readonly round: number
  /** Ends the wait for this block. The argument is true if the block has arrived. */
  readonly settle: (isHere: boolean) => void
}

export interface SourceComponents {
  readonly rpc: RpcEndpoint
  readonly direct: Pick<DirectLinks, 'get' | 'prepare'>
  /** Called for each requested block that arrives. The bytes are verified against the CID. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
  /** Resolves when the node can accept more blocks without using much memory. */
  readonly room: () => Promise<void>
  readonly logger: Logger
}

/** What the sources of one client have in common. */
export interface SharedBySources {
  readonly components: SourceComponents
  readonly ahead: AheadBlocks
  readonly likely: LikelySources<BlockSource>
  /** Moves the pending blocks of a slow source to an idle one, and returns whether it could. */
  readonly relieve: (source: BlockSource) => boolean
  /** The expected size of a block. */
  blockBytes: number
  /** How many blocks in a row no source has had. */
  missesInRow: number
}

export class BlockSource {
  readonly id: string
  /** Blocks that are waiting to be requested from this source. */
  readonly queue: Map<string, Want> = new Map()
  /** The round of the block that was requested last. */
  #round = 0
  /** The round of the newest block of each caller. */
  readonly #lastRounds: WeakMap<object, number> = new WeakMap()
  /** Blocks that were requested but not received yet. */
  readonly #asked: Map<string, Want> = new Map()
  /**
   * The keys of the blocks that running requests to this source may still deliver, even if this node has stopped
   * waiting for them. They are not requested from this source again, because duplicates would make a slow link even
   * slower.
   */
  readonly inFlight: Set<string> = new Set()
  /** The relay through which this source is asked while it is not connected directly. */
  relay: string | undefined
  #calls = 0
  /**
   * The most blocks in `inFlight`. It follows what the source delivers in `FLIGHT_MS`. Blocks that are not requested
   * yet can move to another source without being sent twice.
   */
  #maxInFlight = FIRST_IN_FLIGHT
  /** The number of calls that are paused because the local node cannot store blocks fast enough. */
  blockedCalls = 0
  heardAtMs = 0
  /** The longest recent wait for a message. On a slow link, one block can take seconds. */
  gapMs = 0
  #pausedUntilMs = 0
  #pauseMs = FIRST_PAUSE_MS
  /** The time until which this source is not asked because it sent wrong bytes. */
  #distrustedUntilMs = 0
  #flushScheduled = false
  #isOvertaking = false
  #timer: NodeJS.Timeout | undefined
  readonly #shared: SharedBySources

  constructor(id: string, shared: SharedBySources) {
    this.id = id
    this.#shared = shared
  }

  get isUsable(): boolean {
    return Math.max(this.#pausedUntilMs, this.#distrustedUntilMs) <= performance.now()
  }

  onConnected(): void {
    this.relay = undefined
    this.#pausedUntilMs = 0
    this.#pauseMs = FIRST_PAUSE_MS
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.giveUp()
  }

  /**
   * Requests a block from this source. Resolves to true when the block has arrived. Resolves to false if the source
   * lacks the block, is unresponsive, or has already been asked for it.
   */
  get(cid: CID, signal: AbortSignal, caller: object): Promise<boolean> {
    const key = blockKey(cid)
    if (this.queue.has(key) || this.inFlight.has(key)) return Promise.resolve(false)
    const round = Math.max(this.#round, this.#lastRounds.get(caller) ?? 0) + 1
    this.#lastRounds.set(caller, round)
    return new Promise((resolve) => {
      const onAbort = () => want.settle(false)
      const want: Want = {
        cid,
        sinceMs: performance.now(),
        caller,
        round,
        settle: (isHere) => {
          signal.removeEventListener('abort', onAbort)
          this.queue.delete(key)
          this.#asked.delete(key)
          resolve(isHere)
        }
      }
      signal.addEventListener('abort', onAbort)
      this.queue.set(key, want)
      this.#flush()
      this.#watch()
    })
  }

  /**
   * Sends a request for the queued blocks of a source at the end of this event-loop turn, unless the maximum number of
   * calls is already running.
   */
  #flush(): void {
    if (this.#flushScheduled || this.#calls >= CONCURRENT_CALLS) return
    this.#flushScheduled = true
    setImmediate(() => {
      this.#flushScheduled = false
      const room = this.#maxInFlight - this.inFlight.size
      if (this.queue.size === 0 || room <= 0) return
      void this.#request(Math.min(room, MAX_CIDS, Math.ceil(CALL_BYTES / this.#shared.blockBytes)))
      this.#flush()
    })
  }

  /**
   * Makes one small request beyond the limits, if a caller's turn is overdue. The limits count blocks, so after many
   * small blocks, a minute's worth of large ones can be in flight.
   */
  async #overtake(): Promise<void> {
    const next = [...this.queue.values()].filter(({ round }) => round <= this.#round + 1)
    const busy = new Set(this.#asked.values().map(({ caller }) => caller))
    const isOverdue = next.some(({ caller, sinceMs }) => !busy.has(caller) && performance.now() - sinceMs > FLIGHT_MS)
    if (!isOverdue || this.#isOvertaking || this.blockedCalls > 0) return
    this.#isOvertaking = true
    await this.#request(Math.min(next.length, LEAST_IN_FLIGHT))
    this.#isOvertaking = false
  }

  /** Requests the next `count` blocks of the queue. Never rejects. */
  async #request(count: number): Promise<void> {
    const wants = [...this.queue].sort((a, b) => a[1].round - b[1].round).slice(0, count)
    for (const [key, want] of wants) {
      this.queue.delete(key)
      this.#round = want.round
      this.#asked.set(key, want)
      this.inFlight.add(key)
    }
    this.#calls++
    const missing = new Map(wants)
    await this.#call(missing)
    this.#calls--
    // The response is complete, so the missing blocks will not arrive.
    for (const [key, want] of wants) if (this.#asked.get(key) === want) want.settle(false)
    for (const key of missing.keys()) this.inFlight.delete(key)
    this.#flush()
  }

  /**
   * Makes one request to a source and processes the response. Each block is removed from `wants` when the source has
   * sent it or has reported that it lacks it. Never rejects.
   */
  async #call(wants: Map<string, Want>): Promise<void> {
    const { rpc, direct, onBlock, room, logger } = this.#shared.components
    const cids = [...wants.values()].map(({ cid }) => cid)
    const options = { timeoutMs: CALL_TIMEOUT_MS }
    const messages =
      this.relay === undefined
        ? (direct.get(this.id, encodeCids(cids)) ?? rpc.stream(this.id, 'get', encodeCids(cids), options))
        : rpc.stream(this.relay, 'pass', encodeRelayed([this.id], cids), options)
    const askedMs = performance.now()
    try {
      for await (const message of messages) {
        const gapMs = Math.min(performance.now() - Math.max(askedMs, this.heardAtMs), LONGEST_GAP_MS)
        this.gapMs = Math.max(gapMs, this.gapMs * GAP_DECAY)
        this.heardAtMs = performance.now()
        const allowedMs = FLIGHT_MS + 2 * rpc.roundTripMs(this.id)
        // Each block makes room for as many more as the source could have delivered in time.
        const growth = Math.min(MAX_CIDS, Math.floor(allowedMs / (this.heardAtMs - askedMs)))
        if (growth === 0)
          this.#maxInFlight = Math.max(LEAST_IN_FLIGHT, Math.min(this.#maxInFlight, this.inFlight.size - 1))
        if (this.relay === undefined && message.length >= BULK_BYTES) direct.prepare(this.id)
        for (const { cid, bytes } of decodeRecords(message)) {
          if (!isAlone({ cid, bytes }, message)) markShared(message)
          const key = blockKey(cid)
          const want = wants.get(key)
          if (want === undefined) {
            if (bytes !== undefined) this.#shared.ahead.add(cid, bytes)
            continue
          }
          const isIntact = bytes !== undefined && verifyBlock(cid, bytes)
          // `verifyBlock` returns either a boolean or a promise, and a boolean must not be awaited. During an `await`,
          // the code that walks the DAG would run and request the children of the previous block. That request could be
          // wasted, because the source may have sent those children later in this same message.
          const isWrong = !(typeof isIntact === 'boolean' ? isIntact : await isIntact)
          wants.delete(key)
          this.inFlight.delete(key)
          this.#maxInFlight += growth
          if (bytes === undefined) {
            this.#shared.likely.onLacking(this)
            want.settle(false)
            continue
          }
          if (isWrong) {
            this.#distrustedUntilMs = performance.now() + LIAR_PAUSE_MS
            this.giveUp()
            logger.warn({ peer: this.id, cid: cid.toString() }, 'a known IPFS node sent wrong bytes')
            return
          }
          this.#pausedUntilMs = 0
          this.#pauseMs = FIRST_PAUSE_MS
          // A source that delivers a block is asked first for the next blocks. That does not apply if this node had
          // already stopped waiting for the block, because such a late block says nothing about where the next blocks
          // are.
          if (this.#asked.has(key)) this.#shared.likely.onSent(this)
          this.#shared.blockBytes += (Math.max(1, bytes.length) - this.#shared.blockBytes) * ESTIMATE_WEIGHT
          this.#shared.missesInRow = 0
          // Report the success with `settle` before calling `onBlock`. `onBlock` aborts the signal that was passed to
          // `ask`, because the block is no longer wanted. If that came first, the abort would end the wait as a
          // failure, and `ask` would go on to other sources.
          want.settle(true)
          onBlock(cid, bytes)
        }
        if (this.queue.size > 0 && this.#calls === 1) this.#flush()
        this.blockedCalls++
        await room()
        this.blockedCalls--
        this.heardAtMs = performance.now()
      }
    } catch (error) {
      logger.debug({ peer: this.id, error: (error as Error).message }, 'a known IPFS node sends no blocks')
      // The relay is forgotten, so that locating the next block can choose a different one.
      this.relay = undefined
      if (this.heardAtMs === 0 && this.#pausedUntilMs === 0) this.#pauseMs = NEW_SOURCE_PAUSE_MS
      this.#hangs()
    }
  }

  /**
   * Starts a periodic check that runs while blocks are expected from a source. It detects a source that has been silent
   * for too long, and a source that is slow while another source is idle.
   */
  #watch(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      const wants = [...this.queue.values(), ...this.#asked.values()]
      if (wants.length === 0) return
      const oldestMs = Math.min(...wants.map((want) => want.sinceMs))
      const sinceMs = Math.max(this.heardAtMs, oldestMs)
      const slowMs = 2 * Math.max(this.gapMs, this.#shared.components.rpc.roundTripMs(this.id))
      const silenceMs = Math.max(slowMs, this.relay === undefined ? SILENCE_MS : RELAYED_SILENCE_MS)
      if (this.blockedCalls === 0 && performance.now() - sinceMs >= silenceMs) this.#hangs()
      else if (performance.now() - oldestMs < SILENCE_MS || !this.#shared.relieve(this)) this.#watch()
      void this.#overtake()
    }, SILENCE_MS / 2)
  }

  #hangs(): void {
    this.#pausedUntilMs = performance.now() + this.#pauseMs
    this.#pauseMs = Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS)
    this.giveUp()
  }

  /** Stops waiting for all blocks from this source, so that they are requested elsewhere. */
  giveUp(): void {
    for (const { settle } of [...this.queue.values(), ...this.#asked.values()]) settle(false)
  }
}
