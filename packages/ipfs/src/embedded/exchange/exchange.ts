/**
 * Fetches blocks from other IPFS nodes. It first asks its sources over the block protocol (`block-client.ts`),
 * then other nodes by bitswap. A private node asks its sources by `@helia/bitswap`, and strangers by `suppliers.ts`. A public node asks both by
 * `bitswap-client.ts`. On both, `@helia/bitswap` answers the requests of other nodes. Created by `network.ts`, and called by `node.ts`.
 *
 * `@helia/bitswap` expects a Helia node. This file passes it only the few parts that it uses, because `import('helia')` also loads WebRTC,
 * UPnP and more (decision 0066). This file also works around five limitations of `@helia/bitswap` 4.0.19:
 *
 * - If a block is requested while the first message to a new peer is being sent, that peer does not get the request
 *   (`WantList.peerConnected`).
 * - If a request is cancelled and repeated before the message about it is sent, it is lost (`WantList.addEntry` finds the cancelled entry).
 *   A peer with a full want list also drops requests. Every request is therefore repeated after a while.
 * - A request does not end when its block is stored by other means, such as an upload or another pin.
 * - It searches for providers of each block at once. This file leaves that to `routing/search.ts`.
 * - `maxWantListSize` limits the number of blocks that a peer can request at once; the documentation has a different name for it. The limit
 *   matters because all blocks of one peer's list are read into memory together.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { withBitswap } from '@helia/bitswap'
import type { Helia } from '@helia/interface'
import type { Libp2p, PeerId } from '@libp2p/interface'
import { Backoff, backoffMs, pause } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { markOnlyUse } from '../../dag/block-buffers.ts'
import { blockKey, hashFunctionOf, MAX_BLOCK_BYTES, matchesCid } from '../../dag/cids.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { abortReason, IpfsUnavailableError } from '../../errors.ts'
import { bitswapHost } from './bitswap-host.ts'

/** When a request is repeated, for peers that have connected in the meantime. */
const AGAIN_MS = [500, 2000]
/** Longer than the time for which a peer refuses to send the same block twice. */
const FIRST_ATTEMPT_MS = 6000
const LONGEST_ATTEMPT_MS = 60_000
/** When the sources are asked again for a missing block. The pause doubles each time up to the longest one. */
const FIRST_SOURCES_PAUSE_MS = 125
const LONGEST_SOURCES_PAUSE_MS = 30_000
/** How often this looks for other peers while blocks are missing and only sources are connected. */
const ALONE_MS = 250
/** The pause between cancelling a request and repeating it. The cancellation must be processed first. */
const BETWEEN_ATTEMPTS_MS = 100

/** Created once, because each request ends with it, and creating an error takes as long as processing a small block. */
const ENDED = new DOMException('the block is not wanted any more', 'AbortError')

/**
 * Created once. The library never tells other nodes that a block is no longer wanted, and with each message of a node it looks for all blocks that the
 * node has ever wanted, up to `maxWantListSize`. If `has` returned false, it would create an error for each of them.
 */
const NOT_FOUND = Object.assign(new Error('the block is not here'), { name: 'NotFoundError' })

const NO_BYTES = new Uint8Array(0)

const OPTIONS = {
  // By default, the library waits 10 ms before each request to combine several. This would add 10 ms to every round trip.
  sendWantlistDebounce: 0,
  maxInboundStreams: 64,
  maxOutboundStreams: 64,
  // The library sends requests to all peers in one step. This limits the time for which a peer that hangs delays the others.
  messageSendTimeout: 2000,
  // Other nodes send up to 4 MiB, and a block has at most 2 MiB. With smaller messages, the receiver can process one while the next
  // arrives.
  maxIncomingMessageSize: 4 * 1024 * 1024 + 64 * 1024,
  maxOutgoingMessageSize: MAX_BLOCK_BYTES + 64 * 1024,
  // Above the number of blocks that the pins of a node request at a time (`node.ts`).
  maxWantListSize: 384
}

/** The blocks of this node. */
export interface LocalBlocks {
  has(cid: CID): boolean
  get(cid: CID): Uint8Array | undefined
}

/** Requests a block from strangers until the signal aborts, by other means than the bitswap of this file. Never rejects. */
export type AskStrangers = (cid: CID, signal: AbortSignal) => Promise<void>

export interface ExchangeComponents {
  readonly libp2p: Libp2p
  readonly blocks: LocalBlocks
  /**
   * Requests a block from the sources. Resolves after `stored` or `received` was called with the block, or when other nodes must be
   * asked.
   */
  readonly askSources: (cid: CID, signal: AbortSignal) => Promise<void>
  /** Whether a node answers the requests of `askSources`. */
  readonly answersDirectly: (peer: PeerId) => Promise<boolean>
  /** The blocks that a node does not get. */
  readonly deniedTo: (peer: string) => DenyList
  /** Whether peers are connected that `askSources` cannot ask. Undefined if `@helia/bitswap` must request nothing. */
  readonly hasOtherPeers: (() => boolean) | undefined
}

type Node = Helia & { readonly libp2p: Libp2p }
type Mixin = Parameters<Node['addMixin']>[0]
type Broker = Exclude<Parameters<Node['addBlockBroker']>[0], (components: never) => unknown>

interface Want {
  readonly cid: CID
  /** Undefined once the sources were asked in vain. Until then, the functions to call at that time. */
  onMissed: (() => void)[] | undefined
  readonly waiting: Set<{ readonly resolve: (bytes: Uint8Array) => void; readonly reject: (error: unknown) => void }>
  /** Aborted when the block is no longer wanted. */
  readonly ended: AbortController
}

export class Exchange {
  readonly #components: ExchangeComponents
  readonly #wants = new Map<string, Want>()
  readonly #stopped = new AbortController()
  /** The running pauses before the sources are asked again, by their length. */
  readonly #pauses = new Map<number, Promise<unknown>>()
  #broker: Broker | undefined
  /** Until then the library has no requests in either direction, and need not be told of each new block. */
  #isBitswapUsed = false
  /** Resolves after a pause to whether other peers are connected. All missing blocks share it. */
  #nextLook: Promise<boolean> | undefined

  constructor(components: ExchangeComponents) {
    this.#components = components
  }

  async start(): Promise<void> {
    const { libp2p, blocks, answersDirectly, deniedTo } = this.#components
    let mixin: Mixin | undefined
    const parts = {
      status: 'starting',
      libp2p: bitswapHost(libp2p, answersDirectly, deniedTo, () => {
        this.#isBitswapUsed = true
      }),
      logger: libp2p.logger,
      blockstore: {
        has: (cid: CID) => {
          if (!blocks.has(cid)) throw NOT_FOUND
          return true
        },
        async *get(cid: CID) {
          const bytes = blocks.get(cid)
          if (bytes === undefined) throw NOT_FOUND
          yield bytes
        }
      },
      routing: { async *findProviders() {} },
      getHasher: hasherOf,
      addMixin: (added: Mixin) => {
        mixin = added
      },
      hasBlockBroker: () => this.#broker !== undefined,
      addBlockBroker: (added: Broker) => {
        this.#broker = added
      }
    } as unknown as Node
    withBitswap(parts, OPTIONS)
    await mixin?.start?.(parts)
    if (this.#broker === undefined) throw new Error('@helia/bitswap did not start')
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new IpfsUnavailableError('the IPFS node is stopping'))
    for (const { ended, waiting } of this.#wants.values()) {
      ended.abort(ENDED)
      for (const { reject } of waiting) reject(this.#stopped.signal.reason)
    }
    this.#wants.clear()
    await (this.#broker as { stop?: () => Promise<void> } | undefined)?.stop?.()
  }

  /**
   * Fetches and verifies a block. Waits until the signal aborts.
   *
   * @param supply - called if the sources lack the block
   */
  async want(cid: CID, signal: AbortSignal, supply?: AskStrangers): Promise<Uint8Array> {
    signal.throwIfAborted()
    this.#stopped.signal.throwIfAborted()
    // Kubo never sends an empty block, such as that of an empty file.
    if (matchesCid(cid, NO_BYTES)) return NO_BYTES
    const key = blockKey(cid)
    const running = this.#wants.get(key)
    const want: Want = running ?? { cid, onMissed: [], waiting: new Set(), ended: new AbortController() }
    const { waiting, ended } = want
    const waiter = Promise.withResolvers<Uint8Array>()
    const stopWaiting = () => waiter.reject(abortReason(signal))
    waiting.add(waiter)
    signal.addEventListener('abort', stopWaiting)
    let supplying: AbortController | undefined
    if (supply !== undefined) {
      const askStrangers = (): void => {
        if (!waiting.has(waiter)) return
        supplying = new AbortController()
        void supply(cid, supplying.signal)
      }
      if (want.onMissed === undefined) askStrangers()
      else want.onMissed.push(askStrangers)
    }
    if (running === undefined) {
      this.#wants.set(key, want)
      // The block may arrive within this call, so the waiter must be there before.
      void this.#ask(key, want)
    }
    try {
      return await waiter.promise
    } finally {
      signal.removeEventListener('abort', stopWaiting)
      waiting.delete(waiter)
      supplying?.abort(ENDED)
      if (waiting.size === 0) {
        ended.abort(ENDED)
        if (this.#wants.get(key) === want) this.#wants.delete(key)
      }
    }
  }

  /** Requests the missing blocks from the sources without waiting for the next attempt. To be called when one of them has connected. */
  askSourcesNow(): void {
    for (const { cid, ended, onMissed } of [...this.#wants.values()]) {
      if (onMissed === undefined) void this.#components.askSources(cid, ended.signal)
    }
  }

  /** Must be called when a verified block has arrived by other means than bitswap. */
  received(cid: CID, bytes: Uint8Array): void {
    this.#settle(blockKey(cid), bytes)
  }

  /** Must be called when a block was stored on this node. Ends all requests for it. */
  stored(cid: CID, bytes: Uint8Array | undefined): void {
    // A copy, because an upload frees its blocks.
    if (this.#wants.size > 0 && bytes !== undefined && this.#wants.has(blockKey(cid)))
      this.#settle(blockKey(cid), new Uint8Array(bytes))
    if (this.#isBitswapUsed) this.#broker?.announce?.(cid).catch(() => undefined)
  }

  /** The blocks that requests wait for. */
  wanted(): CID[] {
    return Array.from(this.#wants.values(), ({ cid }) => cid)
  }

  /** Ends all requests for a block with an error. */
  fail(cid: CID, error: Error): void {
    for (const { reject } of this.#wants.get(blockKey(cid))?.waiting ?? []) reject(error)
  }

  /** Like `stored`, for a block that is read only if a request waits for it. */
  found(cid: CID, read: () => Uint8Array | undefined): void {
    this.stored(cid, this.#wants.has(blockKey(cid)) ? read() : undefined)
  }

  #settle(key: string, bytes: Uint8Array): void {
    const want = this.#wants.get(key)
    if (want === undefined) return
    this.#wants.delete(key)
    want.ended.abort(ENDED)
    if (want.waiting.size === 1) markOnlyUse(bytes)
    for (const { resolve } of want.waiting) resolve(bytes)
  }

  /** Requests a block by bitswap. Repeating the request without cancelling it sends it only to peers that do not have it yet. */
  async #attempt(cid: CID, signal: AbortSignal): Promise<Uint8Array> {
    const broker = this.#broker
    if (broker?.retrieve === undefined) throw new Error('the exchange has not been started')
    this.#isBitswapUsed = true
    const retrieve = broker.retrieve.bind(broker)
    const first = retrieve(cid, { signal })
    const again = AGAIN_MS.map(async (ms) => {
      await delay(ms, undefined, { signal })
      return retrieve(cid, { signal })
    })
    return Promise.race([first, ...again])
  }

  /** A node that did not answer in time, or did not have the block, may send it later. Ends soon after the signal, and never rejects. */
  async #askSourcesAgain(cid: CID, signal: AbortSignal): Promise<void> {
    for (let count = 0; ; count++) {
      await this.#sharedPause(backoffMs(FIRST_SOURCES_PAUSE_MS, LONGEST_SOURCES_PAUSE_MS, count))
      if (signal.aborted) return
      await this.#components.askSources(cid, signal)
    }
  }

  /** All blocks share the pause, so that one request asks for all of them. It has no signal, because aborting a timer costs more than a small block. */
  #sharedPause(pauseMs: number): Promise<unknown> {
    const shared =
      this.#pauses.get(pauseMs) ??
      delay(pauseMs - (performance.now() % pauseMs), undefined, { ref: false }).then(() => this.#pauses.delete(pauseMs))
    this.#pauses.set(pauseMs, shared)
    return shared
  }

  /** Resolves when somebody can be asked by bitswap, or soon after the signal aborts. Bitswap takes much processor time for blocks that no peer has. */
  async #otherPeers(hasOtherPeers: () => boolean, signal: AbortSignal): Promise<void> {
    let hasOthers = hasOtherPeers()
    while (!hasOthers && !signal.aborted) {
      this.#nextLook ??= delay(ALONE_MS, undefined, { signal: this.#stopped.signal }).then(() => {
        this.#nextLook = undefined
        return hasOtherPeers()
      })
      hasOthers = await this.#nextLook
    }
  }

  async #ask(key: string, want: Want): Promise<void> {
    const { cid, ended, waiting } = want
    await this.#components.askSources(cid, ended.signal)
    if (ended.signal.aborted) return
    for (const onMissed of want.onMissed ?? []) onMissed()
    want.onMissed = undefined
    void this.#askSourcesAgain(cid, ended.signal)
    const { hasOtherPeers } = this.#components
    if (hasOtherPeers === undefined) return
    const attemptTime = new Backoff(FIRST_ATTEMPT_MS, LONGEST_ATTEMPT_MS)
    try {
      while (!ended.signal.aborted) {
        await this.#otherPeers(hasOtherPeers, ended.signal)
        if (ended.signal.aborted) return
        const attempt = AbortSignal.any([ended.signal, AbortSignal.timeout(attemptTime.next())])
        try {
          this.#settle(key, await this.#attempt(cid, attempt))
          return
        } catch (error) {
          if (ended.signal.aborted) return
          if (!attempt.aborted) throw error
        }
        await pause(BETWEEN_ATTEMPTS_MS, ended.signal)
      }
    } catch (error) {
      for (const { reject } of waiting) reject(error)
    }
  }
}

/** Returns a hash function in the form that the library needs, or undefined if this node does not support it. Such a block is ignored. */
function hasherOf(code: number) {
  const hash = hashFunctionOf(code)
  if (hash === undefined) return undefined
  return {
    ...hash,
    digest(bytes: Uint8Array, { truncate }: { truncate?: number } = {}) {
      const digest = hash.digest(bytes)
      return Digest.create(code, truncate === undefined ? digest : digest.subarray(0, truncate))
    }
  }
}
