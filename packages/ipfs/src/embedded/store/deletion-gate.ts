/**
 * States all conditions under which the embedded node deletes blocks, and gives out the `DeletionPermit` without which the store removes no location, and
 * shortens or deletes no pack. Each pass of a collection asks for one (`garbage.ts`), whether an operator or a full repository has started it.
 * Doubt keeps the data: a condition that cannot be checked is not met. See `docs/decisions/0061-one-gate-for-deleting.md`.
 *
 * A permit is given if:
 *
 * 1. **The index agrees with the packs** (`store-check.ts`).
 * 2. **The origin of all packs is known** (`pack-origin.ts`), or the operator has accepted it. After a loss of its pins, the node must also have served
 *    only one cluster, because a pinset says nothing about the blocks of another.
 * 3. **The embedder has named every pin that it wants and the node lacks** (`Embedder`). Quorate's `wanted-pins.ts` does so only with a pinset that a leader
 *    has confirmed, and no import pending. It includes kept removed pins, and copies that their new holders have not confirmed.
 * 4. **No disk is missing, or the node has all its pins, and none lacks a block.** A block on that disk may link to blocks on the others.
 * 5. **Every block with links was read, of each pin that was or may have been complete here.** Otherwise the blocks below it are not known. After a loss
 *    of its pins, this applies to all wanted pins. Any other pin is followed as far as its blocks are here, and not to an erased block. A missing
 *    erased block is not fetched, and ends its branch.
 *
 * It allows the deletion of a block if:
 *
 * 6. **No pin reaches the block**: no pin of the node, no wanted one, and no running one.
 * 7. **No upload holds it, and it was not requested or stored** since the pass began.
 * 8. **No disk has gone or come back** since the pass began.
 *
 * Two things need no permit, because they destroy no content. The store forgets a block whose bytes are wrong, and `pack-moves.ts` deletes a pack after it
 * has compared a durable copy with it.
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

/** How long a collection waits for the check of the store, before it says why it cannot run. */
const CHECK_MS = 60_000

/** What a pass of `garbage.ts` knows about the blocks. */
export interface Survey {
  /** Marks the blocks of a pin. @throws if the pin is `finished`, and a block with links can be neither read nor fetched */
  mark(pin: StoredPin, stage: PinStage): Promise<void>
  /** The pins that are being fetched. */
  running(): readonly StoredPin[]
  /** Whether a block was neither marked, nor requested or stored since the pass began. */
  isUnmarked(multihash: Uint8Array): boolean
  isHeld(multihash: Uint8Array): boolean
}

export interface DeletionGateComponents {
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly upkeep: Pick<Upkeep, 'settledWithin' | 'doubt'>
  /** The wanted pins for which `lacks` is true. They may be millions. @throws if they are not known, also in the middle of the list */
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

  /** @param folder - of the node */
  constructor(components: DeletionGateComponents, folder: string) {
    this.#parts = components
    this.#folder = folder
  }

  /** Why the gate stays closed until an operator acts, as far as that is known without a collection. */
  get blocker(): string | undefined {
    const { unknown } = this.#parts.blocks.origin
    return unknown && unknownOrigin(unknown)
  }

  /** For each pin, whether blocks of it may be here although the node does not have it as a complete pin. */
  async lacks(roots: readonly PinRoot[]): Promise<readonly boolean[]> {
    const { blocks, pins } = this.#parts
    const modes = await pins.getMany(roots.map(({ cid }) => cid))
    // Otherwise a pin whose root is not here has never had any other block here.
    const mayHaveLostRoots = this.#hasLostPins || this.#missingDisk !== undefined
    return roots.map(({ cid: text, mode }, at) => {
      if (modes[at] === 'recursive' || modes[at] === mode) return false
      const cid = parseCid(text)
      return mayHaveLostRoots || inlineBytes(cid) !== undefined || blocks.has(cid) || pins.isIncomplete(cid)
    })
  }

  /**
   * @param collectsUnknown - the operator accepts the packs of unknown origin that were found so far. It is recorded if a permit is given
   * @throws {IpfsRequestError} with the condition that is not met, and the remedy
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
    // After the embedder's answer, because the embedder adds its cluster to the file before it answers.
    const clusters = hasLostPins ? await readClusters(this.#folder) : []
    if (clusters.length > 1 && !collectsUnknown)
      throw refusal(
        unknownOrigin(`it has lost its list of pins, and has blocks of another cluster (${clusters.join(', ')})`)
      )

    // Before the list, because a pin that ends meanwhile may be in neither.
    const running = survey.running()
    for await (const pin of pins.list()) {
      const isIncomplete = incomplete.has(pin.cid)
      if (isIncomplete) this.#assertNoDiskMissing()
      // An incomplete pin that the embedder wants was marked above. Another is never repaired, and must not prevent every collection.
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
