/** Finds where the content that a purge takes stays: in the tree, in the rest of its past, and in shares. */

import { BoundedMap } from '@quorate/base'
import type { Share } from '@quorate/client'
import type { ContentPlace } from '@quorate/client/api'
import { blockKey, unpackCid } from '@quorate/ipfs/dag'
import { childPath, isWithin, namesBelow, type Packed, pack } from './folders.ts'
import type { History } from './history.ts'
import { costOf, historyLimits } from './history-limits.ts'

type Area = Omit<ContentPlace, 'path'>

/** No edit can name an entry with a longer path. */
const MAX_PATH_LENGTH = 4096

const keyOf = (cid: Packed): string => blockKey(unpackCid(cid))

export class ContentSearch {
  /** The outermost files and folders with the content. */
  readonly places: ContentPlace[] = []
  hasSearchedTree = false
  /** Whether everything was searched, and `places` has all that was found. */
  isComplete = false
  readonly #history: History
  readonly #top: string
  readonly #wanted = new Set<string>()
  readonly #inTree = new Set<string>()
  /** For each entry that was searched to its end, whether it has any of the content. */
  readonly #searched: BoundedMap<Packed, boolean>
  readonly #named = new Set<string>()
  #isFull = false

  /** @param top - the purged path. What the past has at or below it either goes, or is in the tree too */
  constructor(history: History, top: string, memoryBytes: number) {
    this.#history = history
    this.#top = top
    this.#searched = new BoundedMap(Math.ceil(memoryBytes / costOf('')))
  }

  add(cid: Packed): void {
    this.#wanted.add(keyOf(cid))
  }

  isInTree(cid: Packed): boolean {
    return this.#inTree.has(keyOf(cid))
  }

  /** What it has found stays valid if it rejects. */
  async run(shares: AsyncIterable<Share>): Promise<void> {
    const history = this.#history
    if (this.#wanted.size > 0) await this.#visit({ where: 'tree' }, '/', history.root)
    this.hasSearchedTree = true
    if (this.#wanted.size > 0) {
      for await (const { path, packed } of this.#top === '/' ? [] : history.saved.around('/'))
        await this.#visit({ where: 'past' }, path, packed)
      for await (const { id, path, cid } of shares)
        await this.#visit({ where: 'share', share: id }, path.replace(/(?<=.)\/$/, '') || '/', pack(cid))
    }
    this.isComplete = !this.#isFull
  }

  /**
   * @param isNamed - whether a folder above the entry is among the places
   * @returns false if the entry is known to have none of the content
   */
  async #visit(area: Area, path: string, cid: Packed, isNamed = false): Promise<boolean> {
    const { folders, root } = this.#history
    const known = this.#searched.get(cid)
    // An entry with the content is searched again for each path to it, but only while its paths are still named.
    if (known === false || (known && (isNamed || this.#isFull))) return known
    if (area.where === 'past' && isWithin(path, this.#top)) return true
    let hasContent = this.#wanted.has(keyOf(cid))
    if (hasContent && area.where === 'tree') this.#inTree.add(keyOf(cid))
    // What a saved folder shares with the tree was named there.
    if (area.where === 'past' && (known || hasContent) && cid === (await folders.at(root, namesBelow('/', path))))
      return true
    if (hasContent && !isNamed) this.#name({ ...area, path: path.toWellFormed() })
    const isBelowNamed = isNamed || hasContent
    for await (const entry of path.length > MAX_PATH_LENGTH ? [] : folders.entries(cid))
      if (await this.#visit(area, childPath(path, entry.name), entry.cid, isBelowNamed)) hasContent = true
    this.#searched.set(cid, hasContent)
    return hasContent
  }

  #name(place: ContentPlace): void {
    const key = `${place.share ?? place.where} ${place.path}`
    if (this.#named.has(key)) return
    this.#isFull = this.places.length >= historyLimits.namedPlaces
    if (this.#isFull) return
    this.#named.add(key)
    this.places.push(place)
  }
}
