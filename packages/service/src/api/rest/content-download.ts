/** Sends content as a file, a range of a file, a block, or a TAR, ZIP or CAR file, with the gateway's writers. */

import { escapeName } from '@quorate/base/byte-names'
import { ApiError, BadRequestError, type ContentQuery, formatContentPath } from '@quorate/client/api'
import {
  carFile,
  INERT_HEADERS,
  MEDIA_TYPES,
  rangeOf,
  selectBlocks,
  tarFile,
  ZIP_TYPE,
  zipFile
} from '@quorate/gateway'
import { answerBytes, headersOf } from '@quorate/http'
import { contentOf, followPath, type OpenFile, openEntry } from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import type { CID } from 'multiformats/cid'
import type { OpenContent, ReadRequest } from './content-reader.ts'

export const BINARY = 'application/octet-stream'
/** The default name of an archive of chosen entries. The name or the CID of their folder would reveal too much. */
export const CHOSEN_ENTRIES = 'files'
export const FORMAT_TYPES = { ...MEDIA_TYPES, zip: ZIP_TYPE } as const
/** Smaller pieces are joined until they have this size, because each write to the connection has a fixed cost. */
const WRITE_BYTES = 128 * 1024

export const readsOf = (format: ContentQuery['format']): ReadRequest['reads'] =>
  format === 'car' ? 'car' : format === 'raw' ? 'block' : 'entry'

/** Returns the headers that every response with users' content has. */
export const contentHeaders = (path: string): Record<string, string> => ({
  // These headers stop a browser from running the content as a script. They are needed because the API has the same
  // origin as the dashboard, whose security policy allows every script from that origin.
  ...INERT_HEADERS,
  // The path is escaped, because file names may contain characters that are invalid in a header.
  'X-Ipfs-Path': path.split('/').map(escapeName).join('/')
})

export interface Download extends ContentQuery {
  /** The `Content-Type` for the format `file`. @default BINARY */
  readonly mediaType?: string
  /** The name of the top entry of a TAR or ZIP file. @default the end of the path */
  readonly topName?: string
  /** The names of the entries that the TAR or ZIP file of a folder contains. @default all */
  readonly entries?: readonly string[] | undefined
  /** Whether to leave out the path and the blocks that lead to the content, and the CID of the folder of `entries`. */
  readonly isAlone?: boolean
  /** Further headers. An error response does not get them. */
  readonly headers?: Readonly<Record<string, string>>
}

interface Body {
  readonly status?: number
  readonly headers: Readonly<Record<string, string>>
  readonly pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

export async function sendContent(reply: FastifyReply, content: OpenContent, download: Download): Promise<void> {
  const { path, cid, signal } = content
  const { isAlone, entries } = download
  const response = reply.raw
  try {
    const {
      status = 200,
      headers,
      pieces
    } = await bodyOf(reply, isAlone ? { ...content, above: [] } : content, download)
    const common = entries ? INERT_HEADERS : contentHeaders(isAlone ? `/ipfs/${cid}` : formatContentPath(path))
    const all = { ...headersOf(reply), ...common, ...headers, ...download.headers }
    await answerBytes(response, () => response.writeHead(status, all), joined(pieces), signal)
  } catch (error) {
    // Report why the request was aborted, instead of whichever error the abort has caused.
    throw signal.aborted ? signal.reason : error
  }
}

async function bodyOf(reply: FastifyReply, content: OpenContent, download: Download): Promise<Body> {
  const { path, cid, above, blocks, signal } = content
  const { format = 'file', dups = false } = download
  if (format === 'raw') {
    const block = await blocks.read(cid)
    return { headers: { 'Content-Type': MEDIA_TYPES.raw, 'Content-Length': String(block.length) }, pieces: [block] }
  }
  if (format === 'car') {
    const selected = await selectBlocks(cid, download.dagScope ?? 'all', download.entityBytes ?? null, blocks)
    return {
      headers: { 'Content-Type': `${MEDIA_TYPES.car}; version=1; order=dfs; dups=${dups ? 'y' : 'n'}` },
      pieces: carFile(
        { root: cid, above, ...selected, from: download.from, hasDuplicates: dups, readsAhead: true },
        blocks
      )
    }
  }
  if (format === 'tar' || format === 'zip') {
    const entry = await openEntry(cid, blocks)
    const name = (download.topName ?? path.segments.at(-1) ?? '').replace(/[/\\\0]/g, '_')
    const only = download.entries && (await findEntries(content, download.entries))
    const write = format === 'tar' ? tarFile : zipFile
    const top = /^\.{0,2}$/.test(name) ? (only ? CHOSEN_ENTRIES : cid.toString()) : name
    return { headers: { 'Content-Type': FORMAT_TYPES[format] }, pieces: write(entry, top, blocks, signal, only) }
  }
  const file = await openFile(content)
  const [size, etag] = [file.size, `"${cid}"`]
  const range = rangeOf(reply.request.raw, size, etag)
  if (range === 'unsatisfiable') {
    reply.header('Content-Range', `bytes */${size}`)
    throw new ApiError('bad-request', `the range lies outside ${cid}, which has ${size} bytes`, { status: 416 })
  }
  const { start, length } = range ?? { start: 0, length: size }
  const headers = {
    'Content-Type': download.mediaType ?? BINARY,
    'Content-Length': String(length),
    'Accept-Ranges': 'bytes',
    ETag: etag,
    ...(range && { 'Content-Range': `bytes ${start}-${start + length - 1}/${size}` })
  }
  return { status: range ? 206 : 200, headers, pieces: contentOf(file, { offset: start, length }) }
}

/** Looks up names in a folder. @throws {ApiError} `content-not-found` if one of them does not exist */
export async function findEntries(
  { cid, blocks, refuseEntry }: OpenContent,
  names: readonly string[]
): Promise<{ readonly name: string; readonly cid: CID }[]> {
  if (names.length === 0 || names.some((name) => /^\.{0,2}$|\//.test(name)))
    throw new BadRequestError(`entries must be names in the folder, not ${JSON.stringify(names).slice(0, 80)}`)
  const found = []
  for (const name of new Set(names)) {
    refuseEntry(name)
    found.push({ name, cid: (await followPath(cid, [name], blocks)).cids.at(-1)! })
  }
  return found
}

/** @throws {BadRequestError} if the content is not a file */
export async function openFile({ cid, blocks }: OpenContent): Promise<OpenFile> {
  const entry = await openEntry(cid, blocks)
  if (entry.type === 'directory')
    throw new BadRequestError(`cannot read ${cid}: it is a directory, not a file. Use the format tar or car`)
  if (entry.type === 'object')
    throw new BadRequestError(`cannot read ${cid}: it is neither a file nor a directory. Use the format raw or car`)
  if (!Number.isSafeInteger(entry.size))
    throw new BadRequestError(`cannot read ${cid}: a file cannot have ${entry.size} bytes`)
  return entry
}

/** Joins small pieces, and passes large ones on without copying them. */
async function* joined(pieces: Body['pieces']): AsyncGenerator<Uint8Array, undefined> {
  const small: Uint8Array[] = []
  let bytes = 0
  for await (const piece of pieces) {
    const isLarge = piece.length >= WRITE_BYTES
    if (!isLarge && piece.length > 0) {
      // A small piece may be a view of a large block. Copy it, so that the block does not stay in memory.
      small.push(piece.buffer.byteLength > WRITE_BYTES ? Buffer.from(piece) : piece)
      bytes += piece.length
    }
    if (bytes > 0 && (isLarge || bytes >= WRITE_BYTES)) {
      yield Buffer.concat(small.splice(0))
      bytes = 0
    }
    if (isLarge) yield piece
  }
  if (bytes > 0) yield Buffer.concat(small)
}
