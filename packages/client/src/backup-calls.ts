/** The methods of `QuorateClient.backup`, which read a cluster's data for a backup and restore it. */

import { type Exchange, readObjectAnswer, readStreamAnswer, throwStreamError } from './answers.ts'
import {
  type BackupExtra,
  type PinsetHead,
  pinsetHeadCodec,
  type RestoredPin,
  type RestoreQuery,
  type SavedStamp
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

/** A snapshot of the pinset at one log index, which is read as a stream. The caller must call `close`. */
export interface PinsetStream extends PinsetHead {
  /**
   * Yields the pins in batches. Each pin is a line in the format of `state export`, without the line feed. The pins can
   * be read only once.
   */
  lines(): AsyncGenerator<readonly string[]>
  close(): Promise<void>
}

type BlockOptions = AbortOptions & { readonly onUnused?: ((chunk: Uint8Array) => void) | undefined }

function cidsPayload(cids: readonly Uint8Array[], owners: readonly (string | undefined)[] = []): Payload {
  const ownerAt = (at: number) => (owners[at] === undefined ? undefined : textFrame(owners[at]).bytes)
  const again = () => encodeFrames(cids.map((cid, at) => ({ cid, bytes: ownerAt(at) })))
  return { contentType: blockFramesType, stream: again(), again }
}

/** Reads a cluster's data for a backup, and restores it. */
export class BackupCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Reads the pinset, including all changes that were committed before the call. */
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
   * Fetches blocks from any peer that has them, and yields them in batches, in any order. A block that the cluster
   * lacks is yielded without `bytes`. The content is not verified against the CID.
   *
   * @param cids - binary CIDs, at most `backupLimits.cids`
   * @param options - `onUnused` is called with each response buffer that is not needed any more, so that the caller can
   *   free it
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
        throw createApiError(classifyError(500, message, code), message)
      }
    } finally {
      exchange.close()
    }
  }

  /**
   * Returns for each CID whether it is pinned and at least one peer has all of its content.
   *
   * @param cids - binary CIDs, at most `backupLimits.cids`
   * @param options - `owners` names, for each CID, the owner that must have pinned it. By default the operators must
   *   have pinned it
   */
  async stored(
    cids: readonly Uint8Array[],
    { owners, ...options }: AbortOptions & { readonly owners?: readonly (string | undefined)[] } = {}
  ): Promise<readonly boolean[]> {
    const exchange = await this.#send.exchange(routes.backupStored, {}, {}, options, cidsPayload(cids, owners))
    return await readObjectAnswer(exchange, routes.backupStored.answer.codec)
  }

  /**
   * Restores pins and their content. Stores the blocks, creates the pins with new allocations, and resolves when the
   * pins have their copies. Nothing is pinned if iterating `blocks` throws.
   *
   * @param lines - pins in the format that `pinset` yields, at most `backupLimits.pins`
   * @param options - `onUnused` may be called with a block's content, or another request buffer, once it is not needed
   *   any more, so that the caller can free it
   * @returns the outcome for each line
   */
  async restore(
    lines: readonly string[],
    blocks: Iterable<BlockFrame> | AsyncIterable<BlockFrame>,
    {
      allowIncomplete = false,
      withShares = false,
      onUnused,
      ...options
    }: BlockOptions & Partial<Pick<RestoreQuery, 'allowIncomplete' | 'withShares'>> = {}
  ): Promise<readonly RestoredPin[]> {
    async function* body(): AsyncGenerator<Uint8Array> {
      yield* encodeFrames(lines.map(textFrame))
      yield* encodeFrames(blocks, onUnused)
    }
    const payload = { contentType: blockFramesType, stream: body(), onSent: onUnused }
    const query = { allowIncomplete, statesPrivacy: true, withShares }
    const exchange = await this.#send.exchange(routes.backupRestore, {}, query, options, payload)
    const answers: RestoredPin[] = []
    for await (const answer of readStreamAnswer(exchange, routes.backupRestore.answer.codec)) answers.push(answer)
    if (answers.length === lines.length) return answers
    throw new DecodeError('the answer', `it has the outcomes of ${answers.length} of ${lines.length} pins`)
  }

  /** Call it before private pins are restored. @returns why the cluster cannot keep them private, if it cannot */
  async preparePrivacy(options: AbortOptions = {}): Promise<string | undefined> {
    return (await this.#send.object(routes.backupPrivacy, {}, {}, options))[0]
  }

  /**
   * Publishes each given pin that an earlier restore has made private, unless it was changed afterwards.
   *
   * @param pins - at most `backupLimits.cids`
   * @returns how many were published
   */
  async publish(pins: readonly SavedStamp[], options: AbortOptions = {}): Promise<number> {
    return await this.#send.object(routes.backupPublish, {}, {}, options, pins)
  }

  /**
   * Exports one kind of additional data: the registered services of all nodes, the hashes of the access tokens, or the
   * IPNS names with their private keys. The result is JSON for `restoreExtra`.
   */
  async extra(kind: BackupExtra | 'names', options: AbortOptions = {}): Promise<unknown> {
    if (kind === 'names') return await this.#send.object(routes.backupNames, {}, {}, options)
    return await this.#send.object(routes.backupExtra, { kind }, {}, options)
  }

  /** Counts the registered services and checks of all nodes. Unlike `extra`, it needs only the role `read`. */
  async serviceCount(options: AbortOptions = {}): Promise<number> {
    return ((await this.#send.object(routes.backupServiceCount, {}, {}, options)) as { count: number }).count
  }

  /**
   * Restores the result of `extra`, by adding the services, tokens or names that the cluster lacks.
   *
   * @returns a message for each item that was skipped, such as a revoked token
   */
  async restoreExtra(
    kind: BackupExtra | 'names',
    value: unknown,
    options: AbortOptions = {}
  ): Promise<readonly string[]> {
    if (kind === 'names') return await this.#send.object(routes.backupRestoreNames, {}, {}, options, value ?? null)
    return await this.#send.object(routes.backupRestoreExtra, { kind }, {}, options, value ?? null)
  }

  /**
   * Exports the owners, and the owners' pins that are still waiting to be fetched, as JSON for `restoreOwners`. The
   * owners' other pins are exported by `pinset`.
   */
  owners(options: AbortOptions = {}): AsyncIterable<unknown> {
    return this.#send.stream(routes.backupOwners, {}, {}, options)
  }

  /**
   * Restores the result of `owners`, by adding the owners and waiting pins that the cluster lacks.
   *
   * @param rows - items from `owners`, with a total size of at most `backupLimits.ownersBytes`
   * @returns messages to show to the user
   */
  async restoreOwners(rows: readonly unknown[], options: AbortOptions = {}): Promise<readonly string[]> {
    return await this.#send.object(routes.backupRestoreOwners, {}, {}, options, rows)
  }

  /**
   * Exports the version list of each name, the followed paths, and the list of denied content (see `isDenialsLine`).
   * Each item is JSON for `restoreSeries`.
   */
  series(options: AbortOptions = {}): AsyncIterable<unknown> {
    return this.#send.stream(routes.backupSeries, {}, {}, options)
  }

  /**
   * Restores one item from `series`: it registers restored pins as the versions of a name, resumes following a path, or
   * adds denials. Call it after the pins and the names have been restored.
   *
   * @param options - set `isPartial` if only some of the backup's pins were restored
   * @returns a message for each item that was skipped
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
