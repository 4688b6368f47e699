/**
 * Requests blocks from one source, for `block-client.ts`. It lets callers take turns, keeps about a second's worth of
 * bytes in flight, and notices when the source is silent.
 *
 * All received blocks are verified here. A source that sends wrong bytes is not asked again for ten minutes.
 */

import type { Logger } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import type { ByteCache } from '../../dag/byte-cache.ts'
import { blockKey } from '../../dag/cids.ts'
import { MAX_WANTED, type ReceivedRecord } from './block-frames.ts'
import type { BlockRequests } from './block-requests.ts'
import type { LikelySources } from './likely-sources.ts'
import { verifyBlock } from './verify-block.ts'

/** The maximum number of concurrent requests to one source. Further blocks wait and go into the next request. */
const CONCURRENT_CALLS = 6
/**
 * The largest limit of a request. With a larger response, the sender would have to stop partway and wait a round trip
 * until flow control allows more data.
 */
export const CALL_BYTES = 1536 * 1024
/** The number of bytes to keep in flight. This is enough for 100 MB/s on a link with a round-trip time of 80 ms. */
export const FLIGHT_BYTES = CONCURRENT_CALLS * CALL_BYTES
const FLIGHT_MS = 1000
const FIRST_CALL_BYTES = 512 * 1024
const LEAST_CALL_BYTES = 32 * 1024
/** With fewer pending blocks than this, the walk is waiting for links, so a request asks for descendants too. */
const FEW_BLOCKS = 32
/** The size of the cache for those descendants. A block that would fill more than a quarter of it is dropped. */
export const AHEAD_BYTES = 4 * 1024 * 1024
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

interface Ask {
  readonly cid: CID
  readonly key: string
  readonly sinceMs: number
  /** Each caller has one block in a round, so that a small pin does not wait behind all blocks of a large one. */
  readonly round: number
  /** Resolves to true if the block has arrived. */
  readonly answer: PromiseWithResolvers<boolean>
  /** False once this node has stopped waiting for the source. The block is still taken if it arrives. */
  isAwaited: boolean
}

export interface SourceComponents {
  readonly rpc: RpcEndpoint
  readonly requests: Pick<BlockRequests, 'get'>
  /** Whether anybody still waits for the block with this `blockKey`. */
  readonly isWanted: (key: string) => boolean
  /** Called for each requested block that arrives. The bytes are verified, and are valid only during the call. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
  /** Resolves when the node can accept more blocks without using much memory. */
  readonly room: () => Promise<void>
  readonly logger: Logger
}

/** What the sources of one client have in common. */
export interface SharedBySources {
  readonly components: SourceComponents
  /** The blocks that were sent without being requested, by `blockKey`. They are not verified yet. */
  readonly ahead: ByteCache<Uint8Array>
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
  readonly #queue = new Map<string, Ask>()
  /**
   * The blocks that running requests may still deliver, even if this node has stopped waiting for them. They are not
   * requested from this source again, because duplicates would make a slow link even slower.
   */
  readonly #inFlight = new Map<string, Ask>()
  /**
   * The earliest round that is not finished, after which a new caller takes its turn. The requested blocks count too,
   * because those that do not fit into an answer return to the queue.
   */
  #round = 0
  /** The round of the newest block of each caller. */
  readonly #lastRounds = new WeakMap<object, number>()
  /** The relay through which this source is asked while it is not connected directly. */
  relay: string | undefined
  #calls = 0
  /**
   * The limit of a request. All requests together get what the source delivers in `FLIGHT_MS`. Blocks that are not
   * requested yet can move to another source without being sent twice.
   */
  #callBytes = FIRST_CALL_BYTES
  #receivedBytes = 0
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
  #timer: NodeJS.Timeout | undefined
  readonly #shared: SharedBySources

  constructor(id: string, shared: SharedBySources) {
    this.id = id
    this.#shared = shared
  }

  get isUsable(): boolean {
    return Math.max(this.#pausedUntilMs, this.#distrustedUntilMs) <= performance.now()
  }

  get pending(): number {
    return this.#queue.size + this.#inFlight.size
  }

  /** Whether a request is about to leave and has room. Neighbouring blocks in one request need only one read. */
  get isGathering(): boolean {
    return this.#flushScheduled && this.#queue.size < this.#callCount
  }

  /** How many blocks are expected to fill a request. */
  get #callCount(): number {
    return Math.min(MAX_WANTED, Math.ceil(this.#callBytes / this.#shared.blockBytes))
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

  /** Requests a block. Resolves to true when it has arrived, and to false if the source lacks it or is unresponsive. */
  get(cid: CID, key: string, caller: object): Promise<boolean> {
    let ask = this.#queue.get(key) ?? this.#inFlight.get(key)
    if (ask === undefined) {
      const round = Math.max(this.#round, this.#lastRounds.get(caller) ?? 0) + 1
      this.#lastRounds.set(caller, round)
      ask = { cid, key, sinceMs: performance.now(), round, answer: Promise.withResolvers(), isAwaited: true }
      this.#queue.set(key, ask)
      this.#flush()
      this.#watch()
    }
    return ask.answer.promise
  }

  /** Requests the queued blocks at the end of this turn of the event loop, as far as the number of calls allows. */
  #flush(): void {
    if (this.#flushScheduled || this.#calls >= CONCURRENT_CALLS || this.#queue.size === 0) return
    this.#flushScheduled = true
    setImmediate(() => {
      this.#flushScheduled = false
      this.#dropUnwanted()
      const asks = [...this.#queue.values()].sort((a, b) => a.round - b.round)
      this.#round = this.#inFlight
        .values()
        .reduce((least, ask) => (ask.isAwaited ? Math.min(least, ask.round) : least), asks[0]?.round ?? this.#round)
      while (asks.length > 0 && this.#calls < CONCURRENT_CALLS) void this.#request(asks.splice(0, this.#callCount))
    })
  }

  #dropUnwanted(): void {
    for (const { key, answer } of this.#queue.values())
      if (!this.#shared.components.isWanted(key) && this.#queue.delete(key)) answer.resolve(false)
  }

  /** Makes one request, and processes its batches. Never rejects. */
  async #request(asks: readonly Ask[]): Promise<void> {
    const { rpc, requests, room, logger } = this.#shared.components
    const open = new Map(asks.map((ask) => [ask.key, ask]))
    for (const ask of asks) if (this.#queue.delete(ask.key)) this.#inFlight.set(ask.key, ask)
    this.#calls++
    const [askedMs, bytesBefore] = [performance.now(), this.#receivedBytes]
    const terms = { limitBytes: this.#callBytes, withBelow: this.pending < FEW_BLOCKS }
    const cids = asks.map(({ cid }) => cid)
    try {
      for await (const batch of requests.get(this.id, cids, {
        ...terms,
        relay: this.relay,
        timeoutMs: CALL_TIMEOUT_MS
      })) {
        const gapMs = Math.min(performance.now() - Math.max(askedMs, this.heardAtMs), LONGEST_GAP_MS)
        this.gapMs = Math.max(gapMs, this.gapMs * GAP_DECAY)
        this.heardAtMs = performance.now()
        if (!(await this.#take(batch, open))) break
        this.blockedCalls++
        await room()
        this.blockedCalls--
        this.heardAtMs = performance.now()
      }
      const share = (FLIGHT_MS + 2 * rpc.roundTripMs(this.id)) / (performance.now() - askedMs + 1)
      const fitting = (share * (this.#receivedBytes - bytesBefore)) / CONCURRENT_CALLS
      // A quick answer of few bytes does not show that the source is slow.
      this.#callBytes = Math.min(CALL_BYTES, Math.max(fitting, share < 1 ? LEAST_CALL_BYTES : this.#callBytes))
    } catch (error) {
      logger.debug({ peer: this.id, error: (error as Error).message }, 'a known IPFS node sends no blocks')
      // The relay is forgotten, so that locating the next block can choose a different one.
      this.relay = undefined
      if (this.heardAtMs === 0 && this.#pausedUntilMs === 0) this.#pauseMs = NEW_SOURCE_PAUSE_MS
      this.#hangs()
    }
    this.#calls--
    // The blocks beyond the limit keep their turn. A source that has answered for no block is not asked again at once.
    for (const ask of open.values()) {
      this.#inFlight.delete(ask.key)
      if (ask.isAwaited && open.size < asks.length) this.#queue.set(ask.key, ask)
      else ask.answer.resolve(false)
    }
    this.#flush()
  }

  /** Verifies a batch, hands its blocks over, and removes them from `open`. Returns false if a block is wrong. */
  async #take(batch: readonly ReceivedRecord[], open: Map<string, Ask>): Promise<boolean> {
    const shared = this.#shared
    const asks = batch.map(({ cid }) => open.get(blockKey(cid)))
    // The descendants come first, because the walk wants them as soon as it has their parent.
    // They are copied, because the memory of the batch is used again.
    for (const [at, { cid, bytes }] of batch.entries())
      if (!asks[at] && bytes && bytes.length <= AHEAD_BYTES / 4)
        shared.ahead.add(blockKey(cid), new Uint8Array(bytes), bytes.length)
    for (const [at, { bytes }] of batch.entries()) {
      const ask = asks[at]
      if (ask === undefined || !open.has(ask.key)) continue
      const isIntact = bytes === undefined || verifyBlock(ask.cid, bytes)
      if (isIntact !== true && !(await isIntact)) {
        this.#distrustedUntilMs = performance.now() + LIAR_PAUSE_MS
        this.giveUp()
        shared.components.logger.warn({ peer: this.id, cid: String(ask.cid) }, 'a known IPFS node sent wrong bytes')
        return false
      }
      open.delete(ask.key)
      this.#inFlight.delete(ask.key)
      ask.answer.resolve(bytes !== undefined)
      if (bytes === undefined) {
        shared.likely.onLacking(this)
        continue
      }
      this.#receivedBytes += bytes.length
      this.#pausedUntilMs = 0
      this.#pauseMs = FIRST_PAUSE_MS
      // A block for which this node has stopped waiting says nothing about where the next blocks are.
      if (ask.isAwaited) shared.likely.onSent(this)
      shared.blockBytes += (Math.max(1, bytes.length) - shared.blockBytes) * ESTIMATE_WEIGHT
      shared.missesInRow = 0
      shared.components.onBlock(ask.cid, bytes)
    }
    return true
  }

  /**
   * Starts a periodic check that runs while blocks are expected from a source. It detects a source that has been silent
   * for too long, and a source that is slow while another source is idle.
   */
  #watch(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.#dropUnwanted()
      const asks = [...this.#queue.values(), ...this.#inFlight.values()].filter(({ isAwaited }) => isAwaited)
      if (asks.length === 0) return
      const oldestMs = asks.reduce((least, { sinceMs }) => Math.min(least, sinceMs), Number.POSITIVE_INFINITY)
      const sinceMs = Math.max(this.heardAtMs, oldestMs)
      const slowMs = 2 * Math.max(this.gapMs, this.#shared.components.rpc.roundTripMs(this.id))
      const silenceMs = Math.max(slowMs, this.relay === undefined ? SILENCE_MS : RELAYED_SILENCE_MS)
      if (this.blockedCalls === 0 && performance.now() - sinceMs >= silenceMs) this.#hangs()
      else if (performance.now() - oldestMs < SILENCE_MS || !this.#shared.relieve(this)) this.#watch()
    }, SILENCE_MS / 2)
  }

  #hangs(): void {
    this.#pausedUntilMs = performance.now() + this.#pauseMs
    this.#pauseMs = Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS)
    this.giveUp()
  }

  /** Stops waiting for all blocks from this source, so that they are requested elsewhere. */
  giveUp(): void {
    for (const ask of [...this.#queue.values(), ...this.#inFlight.values()]) {
      ask.isAwaited = false
      ask.answer.resolve(false)
    }
    this.#queue.clear()
  }
}
