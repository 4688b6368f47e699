/**
 * Pushes the blocks of an upload to the IPFS nodes of other members while the upload is still arriving. `uploads.ts`
 * creates one pusher for each upload, and `pushed-blocks.ts` receives the blocks.
 *
 * Pushing is only an optimization. If a node is slow, full or unreachable, the pusher stops sending to it, and that
 * node fetches the missing blocks when it pins the root. The queue for each node keeps a few megabytes of blocks in
 * memory. Further blocks are read from disk when they are sent, so a slow node costs little memory.
 *
 * Over a slow uplink, only one node gets the blocks, and the others fetch them from it (`push-lead.ts`).
 */

import { freeBytes, type Logger, Semaphore, Wakeup } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import { unpackCid } from '../../dag/cids.ts'
import type { LocalBlocks } from './bitswap-server.ts'
import { encodeRecord, encodeRelayed, encodeUploadId, MAX_CIDS, type ReceivedRecord } from './block-frames.ts'
import type { DirectLinks } from './direct/direct-links.ts'
import { PushLead } from './push-lead.ts'
import type { Uplink } from './uplink.ts'

/** A message is full when its blocks have this total size, which is four blocks of the typical size. */
const FULL_BYTES = 1024 * 1024
/** The size of a full message, including the headers of its blocks. */
const MESSAGE_BYTES = FULL_BYTES + 1024
/**
 * A smaller block counts as this many bytes towards all limits, because its CID and its entries in a queue and in a
 * message take about that much memory.
 */
const LEAST_BLOCK_BYTES = 1024
/**
 * Maximum number of unacknowledged messages to one node. Four messages allow about 40 MB/s on a link with a latency of
 * 100 ms.
 */
const CONCURRENT_CALLS = 4
/**
 * Limits on the block data that is kept in memory: `HELD_BYTES` for one queue, and `ALL_HELD_BYTES` for all queues
 * together. Above either limit only the CID is queued, and the block is read from disk when it is sent.
 */
const HELD_BYTES = 16 * 1024 * 1024
const ALL_HELD_BYTES = 64 * 1024 * 1024
/**
 * A node is behind if its queue has at least this many bytes in memory. `room` pauses the upload while too few nodes
 * keep up.
 */
const WAITING_BYTES = 4 * 1024 * 1024
/** `room` stops slowing the upload down when no node has accepted a message for this long. */
const STALLED_MS = 100
/** If more than this many blocks are queued for a node, the pusher gives up on that node for the rest of the upload. */
const MAX_BEHIND = 100_000
/** `finish` stops waiting when no node has accepted a message for this long. */
const SILENCE_MS = 2000
/**
 * When the required number of nodes have received all blocks, `finish` waits a little longer for the slower nodes. It
 * waits for this fraction of the time that the upload has taken so far, and at least `LEAST_EXTRA_MS`. After a
 * 10-second upload, the slower nodes get 2 more seconds.
 */
const EXTRA_SHARE = 0.2
const LEAST_EXTRA_MS = 100
const CALL_TIMEOUT_MS = 30_000

interface QueuedBlock {
  /** A queue may be long, and a packed CID takes a fraction of the memory of a `CID`. */
  readonly packedCid: string
  /** The size of the block's record in a message, and the total size of the records before it in the upload. */
  readonly size: number
  readonly offset: number
  /** The block's record in memory. Undefined if the block must be read from disk. */
  readonly held: HeldRecord | undefined
}

interface HeldRecord {
  readonly parts: readonly Uint8Array[]
  /** The buffer that the record lies in, if it may be freed once the queues and calls that use it have finished. */
  readonly batch: { readonly buffer: Uint8Array | undefined; users: number }
}

interface Target {
  readonly node: string
  /** Blocks that were not sent yet, oldest first. */
  queue: QueuedBlock[]
  /** The total size of the blocks in `queue` that are kept in memory. */
  heldBytes: number
  /** The offsets at which the unanswered messages begin. */
  readonly unanswered: Set<number>
  calls: number
  isGivenUp: boolean
}

export interface BlockPusherComponents {
  readonly rpc: RpcEndpoint
  readonly direct: Pick<DirectLinks, 'put'> & Partial<Pick<DirectLinks, 'opening'>>
  readonly uplink: Pick<Uplink, 'admit' | 'messageBytes'>
  readonly blocks: LocalBlocks
  readonly isTrusted: (node: string) => boolean
  readonly logger: Logger
  /** The total size of the queued blocks that all uploads together keep in memory. All pushers share this counter. */
  readonly held: { bytes: number }
}

export class BlockPusher {
  readonly #components: BlockPusherComponents
  readonly #id: Uint8Array
  readonly #targets: readonly Target[]
  readonly #startMs = performance.now()
  #progressAtMs = this.#startMs
  #isFinishing = false
  #hasEnded = false
  readonly #changed = new Wakeup()
  readonly #deliveries = new Semaphore(CONCURRENT_CALLS)
  readonly #usesReserve: boolean
  #addedBytes = 0
  readonly #lead = new PushLead<Target>({
    nodes: () => this.#targets.filter(({ isGivenUp }) => !isGivenUp),
    mayLead: ({ node }) => !this.#usesReserve && this.#components.isTrusted(node),
    storedBytes: (target) => this.#storedBytes(target)
  })

  /**
   * @param id - the ID of the upload, which must be unique among the running uploads of this node
   * @param usesReserve - whether the nodes store the blocks even if they are full
   */
  constructor(components: BlockPusherComponents, id: number, nodes: readonly string[], usesReserve = false) {
    this.#components = components
    this.#usesReserve = usesReserve
    this.#id = encodeUploadId(id)
    this.#targets = nodes.map((node) => ({
      node,
      queue: [],
      heldBytes: 0,
      unanswered: new Set(),
      calls: 0,
      isGivenUp: false
    }))
  }

  /**
   * Queues a batch for all target nodes. Its blocks must already be stored on this node.
   *
   * @param buffer - the memory of the batch, if the caller will not use it again, so that the pusher may free it
   */
  add(records: readonly ReceivedRecord[], buffer?: Uint8Array): void {
    const batch = { buffer, users: 1 }
    const queued = records.map(({ packedCid, parts }) => {
      const [offset, size] = [this.#addedBytes, parts.reduce((sum, { length }) => sum + length, 0)]
      this.#addedBytes += size
      return { packedCid, size, offset, held: { parts, batch } }
    })
    for (const target of this.#targets) {
      if (target.isGivenUp) continue
      const isHeld = target.heldBytes < HELD_BYTES && this.#components.held.bytes < ALL_HELD_BYTES
      for (const block of queued) {
        target.queue.push(isHeld ? block : { ...block, held: undefined })
        if (isHeld) this.#hold(target, weightOf(block))
      }
      if (isHeld) batch.users += queued.length
      if (target.queue.length > MAX_BEHIND) this.#giveUp(target, 'its queue is full')
      else this.#send(target)
    }
    release({ parts: [], batch })
  }

  /**
   * Sends blocks of one batch that this node could not store. They bypass the queues, which rely on the disk.
   *
   * @returns whether any node has taken them
   */
  async deliver(records: readonly ReceivedRecord[]): Promise<boolean> {
    const parts = [this.#id, ...joined(records.flatMap((record) => record.parts))]
    const send = async (target: Target): Promise<void> => {
      if (target.isGivenUp) return
      await this.#components.uplink
        .admit(target.node, parts)
        .then(() => this.#components.rpc.call(target.node, 'put', parts, { timeoutMs: CALL_TIMEOUT_MS }))
        .catch((error: Error) => this.#giveUp(target, error.message))
    }
    await this.#deliveries.run(() => Promise.all(this.#targets.map(send)))
    return this.#targets.some(({ isGivenUp }) => !isGivenUp)
  }

  /**
   * Applies backpressure: waits until the queues of at least `count` nodes are short. This slows the upload down to the
   * speed of those nodes, so that their blocks need not be read back from disk.
   */
  async room(count: number): Promise<void> {
    const isBehind = (): boolean => {
      const open = this.#targets.filter((target) => !target.isGivenUp)
      const inTime = open.filter(({ heldBytes }) => heldBytes < WAITING_BYTES)
      return inTime.length < Math.min(count, open.length)
    }
    while (isBehind() && performance.now() - this.#progressAtMs < STALLED_MS) await this.#changed.wait(STALLED_MS)
  }

  /**
   * Sends the remaining blocks, and resolves in the first of these cases:
   *
   * - All nodes have received all blocks.
   * - `count` nodes have received all blocks, and the slower nodes have had some extra time (`EXTRA_SHARE`).
   * - No node has accepted a message for `SILENCE_MS`.
   *
   * Blocks that are still queued at that moment are not sent.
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
        this.#progressAtMs +
          SILENCE_MS +
          2 * Math.max(...open.map(({ node }) => this.#components.rpc.roundTripMs(node))),
        enoughAtMs === undefined ? Number.POSITIVE_INFINITY : enoughAtMs + extraMs + this.#lead.lostMs
      )
      if (nowMs >= untilMs) break
      await this.#changed.wait(untilMs - nowMs, signal)
    }
    for (const target of this.#targets) this.#clear(target)
  }

  /**
   * Tells the nodes that the upload is over. From then on, their garbage collection may delete the upload's blocks
   * unless a pin protects them.
   */
  end(): void {
    this.#hasEnded = true
    for (const target of this.#targets) {
      this.#clear(target)
      target.isGivenUp = true
      this.#sendEnd(target)
    }
  }

  /** Waits for the last message, because blocks that arrive after the end would open the upload again. */
  #sendEnd({ node, calls }: Target): void {
    if (this.#hasEnded && calls === 0)
      this.#components.rpc.call(node, 'end', this.#id, { timeoutMs: CALL_TIMEOUT_MS }).catch(() => undefined)
  }

  /**
   * Whether a message should be sent to a node now. While earlier messages to that node are unanswered, the pusher
   * waits until the queued blocks fill a message. It does not wait if the upload is finishing, or if the next block
   * must be read from disk. A node that fetches from another node waits only until that one has the next block.
   */
  #isDue(target: Target, otherCalls: number): boolean {
    const { queue, heldBytes } = target
    if (queue.length === 0) return false
    const source = this.#lead.sourceOf(target)
    if (source !== undefined) return queue[0]!.offset < this.#storedBytes(source)
    return otherCalls === 0 || this.#isFinishing || heldBytes >= FULL_BYTES || queue[0]!.held === undefined
  }

  #storedBytes({ unanswered, queue }: Target): number {
    return Math.min(...unanswered, queue[0]?.offset ?? this.#addedBytes)
  }

  /** Sends the queue after this turn of the event loop, so that small blocks share a message. */
  #send(target: Target): void {
    if (target.calls >= CONCURRENT_CALLS || !this.#isDue(target, target.calls)) return
    target.calls++
    setImmediate(() => void this.#sendQueue(target))
  }

  /**
   * Sends the queued blocks to a node, message by message, for as long as `#isDue` returns true. Gives up on the node
   * if a call fails. Never rejects.
   */
  async #sendQueue(target: Target): Promise<void> {
    try {
      while (this.#isDue(target, target.calls - 1)) {
        const source = this.#lead.sourceOf(target)
        const blocks = this.#nextBlocks(target, source)
        const { offset } = blocks[0]!
        target.unanswered.add(offset)
        if (source === undefined || !(await this.#pull(target, source, blocks))) await this.#put(target, blocks)
        target.unanswered.delete(offset)
        for (const other of this.#targets) this.#send(other)
        this.#progressAtMs = performance.now()
        this.#changed.wake()
      }
    } catch (error) {
      this.#giveUp(target, (error as Error).message)
    }
    target.calls--
    this.#sendEnd(target)
    this.#changed.wake()
  }

  /** Takes the blocks of one message from the queue. With a `source`, it takes only blocks that are stored there. */
  #nextBlocks(target: Target, source: Target | undefined): readonly QueuedBlock[] {
    const most = Math.min(target.queue.length, source ? MAX_CIDS : FULL_BYTES / LEAST_BLOCK_BYTES)
    const fullBytes = Math.min(MESSAGE_BYTES, this.#components.uplink.messageBytes((source ?? target).node))
    const endOffset = source ? this.#storedBytes(source) : this.#addedBytes
    let count = 0
    for (let bytes = 0; count < most && bytes < fullBytes; count++) {
      const { size, offset, held } = target.queue[count] as QueuedBlock
      if (count > 0 && (offset >= endOffset || bytes + size > MESSAGE_BYTES)) break
      if (held !== undefined) this.#hold(target, -weightOf({ size }))
      bytes += size
    }
    return target.queue.splice(0, count)
  }

  async #put(target: Target, queued: readonly QueuedBlock[]): Promise<void> {
    if (target.isGivenUp) return
    const { direct, rpc, uplink } = this.#components
    const records = queued.map(({ packedCid, held }) => held ?? this.#read(packedCid))
    const parts = [this.#id, ...joined(records.flatMap((record) => record.parts))]
    await direct.opening?.(target.node)
    const sinceMs = performance.now()
    await uplink.admit(target.node, parts)
    if (target.isGivenUp) return
    const sending = this.#usesReserve ? undefined : direct.put(target.node, parts)
    const method = this.#usesReserve ? 'put-reserved' : 'put'
    await (sending ?? rpc.call(target.node, method, parts, { timeoutMs: CALL_TIMEOUT_MS }))
    // The buffers of the sent blocks are freed only after a send over a direct connection (plain TLS, without libp2p).
    // After a send over libp2p that would be unsafe, because libp2p may still reference the buffers when the response
    // arrives.
    if (sending !== undefined) for (const record of records) release(record)
    this.#lead.onSent(target, sizeOf(queued), performance.now() - sinceMs)
  }

  #read(packedCid: string): HeldRecord {
    const cid = unpackCid(packedCid)
    const bytes = this.#components.blocks.get(cid)
    return { parts: bytes === undefined ? [] : encodeRecord({ cid, bytes }), batch: { buffer: bytes, users: 1 } }
  }

  /** Tells a node to fetch blocks from `source`, and returns whether it has. */
  async #pull(target: Target, source: Target, queued: readonly QueuedBlock[]): Promise<boolean> {
    const cids = queued.map(({ packedCid }) => unpackCid(packedCid))
    const request = [this.#id, encodeRelayed([source.node], cids)]
    const timeoutMs = Math.min(this.#lead.fetchMs(sizeOf(queued)), CALL_TIMEOUT_MS)
    try {
      await this.#components.rpc.call(target.node, 'pull', request, { timeoutMs })
    } catch {
      this.#lead.onFailed(target, timeoutMs)
      return false
    }
    for (const { held } of queued) if (held !== undefined) release(held)
    return true
  }

  #giveUp(target: Target, reason: string): void {
    if (!target.isGivenUp) {
      this.#components.logger.debug({ peer: target.node, reason }, 'stopped copying an upload to a trusted IPFS node')
    }
    target.isGivenUp = true
    this.#clear(target)
    this.#lead.onFailed(target)
    for (const other of this.#targets) this.#send(other)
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

function release({ batch }: HeldRecord): void {
  if (--batch.users === 0 && batch.buffer !== undefined) freeBytes(batch.buffer)
}

/** Joins the parts that follow each other in memory, so that a batch leaves in one write. */
function joined(parts: readonly Uint8Array[]): Uint8Array[] {
  const runs: Uint8Array[] = []
  for (let start = 0, end = 0; start < parts.length; start = end) {
    const { buffer, byteOffset } = parts[start]!
    let length = 0
    for (; parts[end]?.buffer === buffer && parts[end]!.byteOffset === byteOffset + length; end++)
      length += parts[end]!.length
    runs.push(new Uint8Array(buffer, byteOffset, length))
  }
  return runs
}

const weightOf = ({ size }: Pick<QueuedBlock, 'size'>): number => Math.max(size, LEAST_BLOCK_BYTES)

const sizeOf = (blocks: readonly QueuedBlock[]): number => blocks.reduce((sum, { size }) => sum + size, 0)

const isDone = ({ queue, calls }: Target): boolean => queue.length === 0 && calls === 0
