/** Decides whether a block or a path may be served. The main thread and the thread of the embedded node use the same list. */

import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB, parseCid } from '../dag/cids.ts'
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
  /** The `blockKey` of the block that `along` has exempted from the rules of the files. */
  readonly #passed: string | undefined

  constructor(data: DenyListData, passed?: string) {
    this.data = data
    this.#passed = passed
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
    const key = blockKey(cid)
    const listed = this.data.blocks.get(key)
    if (listed !== undefined || !this.hasFileRules || key === this.#passed) return listed ?? 'allowed'
    return this.#rules.denies({ kind: 'block', cid }, []) ? 'denied' : 'allowed'
  }

  /** Judges a path as it is written, with the block at its root. The caller asks for each further block, and for the target of a name. */
  path({ namespace, root, segments }: NamedPath): DenyVerdict {
    if (this.isEmpty) return 'allowed'
    if (this.data.isPending) return 'denied'
    const start =
      namespace === 'ipns'
        ? rootOfName(String(root))
        : ({ kind: 'block', cid: typeof root === 'string' ? parseCid(root) : root } as const)
    if (start === undefined) return 'allowed'
    const names = segments.filter((name) => name !== '')
    if (start.kind === 'block') {
      const verdict = this.block(start.cid)
      // A path into a document may end inside its block.
      const mayPass = start.cid.code === DAG_PB && !this.data.blocks.has(blockKey(start.cid))
      if (verdict !== 'allowed' && !mayPass) return verdict
    }
    return this.hasFileRules && this.#rules.denies(start, names) ? 'denied' : 'allowed'
  }

  /**
   * The list for following one path. After `/ipfs/CID/*` and `!/ipfs/CID/a`, the denied folder has to be read to find `a`, but must not be served.
   *
   * @returns this list, unless a rule allows the path although its root is denied
   */
  along({ namespace, root, segments }: NamedPath): DenyList {
    if (!this.hasFileRules || namespace === 'ipns' || segments.length === 0) return this
    const cid = typeof root === 'string' ? parseCid(root) : root
    const isException = this.block(cid) !== 'allowed' && this.path({ namespace, root: cid, segments }) === 'allowed'
    return isException ? new DenyList(this.data, blockKey(cid)) : this
  }
}
