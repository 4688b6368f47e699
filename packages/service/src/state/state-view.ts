/** Reads the state at one log index while further commands are applied. Used by `pinset-state.ts`. */

import type { AbortOptions } from '@quorate/base'
import type { PageOptions, PinRecord, PinsetView } from '@quorate/ports'
import { decodeOwned, type OwnedContent } from './owners/owned-content.ts'
import { type Entry, toRecord } from './pins/pin-reader.ts'
import { recordWithoutOwners } from './pins/stored-claims.ts'
import { scanPages } from './store/level-store.ts'
import { OWNED_PREFIX, PIN_PREFIX, type StateStore, TREE_PREFIX } from './store/state-store.ts'
import { decodeTree, type StoredTree } from './trees/stored-tree.ts'

/** A consistent view of the pinset and of the owners' records at one log index. */
export interface StateView extends PinsetView {
  /**
   * Like `pages`, but each pin is derived without the claims of owners and trees. Pins that have no other claims are
   * omitted, so a page may be empty.
   */
  pagesWithoutOwners(options?: AbortOptions): AsyncIterable<readonly PinRecord[]>
  /** Yields the records of all owners, sorted by owner and then by CID. */
  ownedPages(options?: AbortOptions): AsyncIterable<readonly OwnedContent[]>
  treePages(options?: AbortOptions): AsyncIterable<readonly StoredTree[]>
}

/** Keeps the database open, with a LevelDB snapshot of its current content, until `close` is called. */
export async function holdStore(store: StateStore) {
  await using held = new AsyncDisposableStack()
  held.use(store.use())
  const { snapshot, totals } = await store.view()
  held.defer(() => snapshot.close())
  const kept = held.move()
  return { store, snapshot, totals, close: () => kept.disposeAsync() }
}

export function viewOf({ store, snapshot, totals, close }: Awaited<ReturnType<typeof holdStore>>): StateView {
  async function* read<T>(prefix: string, options: PageOptions | undefined, convert: (page: Entry[]) => T[]) {
    for await (const page of scanPages(store.store, prefix, { ...options, snapshot })) yield convert(page)
  }
  return {
    index: totals.appliedIndex,
    pages: (options) => read(PIN_PREFIX, options, (page) => page.map(toRecord)),
    pagesWithoutOwners: (options) => read(PIN_PREFIX, options, (page) => page.flatMap(toRecordWithoutOwners)),
    ownedPages: (options) => read(OWNED_PREFIX, options, (page) => page.map(([, value]) => decodeOwned(value))),
    treePages: (options) => read(TREE_PREFIX, options, (page) => page.map(([, value]) => decodeTree(value))),
    close
  }
}

function toRecordWithoutOwners([key, stored]: Entry): PinRecord | [] {
  const record = recordWithoutOwners(stored, true, false)
  return record === undefined ? [] : { id: key.slice(PIN_PREFIX.length), record }
}
