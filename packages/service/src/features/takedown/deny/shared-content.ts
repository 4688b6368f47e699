/** Finds the content that the link of a share names, also if the content is denied. */

import { ApiError, type CidString, findShare, readShareId, type SharePath } from '@quorate/client/api'
import { inlineBytes, openEntry, parseCid, RAW } from '@quorate/ipfs/dag'
import type { Pins, ReadBlocks } from '@quorate/ports'
import type { CID } from 'multiformats/cid'

export interface SharedContentComponents {
  /** Reads blocks from the members that are currently reachable, without storing them on this peer. */
  readonly readBlocks: ReadBlocks
  readonly pins: Pick<Pins, 'refresh' | 'scan' | 'listed'>
}

/** Returns the `/ipfs/` path for a path below a share. After the ID of a file, it is only a name for the download. */
export async function pathBelowShare(
  { readBlocks, pins }: SharedContentComponents,
  { id, segments }: SharePath,
  signal: AbortSignal = new AbortController().signal
): Promise<string> {
  const { cid } = readShareId(id) ?? readShareId(await pinOfLink(pins, id, signal))!
  return ['/ipfs', cid, ...(segments.length === 0 || (await isFile(readBlocks, cid, signal)) ? [] : segments)].join('/')
}

async function pinOfLink(pins: SharedContentComponents['pins'], id: string, signal: AbortSignal): Promise<CidString> {
  await pins.refresh('default', { signal })
  const pin = await findShare(id, {
    search: (query) => pins.scan(query, { signal }),
    listed: (cid) => pins.listed(cid)
  })
  if (pin !== undefined) return pin.cid
  const remedy = 'Name the content by its CID or by its path in the tree'
  throw new ApiError('content-not-found', `the share ${id} has ended, or is not one of this cluster. ${remedy}`)
}

async function isFile(readBlocks: ReadBlocks, text: CidString, signal: AbortSignal): Promise<boolean> {
  const read = async (cid: CID): Promise<Uint8Array> => {
    const bytes = inlineBytes(cid) ?? (await Array.fromAsync(readBlocks([cid], signal)))[0]?.bytes
    if (bytes !== undefined) return bytes
    const remedy = 'To name all of it, leave out what follows the ID of the share'
    throw new ApiError('content-not-found', `no peer that is up has ${cid}, which the share contains. ${remedy}`)
  }
  const root = parseCid(text)
  return root.code === RAW || (await openEntry(root, { read })).type === 'file'
}
