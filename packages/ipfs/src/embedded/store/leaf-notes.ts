/**
 * Records in the index which blocks are leaves (blocks without links), so that a DAG walk does not have to read them.
 * This matters because, with the default options of `add`, the chunks of a file are dag-pb nodes, and their CIDs do not
 * show that they are leaves. Each block store has one `LeafNotes`, and writes the notes with its next group (batch) of
 * blocks.
 *
 * The key of a note is `/leaf/` followed by the multihash. The value is the codec, because the same bytes may have
 * links under another codec. A note is a fact about the bytes, so it never becomes wrong. It does not imply that the
 * block is stored. A missing note only costs one extra read.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB } from '../../dag/cids.ts'
import { isLeafCodec, mayHaveLinks } from '../../dag/links.ts'
import { isOnlyData } from '../../dag/pb-links.ts'
import type { BlockIndex, Change } from './block-index.ts'

const PREFIX = '/leaf/'
/** A larger document is not decoded for the sake of a note, because that can take thirty times its size in memory. */
const MAX_DECODED_BYTES = 256 * 1024

/**
 * Returns the codec to record in a block's leaf note, or undefined if the block needs no note. Without a CID, only the
 * dag-pb chunks of files are recognised as leaves.
 *
 * @param bytes - the verified content of the block. An empty block gets no note, because earlier releases wrote some
 *   blocks without their bytes.
 */
function leafCodecOf(bytes: Uint8Array, cid?: CID): number | undefined {
  if (isOnlyData(bytes)) return DAG_PB
  if (cid === undefined || bytes.length === 0 || bytes.length > MAX_DECODED_BYTES) return undefined
  return isLeafCodec(cid) || mayHaveLinks(cid, bytes) ? undefined : cid.code
}

/**
 * Returns the index change that writes a leaf note.
 *
 * @param key - the `blockKey` of the block
 */
export function leafChange(key: string, codec: number): Change {
  return { type: 'put', key: PREFIX + key, value: Uint8Array.of(codec & 0xff, codec >> 8) }
}

export class LeafNotes {
  readonly #index: BlockIndex
  readonly #onNote: () => void
  /**
   * Notes in memory, as codecs by `blockKey`. `#next` is written with the next group. `#last` belongs to the previous
   * group, which may not be on disk yet.
   */
  #next = new Map<string, number>()
  #last = new Map<string, number>()

  /** @param onNote - called when a new note is waiting to be written */
  constructor(index: BlockIndex, onNote: () => void) {
    this.#index = index
    this.#onNote = onNote
  }

  /**
   * The number of notes that are buffered in memory. A caller that adds many notes should commit whenever this gets
   * large.
   */
  get waiting(): number {
    return this.#next.size
  }

  /** Whether the block is known to have no links under the codec of this CID. */
  isLeaf(cid: CID): boolean {
    return isLeafCodec(cid) || this.codecOf(blockKey(cid)) === cid.code
  }

  /**
   * Returns the codec in a block's leaf note, or undefined if the block has no note.
   *
   * @param key - the `blockKey` of the block
   */
  codecOf(key: string): number | undefined {
    const waiting = this.#next.get(key) ?? this.#last.get(key)
    if (waiting !== undefined) return waiting
    const value = this.#index.find(PREFIX, key)
    return value?.length === 2 ? value[0]! | (value[1]! << 8) : undefined
  }

  /** Like `codecOf`, for a block of the group that is being written. It does not read the index. */
  takenCodecOf(key: string): number | undefined {
    return this.#last.get(key)
  }

  /**
   * Adds a note for a stored block if the block is a leaf and has no note yet.
   *
   * @param bytes - the content of the block, verified by its hash or its checksum
   */
  note(key: string, bytes: Uint8Array, cid?: CID): void {
    const codec = leafCodecOf(bytes, cid)
    if (codec === undefined || this.codecOf(key) === codec) return
    this.#next.set(key, codec)
    this.#onNote()
  }

  /** Like `note`, for a new block that is written with the next group. */
  noteNew(key: string, bytes: Uint8Array, cid?: CID): void {
    const codec = leafCodecOf(bytes, cid)
    if (codec !== undefined) this.#next.set(key, codec)
  }

  /**
   * Returns the index changes to write with a group: the buffered notes, and the removal of the notes of deleted
   * blocks. Call it when the group stops accepting blocks.
   */
  take(deleted: ReadonlySet<string>, added: { has(key: string): boolean }): Change[] {
    const changes: Change[] = []
    for (const key of deleted) {
      if (added.has(key)) continue
      this.#next.delete(key)
      if (this.#index.get(PREFIX + key) !== undefined) changes.push({ type: 'del', key: PREFIX + key })
    }
    for (const [key, codec] of this.#next) changes.push(leafChange(key, codec))
    this.#last = this.#next
    this.#next = new Map()
    return changes
  }
}
