/**
 * Wraps the IPFS node for requests from the APIs, so that it refuses denied blocks. The tracker, repairs and backups
 * use the unwrapped node, because members continue to store denied blocks.
 */

import { type AbortOptions, forwardTo } from '@quorate/base'
import { type CidString, formatContentPath, parseContentPath } from '@quorate/client/api'
import { type BlockStream, blocksIn, type DagFetch, type IpfsConnector } from '@quorate/ipfs'
import {
  DeniedBlockError,
  type DenyListSource,
  inlineBytes,
  isDenied,
  resolvePath,
  sourceAlong
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { refuseDenied } from '../../../pins/requests/refuse-denied.ts'

/**
 * Returns a connector that neither reads nor stores a denied block, and does not resolve a path through one. A path may
 * end at a denied block, so that its pin can still be found and removed.
 */
export function refusingConnector(connector: IpfsConnector, source: DenyListSource): IpfsConnector {
  const readFrom =
    (node: Pick<IpfsConnector, 'getBlock'>): IpfsConnector['getBlock'] =>
    async (cid, { along, ...options } = {}) => {
      refuseDenied(along ? sourceAlong(source, along) : source, cid)
      return await node.getBlock(cid, options)
    }

  async function* allowed(blocks: BlockStream): BlockStream {
    for await (const item of blocks) {
      for (const { cid } of blocksIn(item)) refuseDenied(source, cid)
      yield item
    }
  }

  async function checkPath(
    path: string,
    list: DenyListSource,
    { signal = new AbortController().signal }: AbortOptions
  ): Promise<void> {
    let denied: CID | undefined
    const read = async (cid: CID): Promise<Uint8Array> => {
      if (denied !== undefined) throw new DeniedBlockError(denied)
      if (isDenied(list.get(), cid)) denied = cid
      return inlineBytes(cid) ?? (await connector.getBlock(cid.toString(), { signal }))
    }
    // Ignore all other errors here, because the IPFS node reports them itself when it resolves the path.
    const end = await resolvePath(path, read, signal).catch(() => undefined)
    if (denied !== undefined && !denied.equals(end)) throw new DeniedBlockError(denied)
  }

  async function resolve(path: string, options: AbortOptions = {}): Promise<CidString> {
    if (source.get().isEmpty) return await connector.resolve(path, options)
    const { namespace, root, segments } = parseContentPath(path)
    if (segments.length === 0) return await connector.resolve(path, options)
    const first = namespace === 'ipns' ? await connector.resolve(`/ipns/${root}`, options) : root
    const along = sourceAlong(source, { namespace: 'ipfs', root: first, segments })
    refuseDenied(along, first)
    const whole = namespace === 'ipns' ? formatContentPath({ namespace: 'ipfs', root: first, segments }) : path
    await checkPath(whole, along, options)
    return await connector.resolve(whole, options)
  }

  const openFetch: NonNullable<IpfsConnector['openFetch']> = async (root, ...rest): Promise<DagFetch> => {
    refuseDenied(source, root.cid)
    const fetch = await connector.openFetch!(root, ...rest)
    return forwardTo(() => fetch, { getBlock: readFrom(fetch) })
  }

  return forwardTo(() => connector, {
    getBlock: readFrom(connector),
    putBlocks: (blocks, options) => connector.putBlocks(allowed(blocks), options),
    resolve,
    ...(connector.openFetch && { openFetch })
  })
}
