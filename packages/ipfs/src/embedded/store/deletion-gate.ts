/**
 * Defines all conditions under which the embedded node deletes blocks, and issues the `DeletionPermit`. Without a
 * permit, the store does not remove a block from the index, and does not truncate or delete a pack. Every pass of a
 * garbage collection requests a permit (`garbage.ts`), whether an operator or a full repository started it. When in
 * doubt, the data is kept: a condition that cannot be checked is treated as not met. See
 * `docs/decisions/0061-one-gate-for-deleting.md`.
 *
 * The *embedder* is the program that embeds the node. A *wanted* pin is a pin that the embedder expects this node to
 * store.
 *
 * A permit is issued if all of these conditions are met:
 *
 * 1. **The index agrees with the packs** (`store-check.ts`).
 * 2. **The origin of all packs is known** (`pack-origin.ts`), or the operator has accepted the unknown packs. A node
 *    that has lost its list of pins must also have served only one cluster, because one cluster's pinset says nothing
 *    about another cluster's blocks.
 * 3. **The embedder has listed every wanted pin that the node lacks** (`Embedder`). Quorate's `wanted-pins.ts` only
 *    answers if a leader has confirmed its pinset and no import is pending. Its list includes removed pins that are
 *    still retained, and copies that their new holders have not confirmed yet.
 * 4. **Either no disk is missing, or the node has all its pins and all of them are complete.** A block on a missing
 *    disk may link to blocks on the other disks.
 * 5. **Every block with links has been read, for each pin that was or may have been complete on this node.** The
 *    children of an unread block are unknown. If the node has lost its list of pins, this rule applies to all wanted
 *    pins. Any other pin is only walked as far as its blocks are stored, and the walk stops before an erased block. A
 *    missing erased block is never fetched, so the walk of that branch ends there.
 *
 * The permit allows a block to be deleted if all of these conditions are met:
 *
 * 6. **No pin reaches the block.** This covers the node's own pins, the wanted pins, and the pins that are being
 *    fetched.
 * 7. **No upload protects the block, and it has not been requested or stored** since the pass began.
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
 * The view that one pass of a garbage collection (`garbage.ts`) has of the blocks: which are marked and which are in
 * use.
 */
export interface Survey {
  /**
   * Marks the blocks of a pin as needed.
   *
   * @throws if the stage is `finished` and a block with links can be neither read nor fetched
   */
  mark(pin: StoredPin, stage: PinStage): Promise<void>
  /** The pins that are being fetched. */
  running(): readonly StoredPin[]
  /** Whether a block has not been marked, requested or stored since the pass began. */
  isUnmarked(multihash: Uint8Array): boolean
  isHeld(multihash: Uint8Array): boolean
}

export interface DeletionGateComponents {
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly upkeep: Pick<Upkeep, 'settledWithin' | 'doubt'>
  /**
   * Lists the wanted pins for which `DeletionGate.lacks` returns true. There may be millions.
   *
   * @throws if the wanted pins are not known. This can also happen in the middle of the list.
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
   * The reason why no permit can be issued until an operator acts. Undefined if no such reason is known without running
   * a collection.
   */
  get blocker(): string | undefined {
    const { unknown } = this.#parts.blocks.origin
    return unknown && unknownOrigin(unknown)
  }

  /** Returns, for each pin, whether the node may store some of its blocks without having it as a complete pin. */
  async lacks(roots: readonly PinRoot[]): Promise<readonly boolean[]> {
    const { blocks, pins } = this.#parts
    const modes = await pins.getMany(roots.map(({ cid }) => cid))
    // Unless the list of pins is lost or a disk is missing, a pin whose root block is absent has never had any other
    // block here.
    const mayHaveLostRoots = this.#hasLostPins || this.#missingDisk !== undefined
    return roots.map(({ cid: text, mode }, at) => {
      if (modes[at] === 'recursive' || modes[at] === mode) return false
      const cid = parseCid(text)
      return mayHaveLostRoots || inlineBytes(cid) !== undefined || blocks.has(cid) || pins.isIncomplete(cid)
    })
  }

  /**
   * Checks the conditions in the header of this file, marks the blocks of all pins, and issues a permit.
   *
   * @param collectsUnknown - true if the operator accepts that blocks in the packs of unknown origin found so far may
   *   be deleted. The acceptance is recorded only if a permit is issued.
   * @throws {IpfsRequestError} if a condition is not met. The message names the condition and the remedy.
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
    // Read the file only after the embedder has answered, because the embedder first adds its cluster to the file.
    const clusters = hasLostPins ? await readClusters(this.#folder) : []
    if (clusters.length > 1 && !collectsUnknown)
      throw refusal(
        unknownOrigin(`it has lost its list of pins, and has blocks of another cluster (${clusters.join(', ')})`)
      )

    // Get the running pins before listing the stored pins. In the other order, a pin that finishes in between would be
    // in neither list.
    const running = survey.running()
    for await (const pin of pins.list()) {
      const isIncomplete = incomplete.has(pin.cid)
      if (isIncomplete) this.#assertNoDiskMissing()
      // An incomplete pin that the embedder wants was already marked above. Any other incomplete pin will never be
      // repaired, so its missing blocks must not make every collection fail.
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
