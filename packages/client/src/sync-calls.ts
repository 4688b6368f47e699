/** The methods of `QuorateClient.differences`. */

import { readObjectAnswer } from './answers.ts'
import { type BlockFrame, blockFramesType, decodeFrames, encodeFrames } from './api/block-frames.ts'
import type { PinOptions } from './api/pin-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import { routes } from './api/routes.ts'
import { type StoredDifference, type SyncBase, storedDifferenceCodec } from './api/sync-codec.ts'
import type { Payload } from './payloads.ts'
import type { AbortOptions, Requester } from './requester.ts'

type Frames = readonly BlockFrame[] | AsyncIterable<BlockFrame>

/** The folder that a difference replaces, and the CID that the caller expects it to have. */
export type DifferenceTarget = { readonly base: string | undefined } & (
  | {
      readonly path: string
      /** Makes the holders verify and repair their copies. @default false */
      readonly check?: boolean
    }
  | { readonly name: string; readonly pin?: Partial<PinOptions> }
)

function payloadOf(frames: Frames): Payload {
  const again = () => encodeFrames(frames)
  return { contentType: blockFramesType, stream: again(), ...(Array.isArray(frames) && { again }) }
}

/**
 * The requests with which `quorate-ctl sync` and `publish` send only the changes of a folder. The caller builds the
 * frames, as "Sending a difference" in the manual of the HTTP API describes. With a peer older than release 0.14.0,
 * every method fails with `route-not-found`.
 */
export class DifferenceCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Returns the CID of a path in the tree, and which of the given parts the peer still keeps. */
  async base(path: string, parts: readonly string[], options: AbortOptions = {}): Promise<SyncBase> {
    return await this.#send.object(routes.syncBase, {}, { path }, options, { parts })
  }

  /** Reads blocks of the base. The answer may cover only some of the blocks that the frames ask for. */
  async open(target: DifferenceTarget, frames: Frames, options: AbortOptions = {}): Promise<BlockFrame[]> {
    const exchange = await ('path' in target
      ? this.#send.exchange(routes.syncOpen, {}, target, options, payloadOf(frames))
      : this.#send.exchange(routes.openVersion, target, target, options, payloadOf(frames)))
    try {
      const answers: BlockFrame[] = []
      for await (const some of decodeFrames(exchange.response.body)) answers.push(...some)
      return answers
    } finally {
      exchange.close()
    }
  }

  /** Stores a complete DAG for a limited time, so that a later difference for a path can link to it. */
  async part(frames: Frames, options: AbortOptions = {}): Promise<StoredDifference> {
    const exchange = await this.#send.exchange(routes.syncPart, {}, {}, options, payloadOf(frames))
    return await readObjectAnswer(exchange, storedDifferenceCodec)
  }

  /** Sends a difference. A path is switched to its root. For a name, the root becomes a pending version. */
  async send(target: DifferenceTarget, frames: Frames, options: AbortOptions = {}): Promise<StoredDifference> {
    const payload = payloadOf(frames)
    const exchange = await ('path' in target
      ? this.#send.exchange(routes.sync, {}, { check: false, ...target }, options, payload)
      : this.#send.exchange(
          routes.uploadDifference,
          target,
          { base: target.base, pin: { ...defaultPinOptions, ...target.pin } },
          options,
          payload
        ))
    return await readObjectAnswer(exchange, storedDifferenceCodec)
  }
}
