/**
 * Reads single blocks from the members of the cluster, for downloads that must not fetch anything from the IPFS
 * network. That applies to every download by an owner, and to the download of a CID that has no pin of its own, such as
 * an inner block of a file.
 *
 * Anybody can request any CID, so the load on the members must be limited. The CIDs of concurrent requests are
 * collected into batches, called *rounds*, and the rate of rounds is limited.
 *
 * The gateway, the REST API and Kubo's API each have their own locator, so that a flood of unknown CIDs on the public
 * gateway does not fill the queues of the other two.
 */

import { errorMessage, pause } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { markShared, matchesCid } from '@quorate/ipfs/dag'
import type { BlockReader, ReadPurpose } from '@quorate/ports'
import type { CID } from 'multiformats/cid'

/**
 * Maximum number of batches of CIDs (*rounds*) for which one locator asks the members at a time. All locators together
 * are also bound by the block reader's limit of 16 concurrent reads for downloads.
 */
const MAX_ROUNDS = 4
const CIDS_PER_ROUND = 32
const MAX_WAITING = 1024
/**
 * The pause after a batch of CIDs in which some block was not found. It limits the load that requests for unknown CIDs
 * cause. With `MAX_ROUNDS` batches at a time, one locator sends a member at most 40 such batches per second.
 */
const PAUSE_MS = 100

/** A block for which one or more requests wait. */
interface PendingBlock extends PromiseWithResolvers<Uint8Array | undefined> {
  readonly cid: CID
  /** Set if several requests are waiting for this block. None of them may then free the block's buffer. */
  isShared?: true
}

const timedOut = (cid: CID, cause: unknown): ApiError =>
  new ApiError(
    'ipfs-timeout',
    `cannot tell whether the cluster holds ${cid}, because ${errorMessage(cause)}. Try again later`
  )

export class BlockLocator {
  readonly #blocks: BlockReader
  readonly #stopping: AbortSignal
  readonly #purpose: ReadPurpose
  /** The blocks for which the members have not been asked yet, by CID, oldest first. */
  readonly #waiting = new Map<string, PendingBlock>()
  #roundCount = 0

  constructor(blocks: BlockReader, stopping: AbortSignal, purpose: ReadPurpose = 'download') {
    this.#purpose = purpose
    this.#blocks = blocks
    this.#stopping = stopping
  }

  /**
   * Reads a block from any member that has it, and verifies it against its CID.
   *
   * @returns undefined if no member has the block
   * @throws {ApiError} `rate-limited` if too many requests are waiting; `ipfs-timeout` if a member that may have the
   *   block has not responded
   */
  async get(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    signal.throwIfAborted()
    const key = cid.toString()
    let pending = this.#waiting.get(key)
    if (pending === undefined) {
      if (this.#waiting.size >= MAX_WAITING)
        throw new ApiError('rate-limited', `cannot look for ${cid}: ${MAX_WAITING} other requests wait for the members`)
      pending = { cid, ...Promise.withResolvers<Uint8Array | undefined>() }
      this.#waiting.set(key, pending)
      if (this.#roundCount < MAX_ROUNDS) void this.#work()
    } else pending.isShared = true
    return await pending.promise
  }

  async #work(): Promise<void> {
    this.#roundCount++
    while (this.#waiting.size > 0) {
      const round = new Map(this.#waiting.entries().take(CIDS_PER_ROUND))
      for (const key of round.keys()) this.#waiting.delete(key)
      await this.#ask(round)
      if (round.size > 0) await pause(PAUSE_MS, this.#stopping)
    }
    this.#roundCount--
  }

  /**
   * Asks the members for one batch of blocks, and resolves or rejects the promise of each block. Afterwards, `round`
   * contains only the blocks that were not found.
   */
  async #ask(round: Map<string, PendingBlock>): Promise<void> {
    try {
      this.#stopping.throwIfAborted()
      const cids = [...round.values()].map(({ cid }) => cid)
      for await (const { cid, bytes } of this.#blocks.read(this.#purpose, cids, this.#stopping)) {
        if (bytes === undefined || !matchesCid(cid, bytes)) continue
        const key = cid.toString()
        const pending = round.get(key)
        if (pending?.isShared) markShared(bytes)
        pending?.resolve(bytes)
        round.delete(key)
      }
    } catch (error) {
      // A storing member is not allowed to ask other members for blocks. Treat that refusal as "not found" instead of
      // as an error.
      const isAnswer = !this.#stopping.aborted && codeOf(error) === 'forbidden'
      for (const { cid, reject } of isAnswer ? [] : round.values())
        reject(this.#stopping.reason ?? (codeOf(error) === 'ipfs-timeout' ? timedOut(cid, error) : error))
    }
    for (const pending of round.values()) pending.resolve(undefined)
  }
}
