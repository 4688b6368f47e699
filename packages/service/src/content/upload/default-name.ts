/**
 * Names the pin of an upload after its files, for the option `auto-name`. A pin that already has a name keeps it, so
 * uploading the same content again under another file name does not rename the pin.
 */

import type { CidString, PinOptions } from '@quorate/client/api'
import type { AddEntry, ImportOutput } from '@quorate/ipfs'
import type { UploadMerge, UploadPinOptions } from '@quorate/ports'

/** A longer name is cut. Common file systems have the same limit for one file name. */
const MAX_CHARACTERS = 255
/** Limits the memory for one upload. Further roots get no name. */
const MAX_NAMED_ROOTS = 10_000

/** Returns a short copy. Bytes that are not UTF-8 are replaced, because a pin's name is text. */
const asName = (text: string): string =>
  Buffer.from(text.length > MAX_CHARACTERS ? `${text.slice(0, MAX_CHARACTERS - 1)}…` : text).toString()

/** Collects the names of the top-level files and folders while an upload passes through. */
export class TopNames {
  #text: string
  #last = ''
  readonly #ofRoots = new Map<CidString, string>()

  constructor(text = '') {
    this.#text = text
  }

  async *watch(entries: AsyncIterable<AddEntry>): AsyncGenerator<AddEntry> {
    for await (const entry of entries) {
      const top = entry.path.split('/', 1)[0]!
      if (top !== '' && top !== this.#last && this.#text.length <= MAX_CHARACTERS)
        this.#text += this.#text === '' ? top : `, ${top}`
      this.#last = top
      yield entry
    }
  }

  /** Takes note of a line of the import's output. */
  note({ cid, name, place }: ImportOutput): void {
    if (cid === undefined || place?.isTop !== true || this.#ofRoots.size === MAX_NAMED_ROOTS) return
    // The importer names an entry without a name after its CID.
    if (!this.#ofRoots.has(cid)) this.#ofRoots.set(cid, name === cid ? '' : asName(name))
  }

  /** If the upload has several roots, each gets the name of its own file or folder. Otherwise this returns `text`. */
  readonly nameOf = (root: CidString): string => (this.#ofRoots.size > 1 ? (this.#ofRoots.get(root) ?? '') : this.text)

  /** The names, separated by commas. */
  get text(): string {
    return asName(this.#text)
  }
}

/** Returns the options with which one root of an upload is pinned. */
export const optionsOfRoot = (cid: CidString, { defaultName, ...options }: UploadPinOptions): PinOptions => ({
  ...options,
  name: defaultName?.(cid) ?? options.name
})

/** Only an explicit name replaces the name of an existing pin. */
export const mergeOf = ({ name, defaultName }: UploadPinOptions): UploadMerge =>
  name !== '' && defaultName === undefined ? 'rename' : 'keep-name'
