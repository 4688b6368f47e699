/**
 * Reads files and resolves paths from blocks, using `ipfs-unixfs-exporter`. The embedded node and the APIs use it for
 * `cat` and `resolve`.
 */

import type { UnixFSEntry } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError, IpfsTimeoutError, IpfsUnavailableError } from '../errors.ts'
import type { Allowance } from './allowance.ts'
import { parseCid } from './cids.ts'
import { contentOf } from './file-content.ts'
import { followIpldPath, hasIpldPaths } from './ipld-path.ts'

export type ReadBlock = (cid: CID, signal: AbortSignal) => Promise<Uint8Array>

/** Adapts a read function to the block store interface that the exporter needs. */
function storage(read: ReadBlock, signal: AbortSignal, allowance?: Allowance) {
  return {
    allowance,
    async *get(cid: CID): AsyncGenerator<Uint8Array> {
      yield await read(cid, signal)
    }
  }
}

async function entryAt(
  path: string | CID,
  read: ReadBlock,
  signal: AbortSignal,
  allowance?: Allowance
): Promise<UnixFSEntry> {
  const { exporter } = await import('./unixfs-exporter.ts')
  try {
    return await exporter(path, storage(read, signal, allowance), { signal })
  } catch (error) {
    signal.throwIfAborted()
    if ([IpfsRequestError, IpfsTimeoutError, IpfsUnavailableError].some((kind) => error instanceof kind)) throw error
    const notFound = (error as Error).name === 'NotFoundError'
    const [parent, name] = String(path).split('/')
    // The message matches Kubo's wording, because other programs look for that text.
    const reason = notFound ? `no link named ${JSON.stringify(name)} under ${parent}` : (error as Error).message
    throw new IpfsRequestError(`cannot resolve ${path}: ${reason}`, notFound ? 'not-found' : 'failed', { cause: error })
  }
}

/**
 * Yields the content of a file.
 *
 * @param offset - the number of bytes to skip at the start
 * @throws {IpfsRequestError} if the CID is not a file
 */
export async function* readFile(
  cid: CID,
  read: ReadBlock,
  signal: AbortSignal,
  allowance?: Allowance,
  offset = 0
): AsyncGenerator<Uint8Array> {
  const entry = await entryAt(cid, read, signal, allowance)
  if (entry.type !== 'file' && entry.type !== 'raw' && entry.type !== 'identity') {
    throw new IpfsRequestError(`cannot read ${cid}: it is a ${entry.type}, not a file`, 'bad-request')
  }
  yield* contentOf(entry, { signal, offset })
}

/**
 * Resolves a path such as `/ipfs/<cid>/a/b` to the CID of its last segment. The path may also start with `/ipld/`, or
 * directly with the CID. As in Kubo, a path to a value inside a CBOR or JSON block resolves to the CID of that block.
 *
 * @throws {IpfsRequestError} if the path is invalid or cannot be resolved
 */
export async function resolvePath(path: string, read: ReadBlock, signal: AbortSignal): Promise<CID> {
  return (await resolveToBlock(path, read, signal)).cid
}

/** Like `resolvePath`, but also returns the remaining segments that lead to a value inside the last block. */
export async function resolveToBlock(
  path: string,
  read: ReadBlock,
  signal: AbortSignal
): Promise<{ readonly cid: CID; readonly rest: readonly string[] }> {
  const parts = path.split('/').filter((part) => part !== '')
  if (parts[0] === 'ipns') {
    throw new IpfsRequestError(`cannot resolve ${path}: the embedded node does not resolve IPNS names`, 'unsupported')
  }
  if (parts[0] === 'ipfs' || parts[0] === 'ipld') parts.shift()
  const root = parts.shift()
  if (root === undefined)
    throw new IpfsRequestError(`cannot resolve "${path}": it does not contain a CID`, 'bad-request')
  let cid = parseCid(root)
  for (let rest: readonly string[] = parts; rest.length > 0; ) {
    if (hasIpldPaths(cid)) {
      const found = await followIpldPath(cid, rest, (block) => read(block, signal))
      cid = found.cids.at(-1)!
      rest = found.rest
      if (hasIpldPaths(cid)) return { cid, rest }
    } else {
      cid = (await entryAt(`${cid}/${rest[0]}`, read, signal)).cid
      rest = rest.slice(1)
    }
  }
  return { cid, rest: [] }
}
