/**
 * Keeps the list of the blocks that this node is waiting for, and decides in which order others are asked for them. The
 * sources are asked first, over the block protocol (`block-client.ts`). If they do not send the block, other nodes are
 * asked by bitswap (`bitswap-client.ts`), and the sources are asked again from time to time.
 *
 * All callers that want the same block share one entry. The entry ends however the block arrives, also by an upload.
 */

import { backoffMs, pause } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { markOnlyUse } from '../../dag/block-buffers.ts'
import { blockKey, matchesCid } from '../../dag/cids.ts'
import { abortReason, IpfsUnavailableError } from '../../errors.ts'

/** When the sources are asked again for a missing block. The pause doubles each time up to the longest one. */
const FIRST_SOURCES_PAUSE_MS = 125
const LONGEST_SOURCES_PAUSE_MS = 30_000

/** Created once, because each request ends with it, and creating an error takes as long as processing a small block. */
const ENDED = new DOMException('the block is not wanted any more', 'AbortError')

const NO_BYTES = new Uint8Array(0)

/** Starts to request a block from strangers, and continues until the signal aborts. Never rejects. */
export type AskStrangers = (cid: CID, signal: AbortSignal) => Promise<void> | void

export interface ExchangeComponents {
  /**
   * Requests a block from the sources. Resolves after `stored` or `received` was called with the block, or when other nodes must be
   * asked.
   */
  readonly askSources: (cid: CID, signal: AbortSignal) => Promise<void>
  /** Called once for a block that `askSources` did not bring. The signal aborts when the block is no longer wanted. */
  readonly onMissed: (cid: CID, signal: AbortSignal) => void
  /** Called for each block that was stored on this node. */
  readonly onStored: (cid: CID) => void
}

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

  constructor(components: ExchangeComponents) {
    this.#components = components
  }

  stop(): void {
    this.#stopped.abort(new IpfsUnavailableError('the IPFS node is stopping'))
    for (const { ended, waiting } of this.#wants.values()) {
      ended.abort(ENDED)
      for (const { reject } of waiting) reject(this.#stopped.signal.reason)
    }
    this.#wants.clear()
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
      void this.#ask(want)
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

  /** Must be called when a verified block has arrived from another node. */
  received(cid: CID, bytes: Uint8Array): void {
    this.#settle(blockKey(cid), bytes)
  }

  /** Must be called when a block was stored on this node. Ends all requests for it. */
  stored(cid: CID, bytes: Uint8Array | undefined): void {
    // A copy, because an upload frees its blocks.
    if (this.#wants.size > 0 && bytes !== undefined && this.#wants.has(blockKey(cid)))
      this.#settle(blockKey(cid), new Uint8Array(bytes))
    this.#components.onStored(cid)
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
      pause(pauseMs - (performance.now() % pauseMs), undefined, { ref: false }).then(() => this.#pauses.delete(pauseMs))
    this.#pauses.set(pauseMs, shared)
    return shared
  }

  async #ask(want: Want): Promise<void> {
    const { cid, ended } = want
    await this.#components.askSources(cid, ended.signal)
    if (ended.signal.aborted) return
    for (const onMissed of want.onMissed ?? []) onMissed()
    want.onMissed = undefined
    this.#components.onMissed(cid, ended.signal)
    await this.#askSourcesAgain(cid, ended.signal)
  }
}
