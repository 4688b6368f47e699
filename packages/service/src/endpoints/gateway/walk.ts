/** Follows a path through directories, and through the links in JSON and CBOR documents. Called by `content-answer.ts`. */

import { decodeOptions } from '@ipld/dag-cbor'
import { errorMessage, threadTurns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { DAG_CBOR, DAG_JSON, DAG_PB, type ReadableBlocks } from '@quorate/ipfs/dag'
import { decode as decodeCbor } from 'cborg'
import { CID } from 'multiformats/cid'
import { codeOf } from '../../http/error-response.ts'
import { formatOfCodec } from './documents.ts'

/** A directory from the cache comes without waiting for a turn. */
const NAMES_PER_TURN = 32

let unixfs: Promise<typeof import('@quorate/ipfs/unixfs')> | undefined

/** The library is large, so the first request loads it. Each `import` would resolve the name again. */
export function loadUnixfs(): NonNullable<typeof unixfs> {
  unixfs ??= import('@quorate/ipfs/unixfs')
  return unixfs
}

export interface Walked {
  /** The nodes from the root to the content. */
  readonly path: readonly CID[]
  /** The path ends at a value inside the last node, which is a document. */
  readonly isInside: boolean
}

/** @throws {ApiError} if there is no such path */
export async function walk(
  root: CID,
  names: readonly string[],
  blocks: ReadableBlocks,
  signal: AbortSignal
): Promise<Walked> {
  const { followPath } = await loadUnixfs()
  const missing = (cause?: unknown): ApiError =>
    new ApiError('content-not-found', `no link named ${JSON.stringify(names.join('/'))} under ${root}`, { cause })
  const path = [root]
  /** The value that the path has reached in a document. */
  let inside: { readonly value: unknown } | undefined
  let count = 0
  for (const name of names) {
    if (name === '') continue
    if (++count % NAMES_PER_TURN === 0) await threadTurns.next()
    const cid = path.at(-1)!
    if (cid.code === DAG_PB) {
      try {
        path.push((await followPath(cid, [name], blocks)).at(-1)!)
      } catch (cause) {
        signal.throwIfAborted()
        throw codeOf(cause) === 'internal' ? missing(cause) : cause
      }
      continue
    }
    if (formatOfCodec(cid.code) === undefined) throw missing()
    const value = fieldOf((inside ?? decodeDocument(cid, await blocks.read(cid))).value, name)
    if (value === undefined) throw missing()
    const link = linkOf(value, cid.code)
    inside = link === undefined ? { value } : undefined
    if (link !== undefined) path.push(link)
  }
  return { path, isInside: inside !== undefined }
}

function decodeDocument(cid: CID, bytes: Uint8Array): { readonly value: unknown } {
  try {
    if (formatOfCodec(cid.code)?.endsWith('json')) return { value: JSON.parse(new TextDecoder().decode(bytes)) }
    // Kubo also reads numbers that are longer than necessary.
    return { value: decodeCbor(bytes, { ...decodeOptions, strict: false }) }
  } catch (cause) {
    throw new ApiError('bad-request', `block ${cid} is malformed: ${errorMessage(cause)}`, { cause })
  }
}

function fieldOf(value: unknown, name: string): unknown {
  if (Array.isArray(value)) return /^\d+$/.test(name) ? value[Number(name)] : undefined
  const isMap = typeof value === 'object' && value !== null && !(value instanceof Uint8Array) && !(value instanceof CID)
  return isMap && Object.hasOwn(value, name) ? (value as Record<string, unknown>)[name] : undefined
}

function linkOf(value: unknown, codec: number): CID | undefined {
  if (codec === DAG_CBOR) return value instanceof CID ? value : undefined
  const text = codec === DAG_JSON ? fieldOf(value, '/') : undefined
  if (typeof text !== 'string' || Object.keys(value as object).length !== 1) return undefined
  try {
    return CID.parse(text)
  } catch {
    return undefined
  }
}
