/** Finds the content that the link of a share names, also if the share has ended or its content is denied. */

import { ApiError, type CidString, type SharePath } from '@quorate/client/api'
import { inlineBytes, openEntry, parseCid, RAW } from '@quorate/ipfs/dag'
import type { ReadBlocks } from '@quorate/ports'
import type { CID } from 'multiformats/cid'

/** Returns the `/ipfs/` path for a path below a share. After the ID of a file, it is only a name for the download. */
export async function pathBelowShare(
  readBlocks: ReadBlocks,
  { cid, segments }: SharePath,
  signal: AbortSignal = new AbortController().signal
): Promise<string> {
  return ['/ipfs', cid, ...((await isFile(readBlocks, cid, signal)) ? [] : segments)].join('/')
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
