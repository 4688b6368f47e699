/**
 * Matches a block or a path against the rules of the denylist files. The last matching rule wins. Rules are compared by
 * their *rank* (`rule-table.ts`): a later rule has a higher rank, an even rank denies, an odd rank allows, and 0 means
 * that no rule matches. Used by `deny-list.ts`.
 */

import { packCid, SHA2_256 } from '../dag/cids.ts'
import { isEmptyBlock } from './empty-blocks.ts'
import { type RuleTable, rankIn } from './rule-table.ts'
import { clearDigest, digestOf, type Root, type Spellings, spellingsOf } from './rule-texts.ts'

/**
 * Only this many parent folders of a path are matched against the rules. Each folder requires hashing its whole path,
 * and whoever sends the request chooses the depth.
 */
const MAX_FOLDERS = 32
const MAX_REMEMBERED = 4096
const MAX_KEY_CHARACTERS = 256

const isDenying = (rank: number): boolean => rank > 0 && rank % 2 === 0

/**
 * The cached matches for one root. Each match costs several hashes, and a request checks the same blocks and paths
 * several times.
 */
interface Known {
  readonly rank: number
  /** The cached matches for paths below this root. Undefined until such a path has been checked. */
  below?: { readonly spellings: Spellings; readonly ranks: Map<string, number> }
}

export class FileRules {
  readonly #tables: readonly RuleTable[]
  readonly #hashCodes: readonly number[]
  readonly #prefixLengths: readonly number[]
  readonly #hasClearRules: boolean
  /**
   * The cache of matches, by root. It is cleared completely when it is full, because evicting single entries would cost
   * as much as the hashes.
   */
  readonly #known = new Map<string, Known>()
  #remembered = 0

  /** @param tables - the rules of each file. A later file overrides the earlier files. */
  constructor(tables: readonly RuleTable[]) {
    this.#tables = tables
    this.#hashCodes = [...new Set(tables.flatMap(({ hashCodes }) => hashCodes))]
    this.#prefixLengths = [...new Set(tables.flatMap(({ prefixLengths }) => prefixLengths))]
    this.#hasClearRules = tables.some(({ hasClearRules }) => hasClearRules)
  }

  /**
   * Whether the rules deny a path. A denied root or folder also denies every path through it, unless a later rule
   * allows that path.
   *
   * @param names - the segments of the path below the root. No segment may be empty.
   */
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
    // A path below a denied block can only be allowed by a rule that names this block. Otherwise `!/index.html` would
    // unblock all denied sites.
    if (root.kind !== 'block' || !isDenying(known.rank)) return false
    const own = this.#match(root, known.below!.spellings, path, false)
    return own < known.rank || isDenying(own)
  }

  #knownOf(root: Root): Known {
    const key =
      root.kind === 'block' ? packCid(root.cid) : `/${root.kind === 'domain' ? root.domain : packCid(root.cid)}`
    let known = this.#known.get(key)
    if (known === undefined) {
      // Exempt empty blocks here too. The parser cannot drop their double hashes, because a double hash does not reveal
      // what it denies.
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

  /**
   * Returns the rank of the last rule that matches a path below a root, or 0 if no rule matches.
   *
   * @param withAnyRoot - whether to include the rules that name a path without a root, such as `/index.html`
   */
  #match(root: Root, { modern, legacy }: Spellings, path: string, withAnyRoot = path !== ''): number {
    const digests = this.#hasClearRules ? this.#clearDigests(root, path, withAnyRoot) : []
    for (const code of this.#hashCodes) {
      if (modern !== undefined) digests.push(digestOf(code, path === '' ? modern : `${modern}/${path}`))
      // Try the other codecs only for the root itself. Under a different codec, the same path would not lead to the
      // same content.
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
