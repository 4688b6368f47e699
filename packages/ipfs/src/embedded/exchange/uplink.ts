/**
 * Paces the blocks that this node sends to known nodes, so that they leave room for consensus and small requests
 * (decision 0087). TCP alone fills the queue of a slow link, which can delay every other packet by seconds.
 *
 * The bytes on their way to a node are limited to a *window*: what the link delivers in one round trip plus
 * `QUEUE_MS`. Each node's window follows its share of the link, so all of them together queue about that much time.
 * A *probe* is an empty call behind the blocks. Its answer shows that they have arrived, and how long they took.
 */

import { BoundedMap, Deadline, Semaphore, type SendLimit, untilAborted, Wakeup } from '@quorate/base'
import { IpfsRequestError } from '../../errors.ts'

const QUEUE_MS = 250
const FIRST_WINDOW_BYTES = 512 * 1024
const LEAST_WINDOW_BYTES = 64 * 1024
const MAX_WINDOW_BYTES = 32 * 1024 * 1024
/** One answer can be misleading, because a link may let a short burst pass at a higher rate. */
const MAX_GROWTH = 2
/** A smaller message never waits for the window, because it probably belongs to a small request. */
const SMALL_BYTES = 32 * 1024
/** After such a pause the link is measured again. */
const IDLE_MS = 10_000
const MAX_NODES = 256
/** The most bytes that wait for one node. */
const MAX_WAITING_BYTES = 32 * 1024 * 1024
const PROBE_TIMEOUT_MS = 30_000

/** Resolves when a node has received everything that was sent to it, or cannot be reached. Never rejects. */
type Probe = (node: string, signal: AbortSignal) => Promise<unknown>

class Flow {
  windowBytes = FIRST_WINDOW_BYTES
  usedMs = performance.now()
  waitingBytes = 0
  readonly #sendProbe: () => Promise<unknown>
  /** Totals. `#arrivedBytes <= #probedBytes <= #sentBytes` */
  #sentBytes = 0
  #probedBytes = 0
  #arrivedBytes = 0
  #roundTripMs = Number.POSITIVE_INFINITY
  readonly #turn = new Semaphore(1)
  readonly #arrived = new Wakeup()

  constructor(sendProbe: () => Promise<unknown>) {
    this.#sendProbe = sendProbe
  }

  async admit(bytes: number, limit: SendLimit, signal: AbortSignal | undefined): Promise<void> {
    if (bytes < SMALL_BYTES && this.#sentBytes === 0) return await limit.take(bytes, 'member', signal)
    // The first probe goes ahead of the blocks, to measure the round trip without their queue.
    if (this.#sentBytes === 0) this.#probe()
    const admit = async (): Promise<void> => {
      while (bytes >= SMALL_BYTES && this.#sentBytes - this.#arrivedBytes >= this.windowBytes) {
        signal?.throwIfAborted()
        await this.#arrived.wait(undefined, signal)
      }
      await limit.take(bytes, 'member', signal)
      this.#sentBytes += bytes
      this.usedMs = performance.now()
      // By then the caller has written its message.
      if (this.#isProbeDue()) setImmediate(() => this.#isProbeDue() && this.#probe())
    }
    await (bytes < SMALL_BYTES ? admit() : this.#turn.run(admit))
  }

  #isProbeDue(): boolean {
    return this.#sentBytes - this.#probedBytes >= this.windowBytes / 4
  }

  #probe(): void {
    const [beganMs, fromBytes, toBytes] = [performance.now(), this.#arrivedBytes, this.#sentBytes]
    const isBehindBlocks = toBytes > this.#probedBytes
    this.#probedBytes = toBytes
    void this.#sendProbe().then(() => {
      const tookMs = Math.max(1, performance.now() - beganMs)
      this.#roundTripMs = Math.min(this.#roundTripMs, tookMs)
      this.#arrivedBytes = Math.max(this.#arrivedBytes, toBytes)
      const share = Math.min((this.#roundTripMs + QUEUE_MS) / tookMs, MAX_GROWTH)
      // A quick answer to few bytes does not show that the link is slow.
      const wantedBytes = Math.max((toBytes - fromBytes) * share, share >= 1 ? this.windowBytes : LEAST_WINDOW_BYTES)
      if (isBehindBlocks) this.windowBytes = Math.min(wantedBytes, MAX_WINDOW_BYTES)
      if (this.#isProbeDue()) this.#probe()
      this.#arrived.wake()
    })
  }
}

export class Uplink {
  readonly #probe: Probe
  readonly #limit: SendLimit
  readonly #flows = new BoundedMap<string, Flow>(MAX_NODES)

  constructor(probe: Probe, limit: SendLimit) {
    this.#probe = probe
    this.#limit = limit
  }

  /** The largest message to a node that keeps the queue short. */
  messageBytes(node: string): number {
    // A probe cannot measure `send_bandwidth`, because the messages wait for it before they leave.
    return Math.min(this.#flowTo(node).windowBytes / 2, (this.#limit.bytesPerSecond * QUEUE_MS) / 1000)
  }

  /**
   * Waits until a message may be sent. The caller must then send it in the same turn of the event loop.
   *
   * @throws {IpfsRequestError} if too many bytes wait already
   */
  async admit(node: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0)
    const flow = this.#flowTo(node)
    if (flow.waitingBytes >= MAX_WAITING_BYTES)
      throw new IpfsRequestError(`${flow.waitingBytes} bytes already wait for the link to node ${node}`)
    flow.waitingBytes += bytes
    try {
      await flow.admit(bytes, this.#limit, signal)
    } finally {
      flow.waitingBytes -= bytes
    }
  }

  #flowTo(node: string): Flow {
    const known = this.#flows.get(node)
    if (known !== undefined && (known.waitingBytes > 0 || performance.now() - known.usedMs < IDLE_MS)) return known
    const flow = new Flow(async () => {
      using deadline = new Deadline(PROBE_TIMEOUT_MS, undefined)
      await untilAborted(this.#probe(node, deadline.signal), deadline.signal).catch(() => undefined)
    })
    this.#flows.set(node, flow)
    return flow
  }
}
