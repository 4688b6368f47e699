/** The methods of `QuorateClient.backup`: the routes through which a backup reads and restores a cluster. */

import { type Exchange, readObjectAnswer, readStreamAnswer, throwStreamError } from './answers.ts'
import {
  type BackupExtra,
  type PinsetHead,
  pinsetHeadCodec,
  type RestoredPin,
  type RestoreQuery
} from './api/backup-codec.ts'
import { type BlockFrame, blockFramesType, decodeFrames, encodeFrames, textFrame } from './api/block-frames.ts'
import { classifyError } from './api/classify-error.ts'
import { createApiError } from './api/errors.ts'
import { DecodeError, parseJson } from './api/json.ts'
import { maxLineBytes, splitLines } from './api/ndjson.ts'
import { routes } from './api/routes.ts'
import { object, text } from './api/shape.ts'
import type { Payload } from './payloads.ts'
import type { AbortOptions, Requester } from './requester.ts'

/** The pinset at one index of the log. Its user must call `close`. */
export interface PinsetStream extends PinsetHead {
  /** Each pin as a line of `state export` without the line feed, many at a time. They can be read once. */
  lines(): AsyncGenerator<readonly string[]>
  close(): Promise<void>
}

type BlockOptions = AbortOptions & { readonly onUnused?: ((chunk: Uint8Array) => void) | undefined }

function cidsPayload(cids: readonly Uint8Array[], owners: readonly (string | undefined)[] = []): Payload {
  const ownerAt = (at: number) => (owners[at] === undefined ? undefined : textFrame(owners[at]).bytes)
  const again = () => encodeFrames(cids.map((cid, at) => ({ cid, bytes: ownerAt(at) })))
  return { contentType: blockFramesType, stream: again(), again }
}

/** A peer of a release before 0.6.0 answers each method with the error `route-not-found`. */
export class BackupCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Reads the pinset with all changes that were committed before the call. */
  async pinset(options: AbortOptions = {}): Promise<PinsetStream> {
    const pages = linePages(await this.#send.exchange(routes.backupPins, {}, {}, options))
    const close = async (): Promise<void> => void (await pages.return(undefined))
    try {
      const [first = '', ...rest] = (await pages.next()).value ?? []
      const head = pinsetHeadCodec.decode(parseJson(first, 'the head of the pinset'))
      async function* lines(): AsyncGenerator<readonly string[]> {
        let count = rest.length
        if (count > 0) yield rest
        for await (const page of pages) {
          count += page.length
          yield page
        }
        if (count !== head.count) throw new DecodeError('the pinset', `it has ${count} of ${head.count} pins`)
      }
      return { ...head, lines, close }
    } catch (error) {
      await close()
      throw error
    }
  }

  /**
   * Reads blocks from whichever peer has them. Yields them many at a time, in any order, and without bytes if the cluster lacks them. The bytes are not
   * verified.
   *
   * @param cids - binary, at most `backupLimits.cids`
   * @param options - `onUnused` gets parts of the answer whose memory is not needed any more
   */
  async *blocks(
    cids: readonly Uint8Array[],
    { onUnused, ...options }: BlockOptions = {}
  ): AsyncGenerator<readonly BlockFrame[]> {
    const exchange = await this.#send.exchange(routes.backupBlocks, {}, {}, options, cidsPayload(cids))
    try {
      for await (const frames of decodeFrames(exchange.response.body, onUnused)) {
        const failure = frames.find(({ cid }) => cid.length === 0)
        yield failure === undefined ? frames : frames.slice(0, frames.indexOf(failure))
        if (failure === undefined) continue
        const json = parseJson(new TextDecoder().decode(failure.bytes), 'the error')
        const { message, code } = object('the error', { message: text, code: text }).decode(json)
        throw createApiError(classifyError(500, message, code), message, { status: 500 })
      }
    } finally {
      exchange.close()
    }
  }

  /**
   * For each CID, whether it is pinned and a peer has all of its content.
   *
   * @param cids - binary, at most `backupLimits.cids`
   * @param options - `owners`: for each CID, the owner that must have pinned it, in place of the operators
   */
  async stored(
    cids: readonly Uint8Array[],
    { owners, ...options }: AbortOptions & { readonly owners?: readonly (string | undefined)[] } = {}
  ): Promise<readonly boolean[]> {
    const exchange = await this.#send.exchange(routes.backupStored, {}, {}, options, cidsPayload(cids, owners))
    return await readObjectAnswer(exchange, routes.backupStored.answer.codec)
  }

  /**
   * Stores blocks, pins with new allocations, and resolves when the pins have their copies. Nothing is pinned if `blocks` throws.
   *
   * @param lines - pins as `pinset` has yielded them, at most `backupLimits.pins`
   * @param options - `onUnused` may get the content of a block, and other parts of the request, when their memory is not needed any more
   * @returns the outcome for each line
   */
  async restore(
    lines: readonly string[],
    blocks: Iterable<BlockFrame> | AsyncIterable<BlockFrame>,
    { allowIncomplete = false, onUnused, ...options }: BlockOptions & Partial<RestoreQuery> = {}
  ): Promise<readonly RestoredPin[]> {
    async function* body(): AsyncGenerator<Uint8Array> {
      yield* encodeFrames(lines.map(textFrame))
      yield* encodeFrames(blocks, onUnused)
    }
    const payload = { contentType: blockFramesType, stream: body(), onSent: onUnused }
    const exchange = await this.#send.exchange(routes.backupRestore, {}, { allowIncomplete }, options, payload)
    const answers: RestoredPin[] = []
    for await (const answer of readStreamAnswer(exchange, routes.backupRestore.answer.codec)) answers.push(answer)
    if (answers.length === lines.length) return answers
    throw new DecodeError('the answer', `it has the outcomes of ${answers.length} of ${lines.length} pins`)
  }

  /** The registered services of all nodes, the hashes of the access tokens, or the names with their private keys, as JSON for `restoreExtra`. */
  async extra(kind: BackupExtra | 'names', options: AbortOptions = {}): Promise<unknown> {
    if (kind === 'names') return await this.#send.object(routes.backupNames, {}, {}, options)
    return await this.#send.object(routes.backupExtra, { kind }, {}, options)
  }

  /** Adds the services, tokens or names that the cluster lacks. @returns a sentence for each that was left out, such as a revoked token */
  async restoreExtra(
    kind: BackupExtra | 'names',
    value: unknown,
    options: AbortOptions = {}
  ): Promise<readonly string[]> {
    if (kind === 'names') return await this.#send.object(routes.backupRestoreNames, {}, {}, options, value ?? null)
    return await this.#send.object(routes.backupRestoreExtra, { kind }, {}, options, value ?? null)
  }

  /** Each owner, and each of their pins that waits to be fetched, as JSON for `restoreOwners`. Their other pins are lines of `pinset`. */
  owners(options: AbortOptions = {}): AsyncIterable<unknown> {
    return this.#send.stream(routes.backupOwners, {}, {}, options)
  }

  /** Adds the owners and waiting pins that the cluster lacks. @param rows - at most `backupLimits.ownersBytes`. @returns sentences for the user */
  async restoreOwners(rows: readonly unknown[], options: AbortOptions = {}): Promise<readonly string[]> {
    return await this.#send.object(routes.backupRestoreOwners, {}, {}, options, rows)
  }

  /** Each list of versions, each follow, and the lines of `isDenialsLine`, as JSON for `restoreSeries`. */
  series(options: AbortOptions = {}): AsyncIterable<unknown> {
    return this.#send.stream(routes.backupSeries, {}, {}, options)
  }

  /**
   * Lists restored pins as versions again, or follows their path. Call it after the pins and the names are restored.
   *
   * @param options - `isPartial`: only some pins of the backup were restored
   * @returns a sentence for each thing that was left out
   */
  async restoreSeries(
    value: unknown,
    { isPartial = false, ...options }: AbortOptions & { readonly isPartial?: boolean } = {}
  ): Promise<readonly string[]> {
    return await this.#send.object(routes.backupRestoreSeries, {}, { isPartial }, options, value ?? null)
  }
}

async function* linePages({ response, close }: Exchange): AsyncGenerator<readonly string[], undefined> {
  try {
    yield* splitLines(response.body, maxLineBytes)
    throwStreamError(response)
  } finally {
    close()
  }
}
