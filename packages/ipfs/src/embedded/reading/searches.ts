/**
 * Implements `EmbeddedFeatures.openSearch` inside the embedded node. A search finds the pins that contain a given
 * block. Created by `node.ts`.
 */

import type { SearchTarget } from '../../connector.ts'
import { IpfsRequestError, IpfsUnavailableError } from '../../errors.ts'
import { DagSearch } from '../../search/dag-search.ts'
import type { CidString, PinRoot } from '../../types.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { Upkeep } from '../store/upkeep.ts'

/** How long a search waits for a running check of the block store to finish. */
const CHECK_MS = 60_000

export interface SearchesComponents {
  readonly blocks: BlockStore
  readonly upkeep: Pick<Upkeep, 'settledWithin' | 'doubt'>
}

export class Searches {
  readonly #parts: SearchesComponents
  readonly #folder: string
  readonly #open = new Map<string, DagSearch>()

  /** @param folder - the node's folder, in which a search keeps its temporary files */
  constructor(components: SearchesComponents, folder: string) {
    this.#parts = components
    this.#folder = folder
  }

  open(id: string, block: SearchTarget): void {
    const { blocks } = this.#parts
    const searched = {
      read: blocks.read.bind(blocks),
      isLeaf: blocks.leaves.isLeaf.bind(blocks.leaves),
      pace: blocks.pace
    }
    this.#open.set(id, new DagSearch(block, searched, { folder: this.#folder }))
  }

  async among(id: string, roots: readonly PinRoot[], signal: AbortSignal): Promise<readonly CidString[]> {
    const { upkeep } = this.#parts
    const search = this.#open.get(id)
    if (search === undefined) throw new IpfsUnavailableError('the IPFS node has restarted')
    if (upkeep.doubt !== undefined) await upkeep.settledWithin(CHECK_MS, signal)
    // The search must not run while the index may be incomplete, because it would treat blocks that are not in the
    // index as missing.
    if (upkeep.doubt !== undefined) throw new IpfsRequestError(upkeep.doubt, 'failed')
    return await search.among(roots, { signal })
  }

  async end(id: string): Promise<void> {
    const search = this.#open.get(id)
    this.#open.delete(id)
    await search?.[Symbol.asyncDispose]()
  }
}
