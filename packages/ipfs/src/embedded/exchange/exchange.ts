/**
 * Tracks the blocks that this node is waiting for, and decides in which order other nodes are asked for them. The
 * sources (the known nodes of this cluster and of connected datacenters) are asked first, over the block protocol
 * (`block-client.ts`). If they do not send the block, other nodes are asked by bitswap (`bitswap-client.ts`), and the
 * request to the sources is retried from time to time.
 *
 * All callers that want the same block share one entry. The entry is completed when the block arrives by any route,
 * including an upload.
 */

import { backoffMs, getOrCreate, pause } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { markOnlyUse } from '../../dag/block-buffers.ts'
import { blockKey, matchesCid } from '../../dag/cids.ts'
import { IpfsUnavailableError } from '../../errors.ts'

/**
 * The pause before the sources are asked again for a missing block. It starts at the first value and doubles up to the
 * second.
 */
const FIRST_SOURCES_PAUSE_MS = 125
const LONGEST_SOURCES_PAUSE_MS = 30_000

/**
 * The abort reason for a finished request. It is created once, because every request ends with it, and creating an
 * error takes as long as processing a small block.
 */
const ENDED = new DOMException('the block is not wanted any more', 'AbortError')

const NO_BYTES = new Uint8Array(0)

/**
 * Requests a block from strangers (nodes that are not sources), and keeps trying until the signal aborts. Never
 * rejects.
 */
export type AskStrangers = (cid: CID, signal: AbortSignal) => Promise<void> | void

export interface ExchangeComponents {
  /**
   * Requests a block from the sources. Resolves after `stored` or `received` was called with the block, or as soon as
   * other nodes should be asked instead. With `maySkip`, sources that probably lack the block need not be asked yet.
   */
  readonly askSources: (cid: CID, signal: AbortSignal, maySkip?: boolean, caller?: object) => Promise<void>
  /**
   * Called once for each block that the first `askSources` call did not deliver. The signal aborts when the block is no
   * longer wanted.
   */
  readonly onMissed: (cid: CID, signal: AbortSignal) => void
  /** Called for each block that was stored on this node. */
  readonly onStored: (cid: CID) => void
}

interface Want {
  readonly cid: CID
  /** The signal of the first request, which all blocks of a DAG walk share. */
  readonly caller: object
  /**
   * The callbacks to run if the first request to the sources does not deliver the block. Undefined after that has
   * happened.
   */
  onMissed: (() => void)[] | undefined
  readonly waiting: Set<{ readonly resolve: (bytes: Uint8Array) => void; readonly reject: (error: unknown) => void }>
  /** Aborted when the block is no longer wanted. */
  readonly ended: AbortController
}

export class Exchange {
  readonly #components: ExchangeComponents
  readonly #wants = new Map<string, Want>()
  /** The running calls of `askOnce`, each with its block once that has arrived. */
  readonly #tries = new Map<string, { asked?: Promise<void>; bytes?: Uint8Array }>()
  readonly #stopped = new AbortController()
  /** The running pauses before the sources are asked again, keyed by their duration in ms. */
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
   * Fetches and verifies a block. There is no timeout: it waits until the block arrives or the signal aborts.
   *
   * @param supply - requests the block from strangers. It is called only if the sources do not deliver the block
   */
  async want(cid: CID, signal: AbortSignal, supply?: AskStrangers): Promise<Uint8Array> {
    signal.throwIfAborted()
    this.#stopped.signal.throwIfAborted()
    // The empty block, which an empty file has, is never requested, because Kubo would not send it.
    if (matchesCid(cid, NO_BYTES)) return NO_BYTES
    const key = blockKey(cid)
    const running = this.#wants.get(key)
    const want: Want = running ?? {
      cid,
      caller: signal,
      onMissed: [],
      waiting: new Set(),
      ended: new AbortController()
    }
    const { waiting, ended } = want
    const waiter = Promise.withResolvers<Uint8Array>()
    const stopWaiting = () => waiter.reject(signal.reason)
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
      // The waiter must be registered before this call, because the block may arrive synchronously.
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

  /** Asks only the sources for a block, and only once. Resolves to undefined if they do not deliver it. */
  async askOnce(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    signal.throwIfAborted()
    this.#stopped.signal.throwIfAborted()
    const key = blockKey(cid)
    const attempt = this.#tries.get(key) ?? {}
    // The attempt must be registered before the request, because the block may arrive synchronously.
    this.#tries.set(key, attempt)
    attempt.asked ??= this.#components.askSources(cid, signal)
    await attempt.asked
    this.#tries.delete(key)
    return attempt.bytes
  }

  /**
   * Requests the missing blocks from the sources immediately, without waiting for the next retry. Call this when a
   * source has connected.
   */
  askSourcesNow(): void {
    for (const { cid, caller, ended, onMissed } of [...this.#wants.values()]) {
      if (onMissed === undefined) void this.#components.askSources(cid, ended.signal, false, caller)
    }
  }

  /** Must be called when a verified block has arrived from another node. */
  received(cid: CID, bytes: Uint8Array): void {
    const key = blockKey(cid)
    const attempt = this.#tries.get(key)
    // The only caller of `want` may free the buffer, so the two cannot share it.
    if (attempt !== undefined) attempt.bytes = this.#wants.has(key) ? new Uint8Array(bytes) : bytes
    this.#settle(key, bytes)
  }

  /** Must be called when a block was stored on this node. Completes all pending requests for the block. */
  stored(cid: CID, bytes: Uint8Array | undefined): void {
    // The bytes are copied, because an upload frees the buffers of its blocks.
    if (this.#wants.size > 0 && bytes !== undefined && this.#wants.has(blockKey(cid)))
      this.#settle(blockKey(cid), new Uint8Array(bytes))
    this.#components.onStored(cid)
  }

  /** Returns the CIDs of the blocks that pending requests are waiting for. */
  wanted(): CID[] {
    return Array.from(this.#wants.values(), ({ cid }) => cid)
  }

  /** Rejects all pending requests for a block with this error. */
  fail(cid: CID, error: Error): void {
    for (const { reject } of this.#wants.get(blockKey(cid))?.waiting ?? []) reject(error)
  }

  /**
   * Like `stored`, for a block whose bytes are not in memory. `read` is called only if a request is waiting for the
   * block.
   */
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

  /**
   * Keeps asking the sources for a block, because a source that lacked it or did not answer in time may be able to send
   * it later. Stops after the current pause once the signal has aborted. Never rejects.
   */
  async #askSourcesAgain({ cid, caller, ended: { signal } }: Want): Promise<void> {
    for (let count = 0; ; count++) {
      await this.#sharedPause(backoffMs(FIRST_SOURCES_PAUSE_MS, LONGEST_SOURCES_PAUSE_MS, count))
      if (signal.aborted) return
      await this.#components.askSources(cid, signal, false, caller)
    }
  }

  /**
   * Returns a pause that is shared by all blocks with the same delay, so that their retries are combined into one
   * request. The pause cannot be aborted, because aborting a timer costs more than processing a small block.
   */
  #sharedPause(pauseMs: number): Promise<unknown> {
    return getOrCreate(this.#pauses, pauseMs, () =>
      pause(pauseMs - (performance.now() % pauseMs), undefined, { ref: false }).then(() => this.#pauses.delete(pauseMs))
    )
  }

  async #ask(want: Want): Promise<void> {
    const { cid, ended } = want
    await this.#components.askSources(cid, ended.signal, true, want.caller)
    if (ended.signal.aborted) return
    for (const onMissed of want.onMissed ?? []) onMissed()
    want.onMissed = undefined
    this.#components.onMissed(cid, ended.signal)
    await this.#askSourcesAgain(want)
  }
}
