/** Finds the last rule of the denylist files that matches a block or a path. Used by `deny-list.ts`. */

import { BoundedMap } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import { hashFunctionOf, packCid, SHA2_256 } from '../dag/cids.ts'
import { type RuleTable, rankIn } from './rule-table.ts'
import { clearDigest, legacyTexts, modernText, type Root } from './rule-texts.ts'

const MAX_ANSWERS = 4096
const MAX_KEY_CHARACTERS = 256

const isDenying = (rank: number): boolean => rank > 0 && rank % 2 === 0

export class FileRules {
  readonly #tables: readonly RuleTable[]
  readonly #hashCodes: readonly number[]
  readonly #prefixLengths: readonly number[]
  readonly #hasClearRules: boolean
  /** Each answer costs several hashes, and most requests begin with the same blocks. */
  readonly #answers = new BoundedMap<string, boolean>(MAX_ANSWERS)

  /** @param tables - a later one overrides the earlier ones */
  constructor(tables: readonly RuleTable[]) {
    this.#tables = tables
    this.#hashCodes = [...new Set(tables.flatMap(({ hashCodes }) => hashCodes))]
    this.#prefixLengths = [...new Set(tables.flatMap(({ prefixLengths }) => prefixLengths))]
    this.#hasClearRules = tables.some(({ hasClearRules }) => hasClearRules)
  }

  /** @param path - without a slash at either end. Empty for the root itself */
  denies(root: Root, path: string): boolean {
    const key = `${root.kind} ${root.kind === 'domain' ? root.domain : packCid(root.cid)}/${path}`
    let answer = this.#answers.get(key)
    if (answer === undefined) {
      // A denied name denies all its paths, unless a later rule allows one.
      const ofName = root.kind !== 'block' && path !== '' ? this.#rankOf(root, '') : 0
      answer = isDenying(Math.max(this.#rankOf(root, path), isDenying(ofName) ? ofName : 0))
      if (key.length <= MAX_KEY_CHARACTERS) this.#answers.set(key, answer)
    }
    return answer
  }

  #rankOf(root: Root, path: string): number {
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
