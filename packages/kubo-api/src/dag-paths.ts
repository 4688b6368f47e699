/**
 * Resolves paths in the way that Kubo's `block` and `dag` commands do. A path may end at a value inside a block. Under
 * `/ipld/`, segments select the raw fields of a DAG-PB node (such as `Links/0/Hash`) instead of its directory entries.
 */

import { parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { DAG_CBOR, DAG_JSON, DAG_PB, followIpldPath, hasIpldPaths, noLink, parseCid } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { ProxyCall } from './commands.ts'
import { blocksOf, ipfsPath, resolve, resolveWithRest } from './reading.ts'
import { recode } from './storing.ts'

export interface PathEnd {
  /** The last block that the path reaches. */
  readonly cid: CID
  /** The remaining path segments, which select a value inside that block. */
  readonly rest: readonly string[]
}

/** Returns the value or the first link that a path reaches inside a block, encoded with the codec `to`. */
export const valueAt = (call: ProxyCall, { cid, rest }: PathEnd, bytes: Uint8Array, to: number): Promise<Uint8Array> =>
  recode(call, { bytes, from: cid.code, to, shown: { cid: cid.toString(), path: rest } })

/** Resolves a path to its last block and the segments that remain inside that block. */
export async function pathEnd(connector: IpfsConnector, call: ProxyCall, path: string): Promise<PathEnd> {
  const { namespace, root, segments } = parseContentPath(ipfsPath(path))
  if (namespace !== 'ipld') return await resolveWithRest(connector, call, path)
  const { read } = blocksOf(connector, call)
  let cid = await resolve(connector, call, `/${namespace}/${root}`)
  let rest: readonly string[] = segments
  while (rest.length > 0) {
    if (hasIpldPaths(cid)) {
      const found = await followIpldPath(cid, rest, read)
      ;[cid, rest] = [found.cids.at(-1)!, found.rest]
      if (hasIpldPaths(cid)) break
    } else if (cid.code !== DAG_PB) throw noLink(rest[0]!, cid)
    else {
      // The only path to a link is `Links/N/Hash`. Any other path is only checked.
      const isLink = rest[2] === 'Hash'
      const value = await valueAt(call, { cid, rest }, await read(cid), isLink ? DAG_JSON : DAG_CBOR)
      if (!isLink) break
      ;[cid, rest] = [parseCid(JSON.parse(Buffer.from(value).toString())['/']), rest.slice(3)]
    }
  }
  call.guard?.check(cid)
  return { cid, rest }
}
