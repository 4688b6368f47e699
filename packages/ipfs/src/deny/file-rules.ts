/** Finds the last rule of the denylist files that matches a block or a path. Used by `deny-list.ts`. */

import { BoundedMap } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import { hashFunctionOf, packCid, SHA2_256 } from '../dag/cids.ts'
import { type RuleTable, rankIn } from './rule-table.ts'
import { clearDigest, legacyTexts, modernText, type Root } from './rule-texts.ts'

/** Each costs hashes of its whole path, and the sender chooses the depth. */
const MAX_FOLDERS = 32
const MAX_RANKS = 4096
const MAX_KEY_CHARACTERS = 256

const isDenying = (rank: number): boolean => rank > 0 && rank % 2 === 0

export class FileRules {
  readonly #tables: readonly RuleTable[]
  readonly #hashCodes: readonly number[]
  readonly #prefixLengths: readonly number[]
  readonly #hasClearRules: boolean
  /** Each search costs several hashes, and most requests begin with the same blocks. */
  readonly #ranks = new BoundedMap<string, number>(MAX_RANKS)

  /** @param tables - a later one overrides the earlier ones */
  constructor(tables: readonly RuleTable[]) {
    this.#tables = tables
    this.#hashCodes = [...new Set(tables.flatMap(({ hashCodes }) => hashCodes))]
    this.#prefixLengths = [...new Set(tables.flatMap(({ prefixLengths }) => prefixLengths))]
    this.#hasClearRules = tables.some(({ hasClearRules }) => hasClearRules)
  }

  /** A denied name or folder denies the paths through it, unless a later rule allows one. @param names - none is empty */
  denies(root: Root, names: readonly string[]): boolean {
    const id = `${root.kind} ${root.kind === 'domain' ? root.domain : packCid(root.cid)}/`
    let rank = this.#rankOf(id, root, names.join('/'))
    for (let depth = 0; depth < Math.min(names.length, MAX_FOLDERS); depth++) {
      const above = this.#rankOf(id, root, names.slice(0, depth).join('/'))
      if (isDenying(above)) rank = Math.max(rank, above)
    }
    return isDenying(rank)
  }

  /** @param id - of the root */
  #rankOf(id: string, root: Root, path: string): number {
    const key = id + path
    let rank = this.#ranks.get(key)
    if (rank === undefined) {
      rank = this.#search(root, path)
      if (key.length <= MAX_KEY_CHARACTERS) this.#ranks.set(key, rank)
    }
    return rank
  }

  #search(root: Root, path: string): number {
    const digests = [...this.#clearDigests(root, path), ...this.#doubleHashes(root, path)]
    for (let at = this.#tables.length - 1; at >= 0; at--) {
      let rank = 0
      for (const digest of digests) rank = Math.max(rank, rankIn(this.#tables[at]!, digest))
      if (rank > 0) return at * 2 ** 32 + rank
    }
    return 0
  }

  #clearDigests(own: Root, path: string): Uint8Array[] {
    if (!this.#hasClearRules) return []
    const prefixes = this.#prefixLengths.filter((length) => length <= path.length).map((end) => path.slice(0, end))
    return (path === '' ? [own] : [own, undefined]).flatMap((root) => [
      clearDigest(root, path, false),
      ...prefixes.map((prefix) => clearDigest(root, prefix, true))
    ])
  }

  #doubleHashes(root: Root, path: string): Uint8Array[] {
    if (this.#hashCodes.length === 0) return []
    const modern = modernText(root, path)
    return this.#hashCodes.flatMap((code) => {
      const texts = [...(modern === undefined ? [] : [modern]), ...(code === SHA2_256 ? legacyTexts(root, path) : [])]
      return texts.map((text) => hashFunctionOf(code)!.digest(bytesOfName(text)))
    })
  }
}
