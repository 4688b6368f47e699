/** How the commands of the IPFS proxy find the blocks and entries that their arguments name. */

import { errorMessage } from '@quorate/base'
import { BadRequestError, formatContentPath, parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { type ReadableBlocks, readableBlocks, resolvePath } from '@quorate/ipfs/dag'
import type { UnixFSEntry } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { loadUnixfs } from '../gateway/walk.ts'
import type { ProxyCall } from './commands.ts'

/** @throws {BadRequestError} if the argument is neither a CID nor a path */
export function ipfsPath(path: string): string {
  try {
    return formatContentPath(parseContentPath(path.startsWith('/') ? path : `/ipfs/${path}`))
  } catch (cause) {
    throw new BadRequestError(errorMessage(cause), { cause })
  }
}

export const blocksOf = (connector: IpfsConnector, { signal, allowance }: ProxyCall): ReadableBlocks =>
  readableBlocks(connector, signal, undefined, allowance)

export const resolve = (connector: IpfsConnector, call: ProxyCall, path: string): Promise<CID> =>
  resolvePath(ipfsPath(path), blocksOf(connector, call).read, call.signal)

export async function entryOf(connector: IpfsConnector, call: ProxyCall, path: string): Promise<UnixFSEntry> {
  const { exporter } = await loadUnixfs()
  return await exporter(await resolve(connector, call, path), blocksOf(connector, call), { signal: call.signal })
}
