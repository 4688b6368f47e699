/**
 * One upload whose blocks arrive in several requests. To the rest of the peer it is an ordinary upload, which lives
 * only in memory: it leaves no pin or claim before its root is pinned, and whatever ends it releases its blocks.
 *
 * The frames of all parts are numbered, so a part may be sent again after its connection has broken. A text frame names
 * the file of the blocks before it, for the message about a denied block.
 */

import { untilAborted } from '@quorate/base'
import {
  type AddedOutput,
  type AddOptions,
  BadRequestError,
  type BlockFrame,
  type CidString,
  type PeerIdString
} from '@quorate/client/api'
import { cidOfFrame, withRootWarning } from '@quorate/http'
import type { IpfsBlock } from '@quorate/ipfs'
import { cidText, DeniedBlockError, type DenyListSource, isDenied, matchesCid } from '@quorate/ipfs/dag'
import { BlockQueue } from '@quorate/ipfs/import'
import type { ContentApi, EncodedUpload } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import type { FrameGroups } from './frames.ts'
import { withEnoughCopies } from './routes/add.ts'

export interface PartedUploadInit {
  readonly content: Pick<ContentApi, 'add'>
  readonly options: AddOptions
  readonly defaultName: string
  readonly denyList: DenyListSource | undefined
  /** Called with the size of each group of frames. It may make the upload wait. */
  readonly pace: (bytes: number) => Promise<unknown> | undefined
  /** Ends the upload. */
  readonly signal: AbortSignal
}

/** The memory of a decoded frame, in addition to its content. */
const FRAME_BYTES = 256

export class PartedUpload {
  /** Resolves once the upload takes blocks. */
  readonly holders: Promise<readonly PeerIdString[]>
  /** Settles when the upload has ended, and has released its blocks. */
  readonly result: Promise<AddedOutput>
  /** How many frames have been taken. */
  frames = 0
  readonly #init: PartedUploadInit
  readonly #queue = new BlockQueue()
  #root: CidString | undefined
  #denied: { readonly cid: CID; readonly bytes: Uint8Array | undefined } | undefined

  constructor(init: PartedUploadInit) {
    const { content, options, defaultName: name, signal } = init
    this.#init = init
    const holders = Promise.withResolvers<readonly PeerIdString[]>()
    const rootOf = (): CidString => this.#root ?? ''
    const encoded: EncodedUpload = {
      name,
      get root() {
        return rootOf()
      },
      read: (peers) => {
        holders.resolve(peers)
        return this.#queue
      }
    }
    signal.addEventListener('abort', () => this.#queue.fail(signal.reason))
    const outputs = withRootWarning((warn) =>
      withEnoughCopies(content.add(ReadableStream.from([]), options, { signal, warn, encoded }), options)
    )
    this.holders = holders.promise
    this.result = Array.fromAsync(outputs).then(
      (all) => all.at(-1) ?? Promise.reject(new Error('the upload has no root'))
    )
    this.result.catch((error: unknown) => this.#queue.fail(error))
    this.result.then(({ allocations }) => holders.resolve(allocations), holders.reject)
  }

  /**
   * Takes one part, and skips the frames that it has already. Calls may overlap only if the earlier one was aborted.
   *
   * @param from - the number of frames before this part
   * @throws the error with which the upload has failed
   */
  async take(from: number, groups: FrameGroups, signal: AbortSignal): Promise<void> {
    if (from > this.frames)
      throw new BadRequestError(`this part begins after frame ${from}, but the upload has only ${this.frames}`)
    let position = from
    for await (const group of groups) {
      signal.throwIfAborted()
      await untilAborted(this.#queue.room(), signal)
      await this.#init.pace(group.reduce((sum, { bytes }) => sum + FRAME_BYTES + (bytes?.length ?? 0), 0))
      signal.throwIfAborted()
      const unseen = group.slice(this.frames - position)
      position += group.length
      if (unseen.length > 0 && this.#root !== undefined) throw new BadRequestError('the upload has had its last part')
      await this.#orFail(() => this.#queue.add(this.#blocksOf(unseen)))
    }
  }

  /** Pins the root and waits for its copies. It may be called again with the same root. */
  async finish(root: CidString): Promise<AddedOutput> {
    if ((this.#root ?? root) !== root) throw new BadRequestError(`the upload has the root ${this.#root}, not ${root}`)
    await this.#orFail(() => this.#refuseDenied(''))
    this.#root = root
    this.#queue.end()
    return await this.result
  }

  /** An error fails the whole upload, which then also reports a denied block to the operators. */
  async #orFail(step: () => void): Promise<void> {
    try {
      step()
    } catch (error) {
      this.#queue.fail(error)
      await this.result
      throw error
    }
  }

  #blocksOf(frames: readonly BlockFrame[]): IpfsBlock[] {
    const list = this.#init.denyList?.get()
    const blocks: IpfsBlock[] = []
    for (const { cid: binary, bytes } of frames) {
      if (bytes === undefined) throw new BadRequestError(`frame ${this.frames + 1} has no content`)
      this.frames++
      if (binary.length === 0 && this.#denied !== undefined) this.#refuseDenied(new TextDecoder().decode(bytes))
      if (binary.length === 0 || this.#denied !== undefined) continue
      const { cid, packedCid } = cidOfFrame(binary)
      if (list === undefined || !isDenied(list, cid))
        blocks.push({ cid: cidText(cid), packedCid, bytes, isTransferable: true })
      else this.#denied = { cid, bytes: matchesCid(cid, bytes) ? Uint8Array.from(bytes) : undefined }
    }
    return blocks
  }

  #refuseDenied(file: string): void {
    if (this.#denied !== undefined) throw new DeniedBlockError(this.#denied.cid, file, this.#denied.bytes)
  }
}
