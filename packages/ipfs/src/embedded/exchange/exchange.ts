/**
 * Tracks the blocks that this node is waiting for, and decides in which order other nodes are asked for them. The
 * sources (the known nodes of this cluster and of connected datacenters) are asked first, over the block protocol
 * (`block-client.ts`). If they do not send the block, other nodes are asked by bitswap (`bitswap-client.ts`), and the
 * request to the sources is retried from time to time.
 *
 * All callers that want the same block share one entry. The entry is completed when the block arrives by any route,
 * including an upload. A block that the sources deliver at once needs no signal, listener or timer of its own.
 */

import { backoffMs, pause } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { blockKey, matchesCid } from '../../dag/cids.ts'
import { IpfsUnavailableError } from '../../errors.ts'

/**
 * The pause before the sources are asked again for a missing block. It starts at the first value and doubles up to the
 * second.
 */
const FIRST_SOURCES_PAUSE_MS = 125
const LONGEST_SOURCES_PAUSE_MS = 30_000

/** These two are created once, because creating an error takes as long as processing a small block. */
const ENDED = new DOMException('the block is not wanted any more', 'AbortError')
const NOT_AT_HAND = new Error('no source has sent the block at the first request')

const NO_BYTES = new Uint8Array(0)

/**
 * Requests a block from strangers (nodes that are not sources), and keeps trying until the signal aborts. Never
 * rejects.
 */
export type AskStrangers = (cid: CID, signal: AbortSignal) => Promise<void> | void

export interface ExchangeComponents {
  /** See `BlockClient.ask`. */
  readonly askSources: (cid: CID, caller: object, maySkip?: boolean) => Promise<void>
  /**
   * Called once for each block that the first `askSources` call did not deliver. The signal aborts when the block is no
   * longer wanted.
   */
  readonly onMissed: (cid: CID, signal: AbortSignal) => void
  /** Called for each block that was stored on this node. */
  readonly onStored: (cid: CID) => void
}

/** Requests a block that the sources do not deliver. With the value `nobody`, the request fails instead. */
export type Fallback = AskStrangers | 'nobody' | undefined

interface Want {
  readonly cid: CID
  readonly key: string
  /** The signal of the first request, which all blocks of a DAG walk share. */
  readonly caller: AbortSignal
  readonly waiters: Set<Waiter>
  isAsked: boolean
  /** Set once the sources have not delivered the block, and aborted when the block is no longer wanted. */
  missed: AbortController | undefined
}

interface Waiter {
  readonly want: Want
  readonly signal: AbortSignal
  readonly fallback: Fallback
  readonly onBlock: (bytes: Uint8Array) => void
  readonly reject: (error: unknown) => void
  supplying: AbortController | undefined
}

export class Exchange {
  readonly #components: ExchangeComponents
  readonly #wants = new Map<string, Want>()
  readonly #bySignal = new Map<AbortSignal, Set<Waiter>>()
  #stopped: Error | undefined
  /** The running pauses before the sources are asked again, keyed by their duration in ms. */
  readonly #pauses = new Map<number, Promise<unknown>>()

  constructor(components: ExchangeComponents) {
    this.#components = components
  }

  stop(): void {
    this.#stopped = new IpfsUnavailableError('the IPFS node is stopping')
    for (const cid of this.wanted()) this.fail(cid, this.#stopped)
  }

  /**
   * Fetches and verifies a block. There is no timeout: it waits until the block arrives or the signal aborts.
   *
   * @param take - gets the block while its batch is being processed, and returns the result. It must copy what it keeps
   */
  want<T>(cid: CID, signal: AbortSignal, take: (bytes: Uint8Array) => T, fallback?: Fallback): Promise<T> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      if (this.#stopped !== undefined) throw this.#stopped
      // The empty block, which an empty file has, is never requested, because Kubo would not send it.
      if (matchesCid(cid, NO_BYTES)) return resolve(take(NO_BYTES))
      const key = blockKey(cid)
      const create = (): Want => ({ cid, key, caller: signal, waiters: new Set(), isAsked: false, missed: undefined })
      const want = this.#wants.getOrInsertComputed(key, create)
      const onBlock = (bytes: Uint8Array): void => resolve(take(bytes))
      const waiter: Waiter = { want, signal, fallback, onBlock, reject, supplying: undefined }
      // The waiter must be registered before the sources are asked, because the block may arrive synchronously.
      want.waiters.add(waiter)
      if (!this.#bySignal.has(signal)) signal.addEventListener('abort', this.#onAbort)
      this.#bySignal.getOrInsertComputed(signal, () => new Set()).add(waiter)
      if (fallback === 'nobody')
        void this.#components.askSources(cid, signal).then(() => this.#reject(waiter, NOT_AT_HAND))
      else if (want.missed !== undefined) supply(waiter)
      else if (!want.isAsked) void this.#ask(want)
    })
  }

  /** @param key - the `blockKey` of a block */
  isWanted(key: string): boolean {
    return this.#wants.has(key)
  }

  /** Returns the CIDs of the blocks that pending requests are waiting for. */
  wanted(): CID[] {
    return Array.from(this.#wants.values(), ({ cid }) => cid)
  }

  /**
   * Requests the missing blocks from the sources immediately, without waiting for the next retry. Call this when a
   * source has connected.
   */
  askSourcesNow(): void {
    for (const { cid, caller, missed } of [...this.#wants.values()])
      if (missed !== undefined) void this.#components.askSources(cid, caller)
  }

  /** Must be called when a verified block has arrived from another node. No reference to the bytes is kept. */
  received(cid: CID, bytes: Uint8Array): void {
    const want = this.#wants.size === 0 ? undefined : this.#wants.get(blockKey(cid))
    // All waiters leave first, because one that stores the block calls `stored`.
    for (const waiter of [...(want?.waiters ?? [])].filter((one) => this.#leave(one))) {
      try {
        waiter.onBlock(bytes)
      } catch (error) {
        waiter.reject(error)
      }
    }
  }

  /** Must be called when a block was stored or found on this node. `read` is called only if the block is wanted. */
  stored(cid: CID, read: () => Uint8Array | undefined): void {
    const bytes = this.#wants.size > 0 && this.#wants.has(blockKey(cid)) ? read() : undefined
    if (bytes !== undefined) this.received(cid, bytes)
    this.#components.onStored(cid)
  }

  /** Rejects all pending requests for a block with this error. */
  fail(cid: CID, error: Error): void {
    for (const waiter of this.#wants.get(blockKey(cid))?.waiters ?? []) this.#reject(waiter, error)
  }

  readonly #onAbort = ({ target }: Event): void => {
    for (const waiter of this.#bySignal.get(target as AbortSignal) ?? []) this.#reject(waiter, waiter.signal.reason)
  }

  #reject(waiter: Waiter, error: unknown): void {
    if (this.#leave(waiter)) waiter.reject(error)
  }

  /** Ends what was begun for a waiter. Returns false if it has left already. */
  #leave(waiter: Waiter): boolean {
    const { want, signal } = waiter
    if (!want.waiters.delete(waiter)) return false
    const siblings = this.#bySignal.get(signal)!
    siblings.delete(waiter)
    if (siblings.size === 0 && this.#bySignal.delete(signal)) signal.removeEventListener('abort', this.#onAbort)
    if (want.waiters.size === 0 && this.#wants.delete(want.key)) want.missed?.abort(ENDED)
    waiter.supplying?.abort(ENDED)
    return true
  }

  /** Asks the sources, then the strangers, and then the sources again until the block arrives. Never rejects. */
  async #ask(want: Want): Promise<void> {
    const { cid, caller, waiters } = want
    want.isAsked = true
    await this.#components.askSources(cid, caller, true)
    if (waiters.size === 0) return
    want.missed = new AbortController()
    for (const waiter of waiters) supply(waiter)
    if (waiters.size > 0) this.#components.onMissed(cid, want.missed.signal)
    for (let count = 0; ; count++) {
      await this.#sharedPause(backoffMs(FIRST_SOURCES_PAUSE_MS, LONGEST_SOURCES_PAUSE_MS, count))
      if (waiters.size === 0) return
      await this.#components.askSources(cid, caller)
    }
  }

  /**
   * Returns a pause that is shared by all blocks with the same delay, so that their retries are combined into one
   * request. The pause cannot be aborted, because aborting a timer costs more than processing a small block.
   */
  #sharedPause(pauseMs: number): Promise<unknown> {
    return this.#pauses.getOrInsertComputed(pauseMs, () =>
      pause(pauseMs - (performance.now() % pauseMs), undefined, { ref: false }).then(() => this.#pauses.delete(pauseMs))
    )
  }
}

function supply(waiter: Waiter): void {
  if (typeof waiter.fallback !== 'function') return
  waiter.supplying = new AbortController()
  void waiter.fallback(waiter.want.cid, waiter.supplying.signal)
}
