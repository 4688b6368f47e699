/**
 * Builds the blocks for `add`, and sends them in parts (`uploader.ts`). The peer keeps such an upload only in
 * memory. If it has lost it, the files are read again from their beginning.
 */

import { loadEncoder } from '@quorate/backup/blocks'
import { errorCode, orUndefined } from '@quorate/base'
import {
  type AddedOutput,
  type AddOptions,
  type AddSource,
  ApiError,
  addDefaultsOf,
  BadRequestError,
  defaultPinOptions,
  type OpenUpload,
  type QuorateClient,
  routes
} from '@quorate/client'
import { goModeOf } from '../sources.ts'
import type { Encoder } from './local-folder.ts'
import { Requests, type SyncContext } from './requests.ts'
import { type Item, Uploader } from './uploader.ts'

const MAX_BEGINNINGS = 3
const PART_BYTES = 16 * 1024 * 1024
const CANCEL_MS = 2000
const NO_BYTES = new Uint8Array(0)

type AddContext = SyncContext & { readonly client: Pick<QuorateClient, 'add' | 'uploads'> }
type Entry = Parameters<Encoder['importFiles']>[0] extends AsyncIterable<infer One> ? One : never

export interface AddRequest {
  /** Reads the files. It may be called more than once. */
  readonly open: (how?: { reusesBuffers: boolean }) => Iterable<AddSource>
  readonly options: Partial<AddOptions>
  /** The name that the option `autoName` gives the pin. */
  readonly name: string
  readonly onUpload: (sentBytes: number) => void
  /** The size of the first part. @default 900 KiB */
  readonly firstBytes?: number | undefined
}

/**
 * Has the same results as `QuorateClient.add`, which it uses if the peer takes no parts. `again` marks a new beginning.
 */
export async function* addInParts(context: AddContext, request: AddRequest): AsyncGenerator<AddedOutput | 'again'> {
  const { client, signal } = context
  const { open, name, onUpload } = request
  const encoder = await loadEncoder()
  // The options take the way of a request, so that they give the CIDs that a peer would compute. A peer also reports
  // those that are invalid.
  const options = orUndefined(() => {
    const { query } = routes.add
    const read = query.read(query.write({ ...addDefaultsOf(request.options.profile), ...request.options }))
    return new encoder.UnixfsWriter(read) && { ...read, progress: false }
  })
  for (let count = 0; options !== undefined && count < MAX_BEGINNINGS; count++) {
    const { local, noPin, allowFewerCopies, autoName } = options
    const pin = { ...defaultPinOptions, ...request.options }
    const query = { pin, local, noPin, allowFewerCopies, defaultName: autoName ? name : undefined }
    const upload = await client.uploads.begin(query, { signal }).catch((error: unknown) => {
      // IPFS Cluster and proxies refuse in different ways. Any real cause refuses the whole upload too.
      if (!(error instanceof ApiError) || (error.status >= 500 && error.code !== 'too-many-streams')) throw error
    })
    if (upload === undefined) break
    const requests = new Requests(context)
    const events = encoder.importFiles(entriesOf(open({ reusesBuffers: true }), onUpload), options, { signal })
    try {
      return yield* sendParts(client, requests, upload, events, request.firstBytes)
    } catch (error) {
      if (error instanceof encoder.AddError) throw new BadRequestError(error.message, { cause: error })
      if (errorCode(error) !== 'upload-not-found') throw error
    }
    yield 'again'
    // No connection has failed, so the peer has not restarted. A load balancer has sent the part to another peer.
    if (!requests.hasRepeated) break
  }
  yield* client.add(open(), request.options, { signal, onUpload })
}

/** Yields each line once the peer has its blocks, and the root once that is pinned. */
async function* sendParts(
  { uploads }: AddContext['client'],
  requests: Requests,
  { id, allocations }: OpenUpload,
  events: ReturnType<Encoder['importFiles']>,
  firstBytes: number | undefined
): AsyncGenerator<AddedOutput> {
  /** A text frame names the file of the blocks before it. The last line of output describes the root. */
  async function* items(): AsyncGenerator<Item<AddedOutput | undefined>> {
    for await (const event of events)
      yield 'block' in event
        ? { cid: event.block.packedCid!, bytes: event.block.bytes, value: undefined }
        : { cid: '', bytes: Buffer.from(event.output.name), value: { ...event.output, allocations } }
  }
  const uploader = new Uploader(items(), { first: firstBytes, most: PART_BYTES })
  let from = 0
  let last: AddedOutput | undefined
  let isPinned = false
  try {
    while (!uploader.isAllRead || uploader.items.length > 0) {
      const { values } = await requests.run(
        (options) => uploader.send((part) => uploads.send({ id, from }, uploader.frames(part), options)),
        undefined,
        (error) => uploader.lower(error)
      )
      from += values.length
      for (const output of values.filter((value) => value !== undefined)) {
        if (last !== undefined) yield last
        last = output
      }
    }
    const end = { id, from, root: last!.cid }
    const { shortfall, warning } = (await requests.run((options) => uploads.send(end, [], options))).root!
    isPinned = true
    yield { ...last!, ...(shortfall && { shortfall }), ...(warning && { warning }) }
  } finally {
    // The command's own signal may be the reason for this.
    if (!isPinned) await uploads.cancel(id, { signal: AbortSignal.timeout(CANCEL_MS) }).catch(() => undefined)
    await events.return()
  }
}

async function* entriesOf(sources: Iterable<AddSource>, onRead: (bytes: number) => void): AsyncGenerator<Entry> {
  let total = 0
  async function* counted(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of content) {
      total += piece.length
      onRead(total)
      yield piece
    }
  }
  for (const { path, type = 'file', content = NO_BYTES, mode, mtime, mtimeNsecs } of sources) {
    const stat = mode === undefined ? undefined : { mode: goModeOf(mode), mtime, mtimeNsecs }
    if (content instanceof Uint8Array) {
      total += content.length
      onRead(total)
      yield { path, type, stat, bytes: content, content: only(content) }
    } else yield { path, type, stat, content: counted(content as AsyncIterable<Uint8Array>) }
  }
}

async function* only(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes
}
