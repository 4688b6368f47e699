/** Imports the data of a write, before the write is applied to a tree. */

import type { IpfsBlock } from '../connector.ts'
import { cidText } from '../dag/cid-text.ts'
import { type PutBlock, UnixfsWriter } from '../import/unixfs.ts'
import type { ImportOptions } from '../types.ts'
import type { WriteData } from './edits.ts'

export const CHUNK_BYTES = 256 * 1024

/** The format of the blocks of a write. It depends on the file, and `TreeEditor.writeFormat` determines it. */
export type WriteFormat = Pick<ImportOptions, 'cidVersion' | 'hash' | 'rawLeaves'>

/**
 * Stores the data as the file that `ipfs files write --create` makes of it. That file has the trickle layout, except
 * that a single raw leaf stands for itself.
 *
 * @param put - receives each block, children before parents
 */
export async function importWriteData(
  content: AsyncIterable<Uint8Array>,
  format: WriteFormat,
  put: PutBlock
): Promise<WriteData> {
  const writer = new UnixfsWriter({ ...format, layout: 'trickle', chunker: `size-${CHUNK_BYTES}` })
  let fileBytes = 0
  let leaf: IpfsBlock | undefined
  let second: IpfsBlock | undefined
  let count = 0
  // The second block is held back until a third one shows that it is not the needless parent of a single raw leaf.
  const putOrHold = async (block: IpfsBlock): Promise<void> => {
    if (++count === 1) leaf = block
    if (count === 3 && second !== undefined) await put(second)
    second = count === 2 && format.rawLeaves ? block : undefined
    if (second === undefined) await put(block)
  }
  const { cid, dagBytes } = await writer.file(content, putOrHold, (bytes) => {
    fileBytes = bytes
  })
  return second === undefined
    ? { cid: cidText(cid), dagBytes, fileBytes }
    : { cid: leaf!.cid, dagBytes: fileBytes, fileBytes }
}
