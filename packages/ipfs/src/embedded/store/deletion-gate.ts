/**
 * Defines all conditions under which the embedded node deletes blocks, and issues the `DeletionPermit`. Without a
 * permit, the store does not remove a block from the index, and does not truncate or delete a pack. Every pass of a
 * garbage collection requests a permit (`garbage.ts`), whether an operator or a full repository started the collection.
 * When in doubt, the data is kept: a condition that cannot be checked is treated as not met. See
 * `docs/decisions/0061-one-gate-for-deleting.md`.
 *
 * The *embedder* is the program that embeds the node. A *wanted* pin is a pin that the embedder expects this node to
 * store. A pin is *complete* if all its blocks are stored on this node.
 *
 * A permit is issued if all of these conditions are met:
 *
 * 1. **The index agrees with the packs** (`store-check.ts`).
 * 2. **The origin of all blocks is known**, or the operator has accepted that unknown blocks are deleted. The origin is
 *    unknown in two cases. In the first, the node has found packs that it did not write (`pack-origin.ts`). In the
 *    second, the node has lost its list of pins and has stored blocks for several clusters. The current cluster's
 *    pinset cannot tell which blocks of another cluster are needed.
 * 3. **The embedder has listed every wanted pin that the node lacks** (`Embedder`). In Quorate, `wanted-pins.ts` makes
 *    this list. It answers only if a leader has confirmed the peer's pinset and no import is pending. The list includes
 *    removed pins whose retention period has not ended. It also includes pins that are moving to other peers, until the
 *    new holders have confirmed their copies.
 * 4. **If a disk is missing, the node has all wanted pins, and all its pins are complete.** Otherwise a needed block on
 *    the missing disk could link to blocks on the other disks, and those would look like garbage.
 * 5. **The DAG of every pin has been walked.** How far depends on the pin:
 *    - A complete pin is walked fully, and so is a wanted pin that was complete until it lost blocks. Every block with
 *      links must be read, because the children of an unread block are unknown. A missing block is fetched for this
 *      purpose. A missing block that was erased is never fetched, so that branch of the walk ends there.
 *    - If the node has lost its list of pins, every wanted pin is walked fully, because it may have been complete.
 *    - Every other pin is walked only through the blocks that are stored. Unless the pin is being fetched, its walk
 *      also leaves out erased blocks.
 *
 * The permit allows a block to be deleted if all of these conditions are met:
 *
 * 6. **No pin reaches the block.** This covers the node's own pins, the wanted pins, the leases, and the pins that are
 *    being fetched.
 * 7. **The block is not in use.** No upload protects it, and it has not been requested or stored since the pass began.
 * 8. **No disk has disappeared or returned** since the pass began.
 *
 * Two operations need no permit, because they destroy no content. The store removes a damaged block from the index, and
 * `pack-moves.ts` deletes a pack after verifying that a durable copy is identical.
 */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { errorMessage } from '@quorate/base'
import { inlineBytes, parseCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { PinRoot } from '../../types.ts'
import type { BlockStore } from './block-store.ts'
import type { DeletionPermit } from './deletion-permit.ts'
import { clustersFileIn, lostPinsNoteIn, readClusters } from './folder-notes.ts'
import type { PinStage } from './marker.ts'
import type { PinStore, StoredPin } from './pin-store.ts'
import type { Upkeep } from './upkeep.ts'

/**
 * How long a collection waits for the comparison of the index with the packs. After that, the collection fails and
 * reports the reason.
 */
const CHECK_MS = 60_000

/**
 * What the deletion gate needs from one pass of a garbage collection (`garbage.ts`). Through this interface, the gate
 * marks the blocks of pins as needed, and asks whether a block is marked or in use.
 */
export interface Survey {
  /**
   * Marks the blocks of a pin as needed.
   *
   * @param stage - how far the pin has been fetched. `finished` means that all its blocks should be on this node.
   * @throws if the stage is `finished`, and a block with links can be neither read nor fetched
   */
  mark(pin: StoredPin, stage: PinStage): Promise<void>
  /** The leases, the pins that are being fetched, and the earlier versions on whose blocks such pins may rely. */
  running(): readonly StoredPin[]
  /**
   * True if, since the pass began, the block has not been marked as needed, has not been requested, and has not been
   * stored.
   */
  isUnmarked(multihash: Uint8Array): boolean
  isHeld(multihash: Uint8Array): boolean
}

export interface DeletionGateComponents {
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly upkeep: Pick<Upkeep, 'settledWithin' | 'doubt'>
  /**
   * Lists the pins that the embedder expects this node to store, and for which `DeletionGate.lacks` returns true. There
   * may be millions.
   *
   * @throws if the embedder does not know all the pins that it expects. This can also happen in the middle of the list.
   */
  readonly missingPins: (signal: AbortSignal) => AsyncIterable<PinRoot>
}

const refusal = (reason: string, cause?: unknown): Error =>
  new IpfsRequestError(`garbage is not collected before all pins are known: ${reason}`, 'failed', { cause })

const unknownOrigin = (finding: string): string =>
  `the IPFS node has blocks of unknown origin, because ${finding}. ` +
  'Pin or restore the content that you want to keep, then run `quorate-ctl ipfs gc --local --collect-unknown` on this peer'

export class DeletionGate {
  readonly #parts: DeletionGateComponents
  readonly #folder: string

  /** @param folder - the folder of the embedded node */
  constructor(components: DeletionGateComponents, folder: string) {
    this.#parts = components
    this.#folder = folder
  }

  /**
   * The reason why garbage collection is refused until an operator acts: the node has packs of unknown origin.
   * Undefined otherwise, although a collection may still be refused for a reason that shows only when it runs.
   */
  get blocker(): string | undefined {
    const { unknown } = this.#parts.blocks.origin
    return unknown && unknownOrigin(unknown)
  }

  /**
   * Returns one boolean for each given pin. It is true if the node does not have the complete pin, but may store some
   * of the pin's blocks. Garbage collection must walk such a pin to keep those blocks.
   */
  async lacks(roots: readonly PinRoot[]): Promise<readonly boolean[]> {
    const { blocks, pins } = this.#parts
    const modes = await pins.getMany(roots.map(({ cid }) => cid))
    // A pin is fetched from its root downwards. So if the root block is absent, the node normally has fetched nothing
    // of that pin. This conclusion is unsafe if the node has lost its list of pins or a disk is missing, because the
    // root block may have been lost too.
    const mayHaveLostRoots = this.#hasLostPins || this.#missingDisk !== undefined
    return roots.map(({ cid: text, mode }, at) => {
      if (modes[at] === 'recursive' || modes[at] === mode) return false
      const cid = parseCid(text)
      return mayHaveLostRoots || inlineBytes(cid) !== undefined || blocks.has(cid) || pins.isIncomplete(cid)
    })
  }

  /**
   * Checks that deleting blocks is safe (the conditions are in the header of this file), marks the blocks of all pins
   * as needed, and issues a permit.
   *
   * @param collectsUnknown - true if the operator agrees to delete unpinned blocks even from packs of unknown origin.
   *   The consent covers only the packs that have been found so far, and is recorded only if a permit is issued.
   * @throws {IpfsRequestError} if deleting is not safe. The message says why, and what the operator can do.
   */
  async permit(survey: Survey, collectsUnknown: boolean, signal: AbortSignal): Promise<DeletionPermit> {
    const { blocks, pins, upkeep } = this.#parts
    await upkeep.settledWithin(CHECK_MS, signal)
    if (upkeep.doubt !== undefined) throw refusal(upkeep.doubt)
    const { diskChanges } = blocks.packs
    const isValid = (): boolean => blocks.packs.diskChanges === diskChanges
    const assertValid = (): void => {
      if (!isValid())
        throw new IpfsRequestError('the collection was ended, because a disk has gone or come back meanwhile', 'failed')
    }
    if (this.blocker !== undefined && !collectsUnknown) throw refusal(this.blocker)
    const hasLostPins = this.#hasLostPins
    if (blocks.hasLoss || hasLostPins) this.#assertNoDiskMissing()

    await using incomplete = pins.incompleteNow()
    let isAnyMissing = false
    for await (const pin of this.#missingPins(signal)) {
      isAnyMissing = true
      this.#assertNoDiskMissing()
      await survey.mark(pin, hasLostPins || pins.isIncomplete(pin.cid) ? 'finished' : 'unfinished')
    }
    // `readClusters` reads the file that lists the clusters for which this node has stored blocks. The embedder adds
    // the current cluster to that file before it lists the missing pins, so the file must be read after the loop above.
    const clusters = hasLostPins ? await readClusters(this.#folder) : []
    if (clusters.length > 1 && !collectsUnknown)
      throw refusal(
        unknownOrigin(`it has lost its list of pins, and has blocks of another cluster (${clusters.join(', ')})`)
      )

    // Get the pins that are being fetched before listing the stored pins. In the other order, a pin whose fetch
    // finishes in between would be in neither list.
    const running = survey.running()
    for await (const pin of pins.list()) {
      const isIncomplete = incomplete.has(pin.cid)
      if (isIncomplete) this.#assertNoDiskMissing()
      // An incomplete pin (one that has lost blocks) is walked here only through the blocks that remain. If the
      // embedder still wants the pin, the loop above has already walked it fully. If not, nobody will repair the pin,
      // and insisting on its missing blocks would make every collection fail.
      await survey.mark(pin, isIncomplete ? 'unfinished' : 'finished')
    }
    for (const pin of running) await survey.mark(pin, 'running')

    assertValid()
    if (collectsUnknown) await blocks.origin.accept(isValid)
    if (clusters.length > 1) await rm(clustersFileIn(this.#folder))
    if (hasLostPins && !isAnyMissing && isValid()) await rm(lostPinsNoteIn(this.#folder), { force: true })
    const allows = (multihash: Uint8Array): boolean => survey.isUnmarked(multihash) && !survey.isHeld(multihash)
    return { allows, assertValid } as DeletionPermit
  }

  async *#missingPins(signal: AbortSignal): AsyncGenerator<StoredPin> {
    try {
      for await (const { cid, mode } of this.#parts.missingPins(signal)) yield { cid: parseCid(cid), mode }
    } catch (cause) {
      signal.throwIfAborted()
      throw refusal(errorMessage(cause), cause)
    }
  }

  get #hasLostPins(): boolean {
    return existsSync(lostPinsNoteIn(this.#folder))
  }

  get #missingDisk(): string | undefined {
    return this.#parts.blocks.packs.missingDisk?.folder
  }

  #assertNoDiskMissing(): void {
    if (this.#missingDisk !== undefined)
      throw refusal(
        `the disk ${this.#missingDisk} may have parts of pins. Mount it, or remove it from the list of disks`
      )
  }
}
