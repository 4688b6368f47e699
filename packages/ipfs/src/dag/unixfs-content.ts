/** Divides a UnixFS file into the parts that lie below each of its links. */

import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import type { BlockSource, FileNode } from './unixfs-node.ts'

/** The estimated memory of a `Part`, excluding the characters of its link. */
const PART_BYTES = 160

export interface OpenFile extends FileNode {
  readonly cid: CID
  readonly blocks: BlockSource
}

/** A subtree of the file's DAG (a block and its descendants) whose content has not been yielded yet. */
export interface Part {
  /** The CID of the block, encoded by `packCid`. */
  readonly link: string
  /**
   * The offset of the part's first byte in the file. `size` is the number of content bytes in the block and its
   * descendants.
   */
  readonly start: number
  readonly size: number
}

/**
 * Returns the children of a node that contain bytes of the file between the offsets `from` and `to`.
 *
 * @param start - the offset of the node's first byte in the file
 */
export function partsOf(cid: CID, { data, links, ends }: FileNode, start: number, from: number, to: number): Part[] {
  if (links.length !== ends.length) throw corrupt(cid)
  const parts: Part[] = []
  for (let index = firstAbove(ends, from - start); index < ends.length; index++) {
    const at = ends[index - 1] ?? data.length
    if (start + at >= to) break
    const size = ends[index]! - at
    // Children without content are skipped. Otherwise a few empty blocks, each with many links to the next, could form
    // a tree that takes practically forever to walk.
    if (size > 0) parts.push({ link: links[index]!, start: start + at, size })
  }
  return parts
}

export const memoryOfPart = ({ link }: Part): number => PART_BYTES + link.length

/** Returns the index of the first number that is greater than `value`. The numbers must be in ascending order. */
function firstAbove(numbers: Float64Array, value: number): number {
  let [low, high] = [0, numbers.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (numbers[middle]! > value) high = middle
    else low = middle + 1
  }
  return low
}

export const corrupt = (cid: CID): IpfsRequestError =>
  new IpfsRequestError(`block ${cid} is not the part of a file that the block above it describes`, 'corrupt')
