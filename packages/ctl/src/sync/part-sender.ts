/**
 * Sends the blocks of one upload in parts. A part stays in one buffer until the peer has taken it, so the upload
 * continues after a broken connection, and passes a proxy that limits the size of a request.
 */

import { freeBytes } from '@quorate/base'
import {
  type AddedOutput,
  type DifferenceOptions,
  encodeFrames,
  frameLimits,
  type QuorateClient,
  TransportError,
  writeFrameHead
} from '@quorate/client'
import type { Encoder } from './local-folder.ts'
import { isTooLarge, Requests, type SyncContext } from './requests.ts'

/** The first part passes the default limit of nginx. Each part that is taken quickly allows a larger one. */
const PART_BYTES = { first: 900 * 1024, least: 64 * 1024, most: 16 * 1024 * 1024 } as const
const GROWTH = 4
const QUICK_MS = 2000
const WRITE_BYTES = 256 * 1024
const CANCEL_MS = 2000

type PartContext = SyncContext & { readonly client: Pick<QuorateClient, 'uploads'> }

/** How much of the buffer one request has sent. */
interface Sent {
  frames: number
  bytes: number
  isOver: boolean
}

export class PartSender {
  wasInterrupted = false
  readonly #context: PartContext
  readonly #id: string
  readonly #import: ReturnType<Encoder['importFiles']>
  /** The frames that the peer has not confirmed. There is room for a part, and for the frames that did not fit. */
  readonly #buffer = Buffer.allocUnsafeSlow(PART_BYTES.most + 2 * frameLimits.contentBytes + 2 * WRITE_BYTES)
  readonly #view = new DataView(this.#buffer.buffer)
  #length = 0
  /** The size of each frame in the buffer. A text frame has the line of output for the blocks before it. */
  readonly #frames: { readonly bytes: number; readonly output: AddedOutput | undefined }[] = []
  #confirmedFrames = 0
  #root: string | undefined
  #readFailure: { readonly error: unknown } | undefined
  #limit: number = PART_BYTES.first
  #mostBytes: number = PART_BYTES.most

  constructor(context: PartContext, id: string, events: ReturnType<Encoder['importFiles']>) {
    this.#context = context
    this.#id = id
    this.#import = events
  }

  /** Yields each line once the peer has its blocks, and the root once that is pinned. */
  async *send(): AsyncGenerator<AddedOutput> {
    const { uploads } = this.#context.client
    const requests = new Requests(this.#context)
    const run: Requests['run'] = (request) =>
      requests.run((options, failures) => {
        this.wasInterrupted ||= failures > 0
        return request(options, failures)
      })
    let last: AddedOutput | undefined
    let isPinned = false
    try {
      while (this.#root === undefined || this.#frames.length > 0) {
        for (const output of await run((options, failures) => this.#sendPart(options, failures))) {
          if (last !== undefined) yield last
          last = output
        }
      }
      const end = { id: this.#id, from: this.#confirmedFrames, root: this.#root }
      const { shortfall, warning } = (await run((options) => uploads.send(end, encodeFrames([]), options))).root!
      isPinned = true
      yield { ...last!, ...(shortfall && { shortfall }), ...(warning && { warning }) }
    } finally {
      // The command's own signal may be the reason for this.
      if (!isPinned) await uploads.cancel(this.#id, { signal: AbortSignal.timeout(CANCEL_MS) }).catch(() => undefined)
      await this.#import.return('')
    }
  }

  /** Sends one request, and returns the lines for what the peer has taken. It takes nothing of too large a request. */
  async #sendPart(options: DifferenceOptions, failures: number): Promise<AddedOutput[]> {
    const sinceMs = performance.now()
    const sent = { frames: 0, bytes: 0, isOver: false }
    try {
      await this.#context.client.uploads.send({ id: this.#id, from: this.#confirmedFrames }, this.#body(sent), options)
    } catch (error) {
      // If a file cannot be read, the request only reports that it was cut off.
      if (this.#readFailure !== undefined) throw this.#readFailure.error
      if (isTooLarge(error) && sent.frames > 1 && this.#limit > PART_BYTES.least) {
        this.#mostBytes = Math.max(sent.bytes / 2, PART_BYTES.least)
        this.#limit = Math.min(this.#mostBytes, PART_BYTES.first)
        return []
      }
      if (error instanceof TransportError) {
        // A proxy may close the connection before its refusal has arrived.
        this.#mostBytes = Math.min(this.#mostBytes, Math.max(this.#limit / 2, PART_BYTES.first))
        this.#limit = Math.max(Math.min(this.#limit / 2, PART_BYTES.first / (1 + failures)), PART_BYTES.least)
      }
      throw error
    } finally {
      sent.isOver = true
    }
    if (performance.now() - sinceMs < QUICK_MS) this.#limit = Math.min(GROWTH * this.#limit, this.#mostBytes)
    this.#confirmedFrames += sent.frames
    this.#length = this.#buffer.copy(this.#buffer, 0, sent.bytes, this.#length)
    return this.#frames.splice(0, sent.frames).flatMap(({ output }) => output ?? [])
  }

  /** Yields the next frames that fit into a part, and at least one if there is one. It reads the files on the way. */
  async *#body(sent: Sent): AsyncGenerator<Uint8Array> {
    for (let isFull = false; !isFull; ) {
      const start = sent.bytes
      await this.#readUpTo(start + WRITE_BYTES, sent)
      if (sent.isOver) return
      for (let next = this.#frames[sent.frames]; next !== undefined; next = this.#frames[++sent.frames]) {
        isFull = sent.frames > 0 && sent.bytes + next.bytes > this.#limit
        if (isFull) break
        sent.bytes += next.bytes
      }
      if (sent.bytes === start) return
      yield this.#buffer.subarray(start, sent.bytes)
    }
  }

  async #readUpTo(length: number, sent: Sent): Promise<void> {
    try {
      while (this.#length < length && this.#root === undefined && !sent.isOver) {
        const { done, value } = await this.#import.next()
        if (this.#readFailure !== undefined) throw this.#readFailure.error
        if (done === true) this.#root ??= value
        else if ('block' in value) this.#append(value.block.packedCid!, value.block.bytes)
        else this.#append('', Buffer.from(value.output.name), { ...value.output, allocations: [] })
      }
    } catch (error) {
      this.#readFailure ??= { error }
      throw error
    }
  }

  #append(packedCid: string, content: Uint8Array, output?: AddedOutput): void {
    let end = writeFrameHead(this.#view, this.#length, packedCid.length, content.length)
    end += this.#buffer.write(packedCid, end, 'latin1')
    this.#buffer.set(content, end)
    end += content.length
    freeBytes(content)
    this.#frames.push({ bytes: end - this.#length, output })
    this.#length = end
  }
}
