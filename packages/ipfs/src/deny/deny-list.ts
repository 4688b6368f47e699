/**
 * Decides whether a block or a path may be served. The decision combines individually listed blocks with the rules of
 * denylist files. The main thread and the embedded node's thread use the same list.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB, parseCid } from '../dag/cids.ts'
import type { CidString } from '../types.ts'
import { FileRules } from './file-rules.ts'
import type { RuleTable } from './rule-table.ts'
import { rootOfName } from './rule-texts.ts'

/** A `denied` block must not be served. An `erased` block must be neither served nor stored. */
export type DenyVerdict = 'allowed' | 'denied' | 'erased'

/** An individually denied block. The denial applies to every CID with the same multihash. */
export interface ListedBlock {
  readonly cid: CidString
  /** Greater than 0 if the block is erased as well as denied. */
  readonly erasedIndex: number
}

/**
 * A parsed path such as `/ipfs/CID/a/b` or `/ipns/NAME/a/b`. The segments are decoded, and no segment is `.` or `..`.
 */
export interface NamedPath {
  readonly namespace: 'ipfs' | 'ipns' | 'ipld'
  readonly root: string | CID
  readonly segments: readonly string[]
}

/** The content of a `DenyList` as plain data, which `postMessage` can send to another thread. */
export interface DenyListData {
  /** The verdict for each individually listed block, by its `blockKey`. */
  readonly blocks: ReadonlyMap<string, Exclude<DenyVerdict, 'allowed'>>
  /** The rules of each denylist file. A later file overrides the earlier files. */
  readonly tables: readonly RuleTable[]
  readonly isPending: boolean
}

/**
 * Caches the `blockKey` of each listed block. The whole list is rebuilt on every change, and parsing the CIDs would
 * take most of that time.
 */
const keys = new WeakMap<ListedBlock, string>()

/** An immutable set of denied blocks and denylist rules. */
export class DenyList {
  static readonly empty: DenyList = DenyList.of([])
  /** A placeholder for use until the real list is known. It denies everything, but reports nothing as erased. */
  static readonly pending: DenyList = new DenyList({ ...DenyList.empty.data, isPending: true })

  readonly data: DenyListData
  /** True if everything is allowed, so that callers can skip their checks. */
  readonly isEmpty: boolean
  /** Whether any denylist file has rules. If not, `path` only checks the root block of a path. */
  readonly hasFileRules: boolean
  readonly #rules: FileRules
  /** The `blockKey` of the root block that `along` has exempted from the rules of the denylist files. */
  readonly #passed: string | undefined

  constructor(data: DenyListData, passed?: string) {
    this.data = data
    this.#passed = passed
    this.hasFileRules = data.tables.some(({ count }) => count > 0)
    this.#rules = new FileRules(data.tables)
    this.isEmpty = data.blocks.size === 0 && !this.hasFileRules && !data.isPending
  }

  /**
   * Builds a list from individually listed blocks and the rules of denylist files.
   *
   * @throws {IpfsRequestError} if a CID is invalid
   */
  static of(listed: readonly ListedBlock[], tables: readonly RuleTable[] = []): DenyList {
    const blocks = new Map<string, 'denied' | 'erased'>()
    for (const block of listed) {
      const key = keys.getOrInsertComputed(block, ({ cid }) => blockKey(parseCid(cid)))
      if (blocks.get(key) !== 'erased') blocks.set(key, block.erasedIndex > 0 ? 'erased' : 'denied')
    }
    return new DenyList({ blocks, tables, isPending: false })
  }

  /** Returns the verdict for a block. An allow rule in a denylist file cannot override an individually listed block. */
  block(cid: CID): DenyVerdict {
    if (this.isEmpty) return 'allowed'
    if (this.data.isPending) return 'denied'
    const key = blockKey(cid)
    const listed = this.data.blocks.get(key)
    if (listed !== undefined || !this.hasFileRules || key === this.#passed) return listed ?? 'allowed'
    return this.#rules.denies({ kind: 'block', cid }, []) ? 'denied' : 'allowed'
  }

  /**
   * Returns the verdict for a path and its root block, without resolving the path. The caller must separately check
   * each further block on the path, and the target of an IPNS name.
   */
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
      // An allow rule can only open a path through a denied dag-pb root. With other codecs, the path may end inside the
      // denied block itself.
      const mayPass = start.cid.code === DAG_PB && !this.data.blocks.has(blockKey(start.cid))
      if (verdict !== 'allowed' && !mayPass) return verdict
    }
    return this.hasFileRules && this.#rules.denies(start, names) ? 'denied' : 'allowed'
  }

  /**
   * Returns the list to use while resolving one path. For example, with the rules `/ipfs/CID/*` and `!/ipfs/CID/a`, the
   * denied folder must not be served, but it has to be read to find `a`.
   *
   * @returns a list that exempts the root block, if a rule allows the path although its root is denied. Otherwise
   *   returns this list.
   */
  along({ namespace, root, segments }: NamedPath): DenyList {
    if (!this.hasFileRules || namespace === 'ipns' || segments.length === 0) return this
    const cid = typeof root === 'string' ? parseCid(root) : root
    const isException = this.block(cid) !== 'allowed' && this.path({ namespace, root: cid, segments }) === 'allowed'
    return isException ? new DenyList(this.data, blockKey(cid)) : this
  }
}
