/**
 * Records in the index which blocks strangers may get (`connector/privacy.ts`). Each block store has one `BlockLabels`,
 * and writes the changed labels with its next group of blocks. `publicity.ts` decides which blocks are public.
 *
 * The key of a label is `/label/` followed by the multihash. A block without a label is private, so an index that has
 * lost entries withholds too much, and never too little. Labels have keys of their own, and are no part of a block's
 * location, so that they survive a move or a repair of the block, and so that release 0.26.0 can open the index.
 */

import type { BlockIndex, Change } from './block-index.ts'

const PREFIX = '/label/'
/** A label is stored as one byte with its position in this list. `lost` is a private block that is missing. */
const LABELS = [undefined, 'public', 'foreign', 'lost'] as const
export type Label = (typeof LABELS)[number]

/** A caller that changes many labels commits when this many are waiting. */
const MAX_WAITING = 16_384

export class BlockLabels {
  readonly #index: BlockIndex
  readonly #onChange: () => void
  /** The changes in memory, by `blockKey`. `#next` is written with the next group, and `#writing` is being written. */
  #next = new Map<string, Label>()
  #writing = new Map<string, Label>()

  /** @param onChange - called when a change is waiting to be written */
  constructor(index: BlockIndex, onChange: () => void) {
    this.#index = index
    this.#onChange = onChange
  }

  get isFull(): boolean {
    return this.#next.size >= MAX_WAITING
  }

  /** @param key - the `blockKey` of a block */
  get(key: string): Label {
    if (this.#next.has(key)) return this.#next.get(key)
    if (this.#writing.has(key)) return this.#writing.get(key)
    return LABELS[this.#index.find(PREFIX, key)?.[0] ?? 0]
  }

  /** Returns whether the label has changed. The change takes effect at once, and is durable after the next commit. */
  set(key: string, label: Label): boolean {
    if (this.get(key) === label) return false
    this.#next.set(key, label)
    this.#onChange()
    return true
  }

  /** Like `set`, for a block that has no label. */
  add(key: string, label: Label): void {
    if (this.get(key) === undefined) this.set(key, label)
  }

  /** Lists the `blockKey` of each block whose label is on disk, page by page. */
  keys(signal: AbortSignal): AsyncGenerator<string[]> {
    return this.#index.keysAfter(PREFIX, signal)
  }

  /** Returns the changes to write with a group. Call `settle` when that write has ended. */
  take(): Change[] {
    this.#writing = this.#next
    this.#next = new Map()
    return Array.from(this.#writing, ([key, label]) =>
      label === undefined
        ? { type: 'del', key: PREFIX + key }
        : { type: 'put', key: PREFIX + key, value: Uint8Array.of(LABELS.indexOf(label)) }
    )
  }

  /** The changes of a failed write are repeated with the next group. */
  settle(isWritten: boolean): void {
    if (!isWritten) this.#next = new Map([...this.#writing, ...this.#next])
    this.#writing = new Map()
  }
}
