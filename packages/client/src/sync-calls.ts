/** The methods of `QuorateClient.differences` and `QuorateClient.uploads`, whose callers build the blocks. */

import { readObjectAnswer } from './answers.ts'
import { type OpenUpload, type UploadProgress, uploadProgressCodec } from './api/add-codec.ts'
import { type BlockFrame, blockFramesType, decodeFrames, encodeFrames } from './api/block-frames.ts'
import type { PinOptions } from './api/pin-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import type { UploadQuery } from './api/routes/uploads.ts'
import { routes } from './api/routes.ts'
import {
  type StoredDifference,
  type SyncBase,
  type SyncStatus,
  storedDifferenceCodec,
  syncRequestHeader
} from './api/sync-codec.ts'
import type { Payload } from './payloads.ts'
import type { AbortOptions, Requester } from './requester.ts'

/** A `Uint8Array` contains frames that are encoded already. */
type Frames =
  | readonly BlockFrame[]
  | AsyncIterable<BlockFrame>
  | AsyncIterable<Uint8Array>
  | AsyncIterable<BlockFrame | Uint8Array>

/** The folder that a difference replaces, and the CID that the caller expects it to have. */
export type DifferenceTarget = { readonly base: string | undefined } & (
  | {
      readonly path: string
      /** Makes the holders verify and repair their copies. @default false */
      readonly check?: boolean
      /** The cluster remembers this name, and `base` returns it. */
      readonly job?: string | undefined
      /** Overrides the locks of WebDAV clients. @default false */
      readonly breakLocks?: boolean
    }
  | {
      readonly name: string
      readonly pin?: Partial<PinOptions>
      /** As for the publication that follows. It decides by how much an owner may exceed its quota until then. */
      readonly keep?: number
    }
)

export interface DifferenceOptions extends AbortOptions {
  /** A random ID for the request, which `status` takes. */
  readonly id?: string
  /** Called whenever bytes have left or arrived. */
  readonly onProgress?: () => void
}

/** Returns the last arguments of `Requester.exchange`. */
function sending(frames: Frames, options: DifferenceOptions): [AbortOptions, Payload, Record<string, string>] {
  const again = () => encodeFrames(frames)
  const { id, onProgress: onSent } = options
  const payload = { stream: again(), ...(Array.isArray(frames) && { again }), contentType: blockFramesType, onSent }
  return [options, payload, id === undefined ? {} : { [syncRequestHeader]: id }]
}

/**
 * The requests with which `quorate-ctl sync` and `publish` send only the changes of a folder. The caller builds the
 * frames, as "Sending a difference" in the manual of the HTTP API describes.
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

  /** Tells a slow peer from a dead connection. @param request - the ID of a running request */
  async status(request?: string, options: AbortOptions = {}): Promise<SyncStatus> {
    return await this.#send.object(routes.syncStatus, {}, { request }, options)
  }

  /** Reads blocks of the base. The answer may cover only some of the blocks that the frames ask for. */
  async open(target: DifferenceTarget, frames: Frames, options: DifferenceOptions = {}): Promise<BlockFrame[]> {
    const exchange = await ('path' in target
      ? this.#send.exchange(routes.syncOpen, {}, target, ...sending(frames, options))
      : this.#send.exchange(routes.openVersion, target, target, ...sending(frames, options)))
    try {
      const answers: BlockFrame[] = []
      for await (const some of decodeFrames(exchange.response.body)) {
        options.onProgress?.()
        answers.push(...some)
      }
      return answers
    } finally {
      exchange.close()
    }
  }

  /**
   * Stores a complete DAG for a limited time, so that a later difference can link to it.
   *
   * @param options - `target` is required for a name. For a path, it lets an owner exceed the quota by what it replaces
   */
  async part(
    frames: Frames,
    options: DifferenceOptions & { readonly target?: DifferenceTarget } = {}
  ): Promise<StoredDifference> {
    const { target } = options
    const exchange = await (target === undefined || 'path' in target
      ? this.#send.exchange(routes.syncPart, {}, { path: target?.path }, ...sending(frames, options))
      : this.#send.exchange(routes.versionPart, target, {}, ...sending(frames, options)))
    return await readObjectAnswer(exchange, storedDifferenceCodec)
  }

  /** Sends a difference. A path is switched to its root. For a name, the root becomes a pending version. */
  async send(target: DifferenceTarget, frames: Frames, options: DifferenceOptions = {}): Promise<StoredDifference> {
    const rest = sending(frames, options)
    const exchange = await ('path' in target
      ? this.#send.exchange(routes.sync, {}, { check: false, job: undefined, breakLocks: false, ...target }, ...rest)
      : this.#send.exchange(
          routes.uploadDifference,
          target,
          { ...target, pin: { ...defaultPinOptions, ...target.pin } },
          ...rest
        ))
    return await readObjectAnswer(exchange, storedDifferenceCodec)
  }
}

/**
 * The requests with which `quorate-ctl add` sends blocks in parts, as "Uploading in parts" in the manual of the HTTP
 * API describes.
 */
export class UploadCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  async begin(query: UploadQuery, options: AbortOptions = {}): Promise<OpenUpload> {
    return await this.#send.object(routes.beginUpload, {}, query, options)
  }

  /** @param part - `from` is the number of frames before these. `root` makes this the last part */
  async send(
    part: { readonly id: string; readonly from: number; readonly root?: string | undefined },
    frames: Frames,
    options: DifferenceOptions = {}
  ): Promise<UploadProgress> {
    const query = { from: part.from, root: part.root }
    const exchange = await this.#send.exchange(routes.uploadPart, part, query, ...sending(frames, options))
    return await readObjectAnswer(exchange, uploadProgressCodec)
  }

  async cancel(id: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.cancelUpload, { id }, {}, options)
  }
}
