/**
 * Sends the blocks of an upload to trusted nodes while the upload is still arriving. `uploads.ts` has one for each
 * upload; `pushed-blocks.ts` receives the blocks.
 *
 * This only saves time. If a node is slow, full or unreachable, this stops sending to it, and the node fetches the missing blocks when it
 * pins the root. The queue of a node keeps a few megabytes of blocks in memory. Further blocks are read from disk when they are sent, so a
 * slow node costs little memory.
 */

import type { Logger } from '@quorate/base'
import { freeBytes, Wakeup } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import type { DirectLinks } from '../direct/direct-links.ts'
import type { LocalBlocks } from './bitswap-server.ts'
import { encodeRecord, encodeUploadId } from './block-frames.ts'

/** Blocks of this size in total fill a message: four of the usual size. */
const FULL_BYTES = 1024 * 1024
/** The same with their headers. */
const MESSAGE_BYTES = FULL_BYTES + 1024
/** Unanswered messages to one node. Four keep a link with a latency of 100 ms busy at about 40 MB/s. */
const CONCURRENT_CALLS = 4
/** A queue with more bytes in memory than this gets only CIDs, and so does every queue if all together have more than the second limit. */
const HELD_BYTES = 16 * 1024 * 1024
const ALL_HELD_BYTES = 64 * 1024 * 1024
/** The upload waits while the fastest nodes have more bytes than this in their queues. */
const WAITING_BYTES = 4 * 1024 * 1024
/** `room` does not wait for nodes that have accepted no message for this time. */
const STALLED_MS = 100
/** A node with more blocks in its queue gets no more of this upload. */
const MAX_BEHIND = 100_000
/** `finish` stops waiting when no node has accepted a message for this time. */
const SILENCE_MS = 2000
/** Once enough nodes have all blocks, the others get this share of the time spent so far to finish, and at least 100 ms. */
const EXTRA_SHARE = 0.2
const LEAST_EXTRA_MS = 100
const CALL_TIMEOUT_MS = 30_000

interface QueuedBlock {
  readonly cid: CID
  /** Undefined if the block must be read from disk. */
  readonly held: HeldBlock | undefined
}

interface HeldBlock {
  readonly bytes: Uint8Array
  /** The queues and calls that need the bytes, which are freed at 0. Infinite if the caller keeps them. */
  users: number
}

interface Target {
  readonly node: string
  /** Blocks that were not sent yet, oldest first. */
  queue: QueuedBlock[]
  /** The bytes of the blocks in `queue`. */
  heldBytes: number
  calls: number
  isGivenUp: boolean
}

export interface BlockPusherComponents {
  readonly rpc: RpcEndpoint
  readonly direct: Pick<DirectLinks, 'put'>
  readonly blocks: LocalBlocks
  readonly logger: Logger
  /** The bytes in the queues of all uploads. */
  readonly held: { bytes: number }
}

export class BlockPusher {
  readonly #components: BlockPusherComponents
  readonly #id: Uint8Array
  readonly #targets: readonly Target[]
  readonly #startMs = performance.now()
  #progressAtMs = this.#startMs
  #isFinishing = false
  readonly #changed = new Wakeup()

  /** @param id - unique among the running uploads of this node */
  constructor(components: BlockPusherComponents, id: number, nodes: readonly string[]) {
    this.#components = components
    this.#id = encodeUploadId(id)
    this.#targets = nodes.map((node) => ({ node, queue: [], heldBytes: 0, calls: 0, isGivenUp: false }))
  }

  /** Queues a block that is stored on this node. @param isOwned - the caller does not use the bytes again */
  add(cid: CID, bytes: Uint8Array, isOwned = false): void {
    const held = { bytes, users: isOwned ? 1 : Number.POSITIVE_INFINITY }
    for (const target of this.#targets) {
      if (target.isGivenUp) continue
      const isHeld = target.heldBytes < HELD_BYTES && this.#components.held.bytes < ALL_HELD_BYTES
      if (isHeld) {
        this.#hold(target, bytes.length)
        held.users++
      }
      target.queue.push({ cid, held: isHeld ? held : undefined })
      if (target.queue.length > MAX_BEHIND) this.#giveUp(target, 'its queue is full')
      else this.#send(target)
    }
    release(held)
  }

  /** Slows the upload down to the speed of `count` nodes, so that their blocks need not be read from disk. */
  async room(count: number): Promise<void> {
    const isBehind = (): boolean => {
      const open = this.#targets.filter((target) => !target.isGivenUp)
      const inTime = open.filter(({ heldBytes }) => heldBytes < WAITING_BYTES)
      return inTime.length < Math.min(count, open.length)
    }
    while (isBehind() && performance.now() - this.#progressAtMs < STALLED_MS) await this.#changed.wait(STALLED_MS)
  }

  /**
   * Resolves when `count` nodes have all blocks and the extra time of the others is over, or when no node makes progress. Discards what was
   * not sent.
   */
  async finish(count: number, signal: AbortSignal): Promise<void> {
    this.#isFinishing = true
    for (const target of this.#targets) this.#send(target)
    let enoughAtMs: number | undefined
    for (;;) {
      const open = this.#targets.filter((target) => !target.isGivenUp && !isDone(target))
      if (open.length === 0 || signal.aborted) break
      const nowMs = performance.now()
      const done = this.#targets.filter((target) => !target.isGivenUp && isDone(target)).length
      if (done >= count) enoughAtMs ??= nowMs
      const extraMs = Math.max(LEAST_EXTRA_MS, ((enoughAtMs ?? 0) - this.#startMs) * EXTRA_SHARE)
      const untilMs = Math.min(
        this.#progressAtMs + SILENCE_MS,
        enoughAtMs === undefined ? Number.POSITIVE_INFINITY : enoughAtMs + extraMs
      )
      if (nowMs >= untilMs) break
      await this.#changed.wait(untilMs - nowMs, signal)
    }
    for (const target of this.#targets) this.#clear(target)
  }

  /** Tells the nodes that the upload is over. From then on, only a pin protects its blocks from their garbage collection. */
  end(): void {
    for (const target of this.#targets) {
      this.#clear(target)
      target.isGivenUp = true
      this.#components.rpc.call(target.node, 'end', this.#id, { timeoutMs: CALL_TIMEOUT_MS }).catch(() => undefined)
    }
  }

  /** While other calls are unanswered, blocks wait until they fill a message. Blocks that must be read from disk do not wait. */
  #isDue({ queue, heldBytes }: Target, otherCalls: number): boolean {
    if (queue.length === 0) return false
    return otherCalls === 0 || this.#isFinishing || heldBytes >= FULL_BYTES || queue[0]!.held === undefined
  }

  /** Sends the queue after this turn of the event loop, so that small blocks share a message. */
  #send(target: Target): void {
    if (target.calls >= CONCURRENT_CALLS || !this.#isDue(target, target.calls)) return
    target.calls++
    setImmediate(() => void this.#sendQueue(target))
  }

  /** Never rejects. */
  async #sendQueue(target: Target): Promise<void> {
    try {
      while (this.#isDue(target, target.calls - 1)) {
        const { parts, blocks } = this.#nextMessage(target)
        const { direct, rpc } = this.#components
        const sending = direct.put(target.node, parts)
        await (sending ?? rpc.call(target.node, 'put', parts, { timeoutMs: CALL_TIMEOUT_MS }))
        // Bytes that went over libp2p are not freed, because a node can answer while libp2p still holds them.
        if (sending !== undefined) for (const block of blocks) release(block)
        this.#progressAtMs = performance.now()
        this.#changed.wake()
      }
    } catch (error) {
      this.#giveUp(target, (error as Error).message)
    }
    target.calls--
    this.#changed.wake()
  }

  #nextMessage(target: Target): { readonly parts: readonly Uint8Array[]; readonly blocks: readonly HeldBlock[] } {
    const blocks: HeldBlock[] = []
    const parts: Uint8Array[] = [this.#id]
    let count = 0
    for (let bytes = 0; count < target.queue.length && bytes < MESSAGE_BYTES; count++) {
      const { cid, held } = target.queue[count] as QueuedBlock
      const block = held?.bytes ?? this.#components.blocks.get(cid)
      if (block !== undefined && bytes > 0 && bytes + block.length > MESSAGE_BYTES) break
      if (held !== undefined) this.#hold(target, -held.bytes.length)
      if (block === undefined) continue
      blocks.push(held ?? { bytes: block, users: 1 })
      for (const part of encodeRecord({ cid, bytes: block })) {
        parts.push(part)
        bytes += part.length
      }
    }
    target.queue.splice(0, count)
    return { parts, blocks }
  }

  #giveUp(target: Target, reason: string): void {
    if (!target.isGivenUp) {
      this.#components.logger.debug({ peer: target.node, reason }, 'stopped copying an upload to a trusted IPFS node')
    }
    target.isGivenUp = true
    this.#clear(target)
  }

  #hold(target: Target, bytes: number): void {
    target.heldBytes += bytes
    this.#components.held.bytes += bytes
  }

  #clear(target: Target): void {
    target.queue = []
    this.#hold(target, -target.heldBytes)
  }
}

function release(block: HeldBlock): void {
  if (--block.users === 0) freeBytes(block.bytes)
}

const isDone = ({ queue, calls }: Target): boolean => queue.length === 0 && calls === 0
