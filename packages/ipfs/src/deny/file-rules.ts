/** Finds the last rule of the denylist files that matches a block or a path. Used by `deny-list.ts`. */

import { packCid, SHA2_256 } from '../dag/cids.ts'
import { isEmptyBlock } from './empty-blocks.ts'
import { type RuleTable, rankIn } from './rule-table.ts'
import { clearDigest, digestOf, type Root, type Spellings, spellingsOf } from './rule-texts.ts'

/** Each costs hashes of its whole path, and the sender chooses the depth. */
const MAX_FOLDERS = 32
const MAX_REMEMBERED = 4096
const MAX_KEY_CHARACTERS = 256

const isDenying = (rank: number): boolean => rank > 0 && rank % 2 === 0

/** What is known about a root. Each match costs several hashes, and a request asks about the same blocks and paths several times. */
interface Known {
  readonly rank: number
  /** Only once a path below it has been asked about. */
  below?: { readonly spellings: Spellings; readonly ranks: Map<string, number> }
}

export class FileRules {
  readonly #tables: readonly RuleTable[]
  readonly #hashCodes: readonly number[]
  readonly #prefixLengths: readonly number[]
  readonly #hasClearRules: boolean
  /** Emptied when it is full, because dropping single entries would cost as much as the hashes. */
  readonly #known = new Map<string, Known>()
  #remembered = 0

  /** @param tables - a later one overrides the earlier ones */
  constructor(tables: readonly RuleTable[]) {
    this.#tables = tables
    this.#hashCodes = [...new Set(tables.flatMap(({ hashCodes }) => hashCodes))]
    this.#prefixLengths = [...new Set(tables.flatMap(({ prefixLengths }) => prefixLengths))]
    this.#hasClearRules = tables.some(({ hasClearRules }) => hasClearRules)
  }

  /** A denied name or folder denies the paths through it, unless a later rule allows one. @param names - none is empty */
  denies(root: Root, names: readonly string[]): boolean {
    const known = this.#knownOf(root)
    let denying = isDenying(known.rank) ? known.rank : 0
    if (names.length === 0) return denying > 0
    let path = names[0]!
    for (let depth = 1; depth < names.length; depth++) {
      const rank = depth <= MAX_FOLDERS ? this.#rankOf(root, known, path) : 0
      if (isDenying(rank)) denying = Math.max(denying, rank)
      path += `/${names[depth]}`
    }
    const rank = this.#rankOf(root, known, path)
    if (isDenying(Math.max(denying, rank))) return true
    // Only a rule that names a denied block opens a path through it. Otherwise `!/index.html` would open all denied sites.
    if (root.kind !== 'block' || !isDenying(known.rank)) return false
    const own = this.#match(root, known.below!.spellings, path, false)
    return own < known.rank || isDenying(own)
  }

  #knownOf(root: Root): Known {
    const key =
      root.kind === 'block' ? packCid(root.cid) : `/${root.kind === 'domain' ? root.domain : packCid(root.cid)}`
    let known = this.#known.get(key)
    if (known === undefined) {
      // A double hash does not show what it denies, so the parser cannot drop those of empty content.
      const isExempt = root.kind === 'block' && isEmptyBlock(root.cid)
      known = { rank: isExempt ? 0 : this.#match(root, spellingsOf(root), '') }
      this.#remember(this.#known, key, known)
    }
    return known
  }

  #rankOf(root: Root, known: Known, path: string): number {
    known.below ??= { spellings: spellingsOf(root), ranks: new Map() }
    let rank = known.below.ranks.get(path)
    if (rank === undefined) {
      rank = this.#match(root, known.below.spellings, path)
      this.#remember(known.below.ranks, path, rank)
    }
    return rank
  }

  #remember<Value>(map: Map<string, Value>, key: string, value: Value): void {
    if (key.length > MAX_KEY_CHARACTERS) return
    if (++this.#remembered % MAX_REMEMBERED === 0) this.#known.clear()
    map.set(key, value)
  }

  /** @param withAnyRoot - whether the rules for a path below any root count */
  #match(root: Root, { modern, legacy }: Spellings, path: string, withAnyRoot = path !== ''): number {
    const digests = this.#hasClearRules ? this.#clearDigests(root, path, withAnyRoot) : []
    for (const code of this.#hashCodes) {
      if (modern !== undefined) digests.push(digestOf(code, path === '' ? modern : `${modern}/${path}`))
      // Another codec does not lead along the same path.
      const count = code !== SHA2_256 ? 0 : path === '' ? legacy.length : 1
      for (let at = 0; at < count; at++) digests.push(digestOf(code, `${legacy[at]}/${path}`))
    }
    for (let at = this.#tables.length - 1; at >= 0; at--) {
      let rank = 0
      for (const digest of digests) rank = Math.max(rank, rankIn(this.#tables[at]!, digest))
      if (rank > 0) return at * 2 ** 32 + rank
    }
    return 0
  }

  #clearDigests(own: Root, path: string, withAnyRoot: boolean): string[] {
    const prefixes = this.#prefixLengths.filter((length) => length <= path.length).map((end) => path.slice(0, end))
    return (withAnyRoot ? [own, undefined] : [own]).flatMap((root) => [
      clearDigest(root, path, false),
      ...prefixes.map((prefix) => clearDigest(root, prefix, true))
    ])
  }
}
