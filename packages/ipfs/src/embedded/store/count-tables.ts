/**
 * Keeps tables of reference counts, with which a new version of a large DAG is pinned without walking all of it
 * (`docs/decisions/0083-pinning-by-difference.md`). Used by `pinner.ts`. Counts never decide what is deleted.
 *
 * A table describes the DAG of one root, its *anchor*. It has an entry for each block (`block-counts.ts`), and a *head*
 * under `/counted/` that names the anchor. A pin may skip the blocks in a table because of two separate guarantees:
 *
 * 1. **The counts are those of the anchor.** The entries and the head change in one batch. A change that is too large
 *    for one batch empties the head first, and a table with an empty head is deleted at the next start.
 * 2. **All blocks of the anchor are stored.** This is only known in memory. At the start, it is known only for a pinned
 *    anchor, so it does not matter what an older release has deleted in between. A loss of any block drops all tables.
 *    Before a deletion, each table is either dropped or has its blocks protected (`beforeDeletion`).
 */

import { randomBytes } from 'node:crypto'
import { errorMessage, type Logger, orUndefined } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import type { LinkCounts } from '../../connector.ts'
import { parseCid, rawCidOf } from '../../dag/cids.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { erasedError } from '../../errors.ts'
import { BlockCounts, StaleTableError, type Totals } from './block-counts.ts'
import type { Change } from './block-index.ts'
import type { BlockStore } from './block-store.ts'
import type { PinStore, StoredPin } from './pin-store.ts'
import type { Upkeep } from './upkeep.ts'

const HEAD_PREFIX = '/counted/'
const ENTRY_PREFIX = '/count/'
/** A DAG with fewer blocks gets no table, because walking it is quick. A lineage may change many times a second. */
const MIN_BLOCKS = { update: 512, lineage: 32 } as const
/** Limits on the number of all tables, and of those whose anchor is not pinned. The least recently used go first. */
const MAX_TABLES = 4096
const MAX_UNPINNED_TABLES = 16
/** For this long after the start, a pin waits for the check of the store instead of walking its whole DAG. */
const CHECK_WAIT_MS = 90_000
const DELETED_AT_A_TIME = 1024

export interface CountTablesComponents {
  readonly database: LevelDatastore
  readonly blocks: BlockStore
  readonly pins: Pick<PinStore, 'get' | 'isIncomplete'>
  readonly upkeep: Pick<Upkeep, 'doubt' | 'settledWithin'>
  readonly denyList: () => DenyList
  readonly logger: Logger
  /** Aborts when the node stops. */
  readonly stopped: AbortSignal
}

/** Smaller limits, for tests. */
export interface CountLimits {
  readonly minBlocks?: number
  readonly batchEntries?: number
}

/** Says which table a pin uses: the table of a lineage, or else a table without a lineage that has this anchor. */
export interface TableHint {
  readonly lineage?: string | undefined
  readonly updateFrom?: string | undefined
}

interface Table {
  readonly id: string
  readonly lineage: string | undefined
  /** Undefined while the table is being built. */
  head?: Totals & { readonly anchor: CID }
  /** The root that a running pin is moving the table to. */
  target?: CID | undefined
  /** A deny list in which no block of the anchor is erased. */
  clearOf?: WeakRef<DenyList>
  isOnDisk: boolean
}

/** The move of a table to a new anchor. If it is disposed of without `finish`, the table stays or is dropped. */
export interface TableMove extends Disposable {
  readonly counts: BlockCounts
  /** The old anchor, which must be counted down. Undefined for a new table. */
  readonly from: CID | undefined
  /**
   * Makes the new root the anchor, after both roots have been counted.
   *
   * @param write - writes the given changes to the index, together with the pin
   * @throws {StaleTableError} if the table was dropped meanwhile, so that the skipped blocks may be missing
   * @throws {IpfsRequestError} `denied` if the new DAG has an erased block
   */
  finish(write: (changes: readonly Change[]) => Promise<void>): Promise<void>
  /** Drops the table when the move ends, because it has turned out to be wrong. */
  distrust(): void
}

export class CountTables {
  readonly #parts: CountTablesComponents
  readonly #limits: CountLimits
  /** The usable tables, least recently used first. */
  readonly #tables = new Set<Table>()
  /** The tables whose anchor has been found not to be pinned. It may have been pinned again since. */
  readonly #unpinned = new Set<Table>()
  /** The value of `BlockStore.losses` up to which the tables are valid. */
  #losses = 0
  #openedAtMs = 0
  #deleting = Promise.resolve()

  constructor(components: CountTablesComponents, limits: CountLimits = {}) {
    this.#parts = components
    this.#limits = limits
  }

  /** Loads the tables whose anchor is pinned, and deletes the others. Call it before the first pin or collection. */
  async open(): Promise<void> {
    const { database, blocks } = this.#parts
    this.#openedAtMs = performance.now()
    // Without its totals, the index cannot tell whether it has lost entries.
    const isSound = blocks.index.lastPackAtStart > 0 && blocks.packs.missingDisk === undefined
    for await (const [key, value] of database.db.iterator({ gt: HEAD_PREFIX, lt: endOf(HEAD_PREFIX) })) {
      const id = key.slice(HEAD_PREFIX.length)
      const table = orUndefined(() => decodeHead(id, value))
      if (table !== undefined && isSound && this.#isPinned(table)) this.#tables.add(table)
      else this.#delete(id)
    }
    this.#dropAfterLoss()
  }

  /** Resolves when the entries of all dropped tables have been deleted, or the node has stopped deleting them. */
  settled(): Promise<void> {
    return this.#deleting
  }

  /**
   * Begins to move a table to a new root, or to build a table if the hint matches none.
   *
   * @returns undefined if no table can be used now
   */
  async begin(root: CID, hint: TableHint, signal: AbortSignal): Promise<TableMove | undefined> {
    const { upkeep, pins } = this.#parts
    const waitMs = this.#openedAtMs + CHECK_WAIT_MS - performance.now()
    if (upkeep.doubt !== undefined && waitMs > 0 && this.#find(hint) !== undefined)
      await upkeep.settledWithin(waitMs, signal)
    if (upkeep.doubt !== undefined) return undefined
    this.#dropAfterLoss()
    let table = this.#find(hint)
    if (table?.target !== undefined) return undefined
    if (table !== undefined && pins.isIncomplete(root)) {
      this.#drop(table)
      table = undefined
    }
    table ??= { id: randomBytes(6).toString('hex'), lineage: hint.lineage, isOnDisk: false }
    table.target = root
    this.#tables.delete(table)
    this.#tables.add(table)
    return this.#move(table, root)
  }

  /** Implements `EmbeddedFeatures.linkCounts`. A table that is being moved is not read, because its entries change. */
  linkCounts(root: CID, nodes: readonly CID[]): LinkCounts | undefined {
    const { blocks, upkeep } = this.#parts
    this.#dropAfterLoss()
    const table = this.#tables.values().find(({ head, target }) => target === undefined && head?.anchor.equals(root))
    if (table === undefined || upkeep.doubt !== undefined || !this.#isPinned(table)) return undefined
    const prefix = entriesOf(table.id)
    const counts = new BlockCounts({ index: blocks.index, prefix, totals: table.head, writePart: async () => {} })
    return { blocks: counts.blocks, bytes: counts.bytes, nodes: nodes.map((cid) => counts.read(cid)) }
  }

  /** Call it after a root was unpinned. Its table stays for the next version, unless too many such tables are left. */
  unpinned(root: CID): void {
    for (const table of this.#tables) if (table.head?.anchor.equals(root) === true) this.#unpinned.add(table)
    this.#trim()
  }

  /**
   * Call it at the moment when a garbage collection begins to record which blocks are in use. It drops the tables whose
   * anchor is not pinned, unless a running pin relies on them.
   *
   * @returns the roots whose stored blocks the collection must keep, even if they are unpinned while it runs. Every
   *   later anchor consists of those blocks, and of blocks that its pin has touched (`Garbage.touch`).
   */
  beforeDeletion(): StoredPin[] {
    this.#dropAfterLoss()
    for (const table of this.#tables) if (table.target === undefined && !this.#isPinned(table)) this.#drop(table)
    return [...this.#tables]
      .flatMap(({ head, target }) => [head?.anchor ?? [], target ?? []].flat())
      .map((cid) => ({ cid, mode: 'recursive' }))
  }

  #find({ lineage, updateFrom }: TableHint): Table | undefined {
    const anchor = updateFrom === undefined ? undefined : orUndefined(() => parseCid(updateFrom))
    for (const table of this.#tables)
      if (table.lineage === lineage && (lineage !== undefined || table.head?.anchor.equals(anchor) === true))
        return table
    return undefined
  }

  #move(table: Table, root: CID): TableMove {
    const { blocks } = this.#parts
    const { minBlocks = MIN_BLOCKS[table.lineage === undefined ? 'update' : 'lineage'], batchEntries } = this.#limits
    const since = blocks.mark
    /** False while the entries in the index may not be those of `table.head`. */
    let isConsistent = table.head !== undefined
    const beginWrite = (): void => {
      this.#dropAfterLoss()
      if (!this.#tables.has(table)) throw new StaleTableError('blocks were lost while the table was in use')
      isConsistent = false
    }
    const writePart = async (changes: Change[]): Promise<void> => {
      beginWrite()
      table.isOnDisk = true
      await blocks.commit([emptyHead(table.id), ...changes], since)
    }
    const prefix = entriesOf(table.id)
    const counts = new BlockCounts({ index: blocks.index, prefix, totals: table.head, writePart, batchEntries })
    return {
      counts,
      from: table.head?.anchor,
      finish: async (write) => {
        const list = await this.#assertNoneErased(table, counts)
        beginWrite()
        if (counts.blocks < minBlocks) return await write([])
        const head = { anchor: root, blocks: counts.blocks, bytes: counts.bytes }
        table.isOnDisk = true
        await write([...counts.take(), encodeHead({ ...table, head })])
        table.head = head
        table.clearOf = new WeakRef(list)
        isConsistent = true
      },
      distrust: () => this.#drop(table),
      [Symbol.dispose]: () => {
        table.target = undefined
        if (!isConsistent || !this.#tables.has(table)) this.#drop(table)
        else if (!this.#isPinned(table)) this.#unpinned.add(table)
        this.#trim()
      }
    }
  }

  /** Looks for erased blocks in the branches that a pin has skipped, and returns the deny list that it has used. */
  async #assertNoneErased(table: Table, counts: BlockCounts): Promise<DenyList> {
    const { blocks, denyList, stopped } = this.#parts
    const list = denyList()
    if (table.clearOf?.deref() === list) return list
    const turn = blocks.pace.turn(stopped)
    for (const [key, verdict] of list.data.blocks) {
      if (verdict === 'erased' && counts.has(key)) throw erasedError(rawCidOf(Buffer.from(key, 'latin1')))
      if (turn.isOver) await turn.pause()
    }
    return list
  }

  #isPinned({ head }: Table): boolean {
    return head !== undefined && this.#parts.pins.get(head.anchor) === 'recursive'
  }

  #dropAfterLoss(): void {
    const { losses } = this.#parts.blocks
    if (losses !== this.#losses) for (const table of this.#tables) this.#drop(table)
    this.#losses = losses
  }

  #trim(): void {
    for (const table of this.#unpinned)
      if (table.target !== undefined || this.#isPinned(table)) this.#unpinned.delete(table)
    for (const table of this.#unpinned) if (this.#unpinned.size > MAX_UNPINNED_TABLES) this.#drop(table)
    for (const table of this.#tables) {
      if (this.#tables.size <= MAX_TABLES) break
      if (table.target === undefined) this.#drop(table)
    }
  }

  /** Stops using a table. If a pin is moving it, its entries are deleted when that pin ends. */
  #drop(table: Table): void {
    this.#tables.delete(table)
    this.#unpinned.delete(table)
    if (table.target === undefined && table.isOnDisk) this.#delete(table.id)
  }

  /** Deletes a table from the index in the background. The head goes last, so that a later start can continue. */
  #delete(id: string): void {
    const { database, blocks, logger, stopped } = this.#parts
    const remove = async (): Promise<void> => {
      stopped.throwIfAborted()
      await blocks.commit([emptyHead(id)])
      const turn = blocks.pace.turn(stopped)
      const range = { gt: Buffer.from(entriesOf(id)), lt: Buffer.from(endOf(entriesOf(id))), keyEncoding: 'view' }
      await using keys = database.db.keys<Uint8Array>(range)
      for (
        let page = await keys.nextv(DELETED_AT_A_TIME);
        page.length > 0;
        page = await keys.nextv(DELETED_AT_A_TIME)
      ) {
        await blocks.commit(page.map((key) => ({ type: 'del', key: Buffer.from(key).toString('latin1') })))
        await turn.pause()
      }
      await blocks.commit([{ type: 'del', key: HEAD_PREFIX + id }])
    }
    this.#deleting = this.#deleting.then(remove).catch((error: unknown) => {
      if (!stopped.aborted)
        logger.warn({ error: errorMessage(error) }, 'cannot delete a table of reference counts before the next start')
    })
  }
}

const entriesOf = (id: string): string => `${ENTRY_PREFIX}${id}/`

/** Returns the first key after all keys with this prefix, which must end in a slash. */
const endOf = (prefix: string): string => `${prefix.slice(0, -1)}0`

const emptyHead = (id: string): Change => ({ type: 'put', key: HEAD_PREFIX + id, value: Buffer.from('{}') })

function encodeHead({ id, lineage, head }: Table & Required<Pick<Table, 'head'>>): Change {
  const value = Buffer.from(JSON.stringify({ version: 1, lineage, ...head, anchor: head.anchor.toString() }))
  return { type: 'put', key: HEAD_PREFIX + id, value }
}

/** Returns undefined for an empty head, and for the head of a later release. */
function decodeHead(id: string, value: Uint8Array): Table | undefined {
  const { version, lineage, anchor, blocks, bytes } = JSON.parse(Buffer.from(value).toString()) as Totals & {
    readonly version?: number
    readonly lineage?: string
    readonly anchor: string
  }
  return version === 1 ? { id, lineage, head: { anchor: parseCid(anchor), blocks, bytes }, isOnDisk: true } : undefined
}
