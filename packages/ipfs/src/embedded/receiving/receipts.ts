/**
 * Records what each running upload has stored on this node. That protects the blocks from garbage collection. It also
 * spares a pin its walk if one upload has brought exactly the pin's DAG, because all those blocks were just verified.
 */

import type { CID } from 'multiformats/cid'
import { OpenLinks } from '../../dag/open-links.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { Garbage, Hold } from '../store/garbage.ts'

/** All uploads together note at most this many nodes, which take about 20 MB. Further DAGs are walked. */
const MAX_NODES = 200_000

/** The number and the total size of distinct blocks. */
export interface DagTotals {
  blocks: number
  bytes: number
}

export interface Receipt extends Hold {
  readonly totals: DagTotals
  /** Undefined once the upload can no longer prove anything. */
  links: OpenLinks | undefined
  /** How many of its batches are being stored. */
  batches: number
  /** The state of the node when the upload began. */
  readonly began: { readonly mark: number; readonly losses: number; readonly denyList: DenyList }
}

export interface ReceiptsComponents {
  readonly blocks: BlockStore
  readonly garbage: Garbage
  readonly denyList: () => DenyList
  /** Called when blocks are no longer protected. Those that were not pinned are then garbage. */
  readonly onReleased: () => void
}

export class Receipts {
  readonly #parts: ReceiptsComponents
  readonly #open = new Set<Receipt>()
  #nodes = 0

  constructor(components: ReceiptsComponents) {
    this.#parts = components
  }

  open(): Receipt {
    const { blocks, garbage, denyList } = this.#parts
    const began = { mark: blocks.mark, losses: blocks.losses, denyList: denyList() }
    const receipt = Object.assign(garbage.hold(), {
      totals: { blocks: 0, bytes: 0 },
      links: new OpenLinks(),
      batches: 0,
      began
    })
    this.#open.add(receipt)
    return receipt
  }

  close(receipt: Receipt): void {
    this.distrust(receipt)
    this.#parts.garbage.release(receipt)
    this.#parts.onReleased()
  }

  /** Must be called with each verified block of an upload, before the block is stored. */
  note(receipt: Receipt, cid: CID, bytes: Uint8Array, packedCid: string): void {
    if (receipt.blocks.add(cid)) {
      receipt.totals.blocks++
      receipt.totals.bytes += bytes.length
    }
    const { links } = receipt
    if (links === undefined) return
    this.#nodes -= links.size
    const isKnown = links.add(cid, bytes, packedCid)
    this.#nodes += links.size
    if (!isKnown || this.#nodes > MAX_NODES) this.distrust(receipt)
  }

  /** Must be called if a block that was noted has not been stored. */
  distrust(receipt: Receipt): void {
    this.#nodes -= receipt.links?.size ?? 0
    receipt.links = undefined
    this.#open.delete(receipt)
  }

  /**
   * Returns the totals of a DAG if an upload proves that all its blocks are stored. The caller must already protect the
   * root with `Garbage.whilePinning`, because the upload may end at any time.
   */
  totalsOf(root: CID): (DagTotals & { readonly links: OpenLinks }) | undefined {
    const { blocks, garbage, denyList } = this.#parts
    // A running collection does not know the new pin. Only a walk, which touches each block, protects them from it.
    if (garbage.isCollecting) return undefined
    for (const { links, batches, began, totals } of this.#open) {
      const isCurrent = began.mark === blocks.mark && began.losses === blocks.losses && began.denyList === denyList()
      if (isCurrent && batches === 0 && links?.isDagOf(root) === true) return { ...totals, links }
    }
    return undefined
  }
}
