/**
 * The mark phase of one garbage collection pass: walks the DAGs of pins and marks their blocks as needed. Called by
 * `garbage.ts`.
 *
 * The general DAG walker, `dag-walk.ts`, is not used here for two reasons. Its memory grows with the depth of the DAG.
 * It also creates promises for each block, which takes longer than marking a leaf.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, inlineBytes, packCid, unpackCid } from '../../dag/cids.ts'
import { CONCURRENT_VISITS } from '../../dag/dag-walk.ts'
import { linksOf } from '../../dag/links.ts'
import type { BlockStore } from './block-store.ts'
import type { Marks } from './marks.ts'
import type { Turn } from './pace.ts'
import type { StoredPin } from './pin-store.ts'
import { fingerprintOf, type SpillingSet } from './spilling-set.ts'
import type { SpillingStack } from './spilling-stack.ts'

const NOTES_AT_A_TIME = 1024
/**
 * If the disk has no room for the set of visited DAG nodes, the set is cleared. That is safe, because it only makes the
 * walk visit some nodes again. But in a DAG with many shared nodes the repeated visits might never end, so the
 * collection fails if it has to clear the set more often than this.
 */
const MAX_FORGETTING = 1000

/**
 * How far a pin has been fetched, which determines where the walk of its DAG stops.
 *
 * - `finished`: the pin was fetched completely, or may have been. The whole DAG is walked, and missing blocks with
 *   links are fetched.
 * - `running`: the pin is being fetched now. The walk stops at a missing or malformed block, because the fetch cannot
 *   have reached anything below that block. The walk does continue through erased blocks, because they may have been
 *   fetched before they were erased.
 * - `unfinished`: the pin lacks blocks. The walk stops at a missing or malformed block. It also leaves out an erased
 *   block and everything below it, because the pin will never receive that block.
 */
export type PinStage = 'finished' | 'unfinished' | 'running'

export interface MarkerComponents {
  readonly blocks: BlockStore
  readonly marks: Pick<Marks, 'add' | 'assertComplete'>
  /**
   * The DAG nodes that have already been pushed onto `pending`. A node is identified by block and codec, because the
   * links of a block depend on its codec.
   */
  readonly visited: SpillingSet
  readonly pending: SpillingStack
  readonly restore: (cid: CID, signal: AbortSignal) => Promise<Uint8Array>
  readonly isErased: (cid: CID) => boolean
  readonly salt: string
  /**
   * Whether the disk has room to record which blocks are leaves (`leaf-notes.ts`). When the walk reads a block and
   * finds no links, it records that in the index, so that later walks need not read the block.
   */
  readonly mayNote: () => boolean
}

export class Marker {
  readonly #parts: MarkerComponents
  readonly #signal: AbortSignal
  readonly #turn: Turn
  #mayNote: boolean
  #forgotten = 0

  constructor(components: MarkerComponents, signal: AbortSignal) {
    this.#parts = components
    this.#signal = signal
    this.#turn = components.blocks.pace.turn(signal)
    this.#mayNote = components.mayNote()
  }

  /**
   * Marks the blocks that are reachable from a pin.
   *
   * @throws {IpfsRequestError} if a finished pin has a block that may have links, is not erased, and can be neither
   *   read nor fetched
   */
  async mark({ cid: root, mode }: StoredPin, stage: PinStage): Promise<void> {
    const { blocks, marks, pending, isErased } = this.#parts
    this.#reach(root, stage, mode)
    const missing: CID[] = []
    for (;;) {
      marks.assertComplete()
      if (this.#turn.isOver) await this.#turn.pause()
      const packed = missing.length < CONCURRENT_VISITS ? pending.pop() : undefined
      if (packed === undefined) {
        if (missing.length === 0) return
        await this.#restore(missing.splice(0))
        continue
      }
      const cid = unpackCid(packed)
      const bytes = inlineBytes(cid) ?? (await blocks.read(cid, this.#signal))
      if (bytes !== undefined) await this.#follow(cid, bytes, stage)
      else if (stage === 'finished' && !isErased(cid)) missing.push(cid)
    }
  }

  #reach(cid: CID, stage: PinStage, mode: StoredPin['mode'] = 'recursive'): void {
    const { blocks, marks, visited, pending, isErased, salt } = this.#parts
    if (stage === 'unfinished' && isErased(cid)) return
    const key = blockKey(cid)
    marks.add(key)
    if (mode === 'direct' || blocks.leaves.isLeaf(cid)) return
    const node = `${cid.code} ${key}`
    // The walk of a `finished` pin covers everything below a node, so no later walk needs to visit that node again. The
    // walk of a `running` or `unfinished` pin may stop early. A node that it has visited is therefore skipped only by
    // later walks with the same `stage`.
    if (stage !== 'finished' && visited.has(fingerprintOf(salt, `finished ${node}`))) return
    const result = visited.add(fingerprintOf(salt, `${stage} ${node}`))
    if (result === 'present') return
    pending.push(packCid(cid))
    if (result === 'added') return
    if (++this.#forgotten > MAX_FORGETTING)
      throw new Error('the disk has no room for the nodes that the collection has visited. Free some space on it')
    visited.clear()
  }

  async #follow(cid: CID, bytes: Uint8Array, stage: PinStage): Promise<void> {
    let links: CID[]
    try {
      links = linksOf(cid, bytes)
    } catch (error) {
      if (stage === 'finished') throw error
      return
    }
    for (const link of links) {
      this.#reach(link, stage)
      if (this.#turn.isOver) await this.#turn.pause()
    }
    if (links.length > 0 || !this.#mayNote || inlineBytes(cid) !== undefined) return
    const { blocks, mayNote } = this.#parts
    blocks.leaves.note(blockKey(cid), bytes, cid)
    if (blocks.leaves.waiting < NOTES_AT_A_TIME) return
    // Write the buffered notes that say which blocks are leaves. If the write fails, the collection continues without
    // adding more notes, because they only save reads in later walks.
    this.#mayNote = await blocks.commit().then(mayNote, () => false)
  }

  /** Fetches missing blocks concurrently, and follows their links. */
  async #restore(cids: readonly CID[]): Promise<void> {
    const failed = new AbortController()
    const signal = AbortSignal.any([this.#signal, failed.signal])
    const fetched = await Promise.all(
      cids.map((cid) => this.#parts.restore(cid, signal).catch((error: unknown) => failed.abort(error)))
    )
    signal.throwIfAborted()
    for (const [at, cid] of cids.entries()) await this.#follow(cid, fetched[at]!, 'finished')
  }
}
