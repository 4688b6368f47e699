/**
 * Reads blocks from the other members for requests whose root is not a pin, such as an inner block of a file. Anybody can ask for any CID, so the
 * questions to the members are collected and paced. Created by `gateway.ts`.
 */

import { pause } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { markShared, matchesCid } from '@quorate/ipfs/dag'
import type { BlockReader } from '@quorate/ports'
import type { CID } from 'multiformats/cid'

/** The three listeners that serve content share the 12 reads that a peer allows for downloads. */
const MAX_ROUNDS = 4
const CIDS_PER_ROUND = 32
const MAX_WAITING = 1024
/** The pause after a round with an unknown CID. So a member gets at most 40 such rounds in a second from this peer. */
const PAUSE_MS = 100
/** The longest time without a block. A member that hangs or is down would be awaited for much longer. */
const ROUND_TIMEOUT_MS = 5000

interface Wish extends PromiseWithResolvers<Uint8Array | undefined> {
  readonly cid: CID
  /** Whether several requests wait for it. None of them may then free the memory of the block. */
  isShared?: true
}

const timedOut = (cid: CID): ApiError =>
  new ApiError(
    'ipfs-timeout',
    `cannot tell whether the cluster holds ${cid}, because a member has not answered within ${ROUND_TIMEOUT_MS / 1000} seconds. Try again later`
  )

export class NearBlocks {
  readonly #blocks: BlockReader
  readonly #stopping: AbortSignal
  /** By CID, the oldest first. */
  readonly #waiting = new Map<string, Wish>()
  #roundCount = 0

  constructor(blocks: BlockReader, stopping: AbortSignal) {
    this.#blocks = blocks
    this.#stopping = stopping
  }

  /**
   * @returns undefined if no member has the block
   * @throws {ApiError} `rate-limited` if too many requests wait; `ipfs-timeout` if a member that may have the block has not answered
   */
  async get(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    signal.throwIfAborted()
    const key = cid.toString()
    let wish = this.#waiting.get(key)
    if (wish === undefined) {
      if (this.#waiting.size >= MAX_WAITING)
        throw new ApiError('rate-limited', `cannot look for ${cid}: ${MAX_WAITING} other requests wait for the members`)
      wish = { cid, ...Promise.withResolvers<Uint8Array | undefined>() }
      this.#waiting.set(key, wish)
      if (this.#roundCount < MAX_ROUNDS) void this.#work()
    } else wish.isShared = true
    return await wish.promise
  }

  async #work(): Promise<void> {
    this.#roundCount++
    while (this.#waiting.size > 0) {
      const wishes = new Map(this.#waiting.entries().take(CIDS_PER_ROUND))
      for (const key of wishes.keys()) this.#waiting.delete(key)
      await this.#ask(wishes)
      if (wishes.size > 0) await pause(PAUSE_MS, this.#stopping)
    }
    this.#roundCount--
  }

  /** Settles each wish, and removes those whose block was found. */
  async #ask(wishes: Map<string, Wish>): Promise<void> {
    const timeout = new AbortController()
    const timer = setTimeout(() => timeout.abort(), ROUND_TIMEOUT_MS)
    const abort = (): void => timeout.abort()
    this.#stopping.addEventListener('abort', abort)
    try {
      this.#stopping.throwIfAborted()
      const cids = [...wishes.values()].map(({ cid }) => cid)
      for await (const { cid, bytes } of this.#blocks.read('download', cids, timeout.signal)) {
        if (bytes === undefined || !matchesCid(cid, bytes)) continue
        const key = cid.toString()
        const wish = wishes.get(key)
        if (wish?.isShared) markShared(bytes)
        wish?.resolve(bytes)
        wishes.delete(key)
        timer.refresh()
      }
    } catch (error) {
      // A member that only stores may not ask the others.
      const isAnswer = !this.#stopping.aborted && codeOf(error) === 'forbidden'
      for (const { cid, reject } of isAnswer ? [] : wishes.values())
        reject(this.#stopping.reason ?? (timeout.signal.aborted ? timedOut(cid) : error))
    } finally {
      clearTimeout(timer)
      this.#stopping.removeEventListener('abort', abort)
    }
    for (const wish of wishes.values()) wish.resolve(undefined)
  }
}
