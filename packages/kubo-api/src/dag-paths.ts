/** Follows a path as Kubo's commands for blocks and DAGs do. It may end inside a block, and `/ipld/` shows the fields of DAG-PB instead of its entries. */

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
  /** The last block. */
  readonly cid: CID
  /** The names that lead to a value inside it. */
  readonly rest: readonly string[]
}

/** Kubo's clients look for these words. */
const noLink = (name: string, cid: CID): Error =>
  new IpfsRequestError(`no link named ${JSON.stringify(name)} under ${cid}`, 'not-found')

/** Follows names inside a block, up to its first link. @returns the value, and the names that are left */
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

/** The data of UnixFS begins with its type. */
const isSharded = ({ data }: PbNode): boolean => data?.[0] === 0x08 && data[1] === 5

export async function pathEnd(connector: IpfsConnector, call: ProxyCall, path: string): Promise<PathEnd> {
  const { namespace, root, segments } = parseContentPath(ipfsPath(path))
  // A rule of a denylist allows this path through a denied folder.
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
      // A node that is not UnixFS has names too.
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
