/** Decides whether a block or a path may be served. The main thread and the thread of the embedded node use the same list. */

import type { CID } from 'multiformats/cid'
import { blockKey, parseCid } from '../dag/cids.ts'
import type { CidString } from '../types.ts'
import { FileRules } from './file-rules.ts'
import type { RuleTable } from './rule-table.ts'
import { rootOfName } from './rule-texts.ts'

/** A block that is `erased` is denied too, and must not be stored either. */
export type DenyVerdict = 'allowed' | 'denied' | 'erased'

/** A block that is denied under every CID with its multihash. */
export interface ListedBlock {
  readonly cid: CidString
  /** Above 0 if it is erased. */
  readonly erasedIndex: number
}

/** `/ipfs/CID/a/b` or `/ipns/NAME/a/b`. The segments are decoded, and none is `.` or `..`. */
export interface NamedPath {
  readonly namespace: 'ipfs' | 'ipns' | 'ipld'
  readonly root: string | CID
  readonly segments: readonly string[]
}

/** A list as `postMessage` can send it. */
export interface DenyListData {
  /** By `blockKey`. */
  readonly blocks: ReadonlyMap<string, Exclude<DenyVerdict, 'allowed'>>
  /** The rules of the denylist files. A later one overrides the earlier ones. */
  readonly tables: readonly RuleTable[]
  readonly isPending: boolean
}

/** A long list is made again for each change, and parsing its CIDs would take most of that time. */
const keys = new WeakMap<ListedBlock, string>()

/** Immutable. */
export class DenyList {
  static readonly empty: DenyList = DenyList.of([])
  /** Stands for a list that is not known yet. It denies everything, and calls nothing erased. */
  static readonly pending: DenyList = new DenyList({ ...DenyList.empty.data, isPending: true })

  readonly data: DenyListData
  /** True if everything is allowed, so that a caller need not prepare its questions. */
  readonly isEmpty: boolean
  /** False if `path` can deny only for the block at the root. */
  readonly hasFileRules: boolean
  readonly #rules: FileRules

  constructor(data: DenyListData) {
    this.data = data
    this.hasFileRules = data.tables.some(({ count }) => count > 0)
    this.#rules = new FileRules(data.tables)
    this.isEmpty = data.blocks.size === 0 && !this.hasFileRules && !data.isPending
  }

  /** @throws {IpfsRequestError} if a CID is invalid */
  static of(listed: readonly ListedBlock[], tables: readonly RuleTable[] = []): DenyList {
    const blocks = new Map<string, 'denied' | 'erased'>()
    for (const block of listed) {
      if (!keys.has(block)) keys.set(block, blockKey(parseCid(block.cid)))
      const key = keys.get(block)!
      if (blocks.get(key) !== 'erased') blocks.set(key, block.erasedIndex > 0 ? 'erased' : 'denied')
    }
    return new DenyList({ blocks, tables, isPending: false })
  }

  /** No rule of a file allows a listed block. */
  block(cid: CID): DenyVerdict {
    if (this.isEmpty) return 'allowed'
    if (this.data.isPending) return 'denied'
    const listed = this.data.blocks.get(blockKey(cid))
    return listed ?? (this.hasFileRules && this.#rules.denies({ kind: 'block', cid }, []) ? 'denied' : 'allowed')
  }

  /** Judges a path as it is written, with the block at its root. The caller asks for each further block, and for the target of a name. */
  path({ namespace, root, segments }: NamedPath): DenyVerdict {
    if (this.isEmpty) return 'allowed'
    if (this.data.isPending) return 'denied'
    const start =
      namespace === 'ipns'
        ? rootOfName(String(root))
        : ({ kind: 'block', cid: typeof root === 'string' ? parseCid(root) : root } as const)
    const verdict = start?.kind === 'block' ? this.block(start.cid) : 'allowed'
    if (verdict !== 'allowed' || start === undefined || !this.hasFileRules) return verdict
    return this.#rules.denies(
      start,
      segments.filter((name) => name !== '')
    )
      ? 'denied'
      : 'allowed'
  }
}
