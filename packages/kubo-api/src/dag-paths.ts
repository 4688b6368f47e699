/**
 * Resolves paths in the way that Kubo's `block` and `dag` commands do. A path may end at a value inside a block. Under
 * `/ipld/`, segments select the raw fields of a DAG-PB node (such as `Links/0/Hash`) instead of its directory entries.
 */

import { bytesOfName } from '@quorate/base/byte-names'
import { parseContentPath } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import {
  childOf,
  DAG_PB,
  decodeBlock,
  followIpldPath,
  hasIpldPaths,
  IpldLink,
  type IpldValue,
  PbNode,
  unlimited,
  unpackCid
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { ProxyCall } from './commands.ts'
import { blocksOf, ipfsPath, resolve, resolveWithRest } from './reading.ts'

export interface PathEnd {
  /** The last block that the path reaches. */
  readonly cid: CID
  /** The remaining path segments, which select a value inside that block. */
  readonly rest: readonly string[]
}

/** Builds the error for a missing link. The message is Kubo's, because its clients match on the text. */
const noLink = (name: string, cid: CID): Error =>
  new IpfsRequestError(`no link named ${JSON.stringify(name)} under ${cid}`, 'not-found')

/**
 * Follows path segments inside one block, and stops at the first link.
 *
 * @returns the value or link that was reached, and the segments that remain after it
 */
export function valueAt(root: IpldValue, { cid, rest }: PathEnd): { value: IpldValue; rest: readonly string[] } {
  let value = root
  for (const [at, name] of rest.entries()) {
    const child = childOf(value, bytesOfName(name).toString('latin1'))
    if (child === undefined) throw noLink(name, cid)
    if (child instanceof IpldLink) return { value: child, rest: rest.slice(at + 1) }
    value = child
  }
  return { value, rest: [] }
}

/** Whether a node is a sharded directory. The UnixFS data starts with its type field, and type 5 is a HAMT shard. */
const isSharded = ({ data }: PbNode): boolean => data?.[0] === 0x08 && data[1] === 5

/** Resolves a path to its last block and the segments that remain inside that block. */
export async function pathEnd(connector: IpfsConnector, call: ProxyCall, path: string): Promise<PathEnd> {
  const { namespace, root, segments } = parseContentPath(ipfsPath(path))
  // If a denylist rule explicitly allows this path, use `resolveWithRest`, which can pass through a denied directory.
  if (namespace === 'ipfs' && call.guard?.along({ namespace, root, segments }) !== call.guard)
    return await resolveWithRest(connector, call, path)
  const { read, allowance = unlimited } = blocksOf(connector, call)
  let cid = await resolve(connector, call, `/${namespace}/${root}`)
  let rest: readonly string[] = segments
  while (rest.length > 0) {
    if (hasIpldPaths(cid)) {
      const found = await followIpldPath(cid, rest, read)
      ;[cid, rest] = [found.cids.at(-1)!, found.rest]
      if (hasIpldPaths(cid)) break
    } else if (cid.code !== DAG_PB) throw noLink(rest[0]!, cid)
    else if (namespace === 'ipld') {
      using document = await decodeBlock(cid, await read(cid), allowance)
      const found = valueAt(document.value, { cid, rest })
      if (!(found.value instanceof IpldLink)) break
      ;[cid, rest] = [unpackCid(found.value.packed), found.rest]
    } else {
      // Match the link names directly, because a DAG-PB node can have named links without being UnixFS.
      const node = new PbNode(await read(cid))
      const name = rest[0]!
      const link = isSharded(node) ? '' : node.links().find((_link, at) => node.name(at) === name)
      if (link === undefined) throw noLink(name, cid)
      cid = link === '' ? await resolve(connector, call, `${cid}/${name}`) : unpackCid(link)
      rest = rest.slice(1)
    }
  }
  call.guard?.check(cid)
  return { cid, rest }
}
