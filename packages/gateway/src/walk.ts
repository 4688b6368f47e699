/**
 * Follows a path through directories, and through the links in JSON and CBOR documents. Called by `content-answer.ts`.
 */

import { ApiError } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { DAG_PB, followIpldPath, hasIpldPaths, type ReadableBlocks, unlimited } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

/**
 * `walk` lets other requests run after this many path segments. Reading a block normally lets them run, but reading a
 * cached directory does not. A very long path could otherwise block the event loop.
 */
const NAMES_PER_TURN = 32
/** Estimated memory of a `CID` object. */
const CID_BYTES = 1024

let unixfs: Promise<typeof import('@quorate/ipfs/unixfs')> | undefined

/**
 * Loads the large UnixFS library on first use. The promise is cached, because every `import()` call would resolve the
 * module name again.
 */
export function loadUnixfs(): NonNullable<typeof unixfs> {
  unixfs ??= import('@quorate/ipfs/unixfs')
  return unixfs
}

export interface Walked {
  /** The CID of each node on the path, from the root to the requested content. */
  readonly path: readonly CID[]
  /** True if the last node is a JSON or CBOR document and the path continues to a value inside it. */
  readonly isInside: boolean
}

/**
 * Resolves the path segments `names`, starting at `root`.
 *
 * @throws {ApiError} `content-not-found` if the path does not exist
 */
export async function walk(
  root: CID,
  names: readonly string[],
  blocks: ReadableBlocks,
  signal: AbortSignal
): Promise<Walked> {
  const { followPath } = await loadUnixfs()
  const missing = (cause?: unknown): ApiError =>
    new ApiError('content-not-found', `no link named ${JSON.stringify(names.join('/'))} under ${root}`, { cause })
  const { allowance = unlimited } = blocks
  const path = [root]
  let rest: readonly string[] = names.filter((name) => name !== '')
  while (rest.length > 0) {
    if (path.length % NAMES_PER_TURN === 0) {
      allowance.hold(NAMES_PER_TURN * CID_BYTES)
      await allowance.turn(NAMES_PER_TURN * CID_BYTES)
    }
    const cid = path.at(-1)!
    if (hasIpldPaths(cid)) {
      const followed = await followIpldPath(cid, rest, blocks.read)
      path.push(...followed.cids.slice(1))
      rest = followed.rest
      if (hasIpldPaths(path.at(-1)!)) break
      continue
    }
    if (cid.code !== DAG_PB) throw missing()
    try {
      path.push((await followPath(cid, rest.slice(0, 1), blocks)).at(-1)!)
    } catch (cause) {
      signal.throwIfAborted()
      throw codeOf(cause) === 'internal' ? missing(cause) : cause
    }
    rest = rest.slice(1)
  }
  return { path, isInside: rest.length > 0 }
}

/**
 * Wraps `blocks` so that the CID of every block that is read is appended to `needed`. This includes the inner blocks of
 * large directories. The wrapper does not use the cache of decoded nodes, because a block that is found in that cache
 * would not be recorded.
 */
export function noting(blocks: ReadableBlocks, needed: CID[]): ReadableBlocks {
  const read = (cid: CID): Promise<Uint8Array> => {
    needed.push(cid)
    return blocks.read(cid)
  }
  return {
    read,
    async *get(cid) {
      yield await read(cid)
    }
  }
}
