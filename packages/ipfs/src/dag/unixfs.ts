/**
 * Reading files and paths from blocks, with `ipfs-unixfs-exporter`. Used by the embedded node and the APIs for `cat` and `resolve`.
 */

import type { UnixFSEntry } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError, IpfsTimeoutError, IpfsUnavailableError } from '../errors.ts'
import type { Allowance } from './allowance.ts'
import { parseCid } from './cids.ts'
import { contentOf } from './file-content.ts'
import { followIpldPath, hasIpldPaths } from './ipld-path.ts'

export type ReadBlock = (cid: CID, signal: AbortSignal) => Promise<Uint8Array>

/** The block store interface that the exporter needs. */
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
    // Programs look for these words of Kubo.
    const reason = notFound ? `no link named ${JSON.stringify(name)} under ${parent}` : (error as Error).message
    throw new IpfsRequestError(`cannot resolve ${path}: ${reason}`, notFound ? 'not-found' : 'failed', { cause: error })
  }
}

/** @param offset - in bytes @throws {IpfsRequestError} if the CID is not a file */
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
 * Resolves `/ipfs/<cid>/a/b`, also with `/ipld/` or no namespace, to the CID of the last part. As in Kubo, a value inside a CBOR or JSON block
 * resolves to that block.
 *
 * @throws {IpfsRequestError}
 */
export async function resolvePath(path: string, read: ReadBlock, signal: AbortSignal): Promise<CID> {
  return (await resolveToBlock(path, read, signal)).cid
}

/** The same, with the names that lead to a value inside the last block. */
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
