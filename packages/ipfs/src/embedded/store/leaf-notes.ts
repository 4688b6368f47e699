/**
 * Notes in the index that a block has no links, so that a walk of a DAG need not read it. With the default options of `add`, the chunks of a file are
 * dag-pb nodes, whose CIDs do not show this. Each block store has one `LeafNotes`, and writes the notes with its next group.
 *
 * The key is `/leaf/` and the multihash. The value is the codec, because the same bytes may have links under another one. A note is a fact about
 * the bytes, so it cannot become wrong. It does not say that the block is stored, and a leaf without a note only costs a read.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB } from '../../dag/cids.ts'
import { isLeafCodec, mayHaveLinks } from '../../dag/links.ts'
import { isOnlyData } from '../../dag/pb-links.ts'
import type { BlockIndex, Change } from './block-index.ts'

const PREFIX = '/leaf/'

/**
 * The codec under which a block needs a note, or undefined. Without a CID, only the chunks of files are recognised.
 *
 * @param bytes - verified. Empty ones get no note, because earlier versions wrote some blocks without their bytes
 */
function leafCodecOf(bytes: Uint8Array, cid?: CID): number | undefined {
  if (isOnlyData(bytes)) return DAG_PB
  return cid === undefined || bytes.length === 0 || isLeafCodec(cid) || mayHaveLinks(cid, bytes) ? undefined : cid.code
}

/** The entry of a note. @param key - the `blockKey` */
export function leafChange(key: string, codec: number): Change {
  return { type: 'put', key: PREFIX + key, value: Uint8Array.of(codec & 0xff, codec >> 8) }
}

export class LeafNotes {
  readonly #index: BlockIndex
  readonly #onNote: () => void
  /** Codecs by `blockKey`, for the next group and for the last one. */
  #next = new Map<string, number>()
  #last = new Map<string, number>()

  /** @param onNote - called when a note waits to be written */
  constructor(index: BlockIndex, onNote: () => void) {
    this.#index = index
    this.#onNote = onNote
  }

  /** The number of notes that wait in memory. A caller that notes many blocks commits from time to time. */
  get waiting(): number {
    return this.#next.size
  }

  /** Whether the block is known to have no links under the codec of this CID. */
  isLeaf(cid: CID): boolean {
    return isLeafCodec(cid) || this.codecOf(blockKey(cid)) === cid.code
  }

  /** The codec in the note of a block. @param key - the `blockKey` */
  codecOf(key: string): number | undefined {
    const waiting = this.#next.get(key) ?? this.#last.get(key)
    if (waiting !== undefined) return waiting
    const value = this.#index.get(PREFIX + key)
    return value?.length === 2 ? value[0]! | (value[1]! << 8) : undefined
  }

  /** Notes a stored block if it is a leaf and has no note. @param bytes - verified by their hash or their checksum */
  note(key: string, bytes: Uint8Array, cid?: CID): void {
    const codec = leafCodecOf(bytes, cid)
    if (codec === undefined || this.codecOf(key) === codec) return
    this.#next.set(key, codec)
    this.#onNote()
  }

  /** Like `note`, for a block that the next group writes. */
  noteNew(key: string, bytes: Uint8Array, cid?: CID): void {
    const codec = leafCodecOf(bytes, cid)
    if (codec !== undefined) this.#next.set(key, codec)
  }

  /** The changes for a group that deletes and adds these blocks. Call it when the group stops accepting blocks. */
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
