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
 * This file chooses the source for each block. `block-source.ts` makes the requests to one source.
 */

import type { CID } from 'multiformats/cid'
import { ByteCache } from '../../dag/byte-cache.ts'
import { blockKey, matchesCid } from '../../dag/cids.ts'
import { inBatches, type Question } from '../store/questions.ts'
import { encodeCids, MAX_CIDS } from './block-frames.ts'
import { type FindComponents, type Found, findThroughRelays } from './block-relay.ts'
import {
  AHEAD_BYTES,
  BlockSource,
  FLIGHT_BYTES,
  type SharedBySources,
  SILENCE_MS,
  type SourceComponents,
  USUAL_BLOCK_BYTES
} from './block-source.ts'
import { LikelySources } from './likely-sources.ts'

/** An idle source takes over the blocks of another only if it is this many times as fast. */
const RELIEF_FACTOR = 3
/**
 * If the sources lacked this many blocks in a row, they probably lack the next blocks too. If other nodes can be asked
 * by bitswap, only every 16th block then waits for the sources first, until a source delivers a block again.
 */
const MISSES = 16

/**
 * The result of locating a block: a source that has it, `nowhere` if all sources have answered that they lack it, or
 * undefined if some did not answer.
 */
type Located = BlockSource | 'nowhere' | undefined

export interface BlockClientComponents extends FindComponents, SourceComponents {
  /** Returns the connected sources. */
  readonly sources: () => readonly string[]
  /** Whether a source belongs to this cluster. False for the sources in other datacenters. */
  readonly isTrusted: (node: string) => boolean
  /** False for a source that should not learn the CIDs of private blocks. @default true for every source */
  readonly getsPrivate?: (node: string) => boolean
  /** Returns all connected nodes that may be asked by bitswap. */
  readonly peers: () => readonly string[]
}

export class BlockClient {
  readonly #components: BlockClientComponents
  readonly #sources = new Map<string, BlockSource>()
  readonly #findConnected = inBatches<CID, Located>(MAX_CIDS, (questions) => this.#findAll(questions))
  readonly #findUnreached: (cid: CID) => Promise<Found>
  readonly #likely = new LikelySources<BlockSource>()
  readonly #shared: SharedBySources

  constructor(components: BlockClientComponents) {
    this.#components = components
    const relieve = (source: BlockSource): boolean => this.#relieve(source)
    const estimates = { blockBytes: USUAL_BLOCK_BYTES, missesInRow: 0 }
    this.#shared = { components, ahead: new ByteCache(AHEAD_BYTES), likely: this.#likely, relieve, ...estimates }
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
    this.#source(id).onConnected()
  }

  stop(): void {
    for (const source of this.#sources.values()) source.stop()
  }

  /**
   * Requests a block from the sources. Resolves after `onBlock` was called with the block, or as soon as other nodes
   * should be asked instead. That is the case if no source has the block, or if no source answers in time. After such a
   * timeout, the block may still arrive later. Never rejects.
   *
   * @param caller - the same object for all blocks of one pin or read. Callers take turns at a busy source
   * @param maySkip - whether the caller will ask again. Sources are not asked by bitswap, so a retry must reach them
   */
  async ask(cid: CID, caller: object, maySkip = false): Promise<void> {
    const key = blockKey(cid)
    const ahead = this.#shared.ahead.take(key)
    if (ahead !== undefined && matchesCid(cid, ahead)) {
      this.#components.onBlock(cid, ahead)
      return
    }
    const sources = this.#usable()
    if (sources.length === 0) return
    if (maySkip && this.#shared.missesInRow >= MISSES && this.hasOthers() && this.#shared.missesInRow++ % MISSES !== 0)
      return
    const isWanted = (): boolean => this.#components.isWanted(key)
    const get = (source: BlockSource): Promise<boolean> => source.get(cid, key, caller)
    const likely = this.#likely.choose((source) => sources.includes(source) || isRelayed(source))
    if (likely !== undefined) {
      if (this.#likely.beginLocating(likely)) this.#locateMore(cid, likely, sources)
      if (await get(likely)) return
    }
    // The first source lacked the block or was too slow. Try another source that had the previous blocks, before asking
    // all sources which of them has this block. That query could select the slow source again.
    const next = this.#likely.choose((source) => source !== likely && sources.includes(source) && isUsable(source))
    if (next !== undefined && isWanted() && (await get(next))) return
    const others = sources.filter((source) => source !== likely && source !== next)
    const located = !isWanted() || others.length < 2 ? others[0] : await this.#findConnected(cid)
    if (typeof located === 'object' && isWanted() && (await get(located))) return
    const distant = isWanted() ? await this.#findRelayed(cid) : undefined
    if (typeof distant === 'object' && isWanted() && (await get(distant))) return
    if (isWanted()) this.#shared.missesInRow++
  }

  /**
   * How many blocks should be requested at a time to keep a high-latency link busy. The value is 0 if the sources
   * lacked the last block. The next blocks will then probably be fetched by bitswap, which has no flow control and so
   * should not get that many requests at once.
   */
  get usefulWants(): number {
    return this.#shared.missesInRow > 0 ? 0 : Math.ceil(FLIGHT_BYTES / this.#shared.blockBytes)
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

  #usable(): BlockSource[] {
    return this.#components
      .sources()
      .map((id) => this.#source(id))
      .filter(isUsable)
  }

  #source(id: string): BlockSource {
    return this.#sources.getOrInsertComputed(id, () => new BlockSource(id, this.#shared))
  }

  /**
   * Asks more sources whether they have this block, so that a fetch can be spread over several sources. Each source
   * that has the block is added to `#likely`, the sources that are asked first for the next blocks.
   *
   * `known` is the source that is already in use. If it belongs to this cluster, only sources of this cluster are
   * asked, so that content that is available here is not fetched from another datacenter. Otherwise only sources in
   * other datacenters are asked.
   */
  #locateMore(cid: CID, known: BlockSource, sources: readonly BlockSource[]): void {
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
   * source that reports having it. A source that gets no private blocks is asked only for those that no other has,
   * because it may have the last copy.
   */
  async #findAll(questions: readonly Question<CID, Located>[]): Promise<void> {
    const { rpc, sources, getsPrivate = () => true } = this.#components
    const open = new Set(questions)
    let silent = sources().length
    const askAll = async (group: readonly BlockSource[]): Promise<void> => {
      const asked = [...open]
      const request = encodeCids(asked.map(({ cid }) => cid))
      const asking = group.map(async (source) => {
        const answer = await rpc.call(source.id, 'has', request, { timeoutMs: SILENCE_MS })
        source.heardAtMs = performance.now()
        silent--
        for (const [i, question] of asked.entries())
          if (answer[i] === 1 && open.delete(question)) question.resolve(source)
      })
      await Promise.allSettled(asking)
    }
    const usable = this.#usable()
    const last = usable.filter(({ id }) => !getsPrivate(id))
    await askAll(usable.filter((source) => !last.includes(source)))
    if (last.length > 0 && open.size > 0) await askAll(last)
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
   * Gives up on the pending blocks of a slow source, so that an idle source is asked for them. Returns false, and
   * changes nothing, if no source is idle or if the delay is caused by the local node.
   */
  #relieve(source: BlockSource): boolean {
    const connected = this.#usable()
    const gapMs = Math.max(source.gapMs, performance.now() - source.heardAtMs)
    // If this node's own link is the slow one, all sources are equally slow, and the blocks would only be sent twice.
    const isFaster = (other: BlockSource): boolean => connected.includes(other) && RELIEF_FACTOR * other.gapMs < gapMs
    if (source.blockedCalls > 0 || !this.#likely.hasIdleBeside(source, isFaster)) return false
    this.#likely.onSlow(source)
    source.giveUp()
    return true
  }
}

const isUsable = (source: BlockSource): boolean => source.isUsable

const isRelayed = (source: BlockSource): boolean => source.relay !== undefined && source.isUsable
