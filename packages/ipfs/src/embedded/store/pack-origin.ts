/**
 * Detects packs that this node did not write, so that `deletion-gate.ts` does not delete their blocks without the
 * operator's consent.
 *
 * Packs are numbered in the order in which they are written, and the file `packs.last` stores the highest number. This
 * number is kept outside the index, so that the node still recognises its own packs after losing the index. A pack with
 * a higher number comes from another node, or from a later state of this node. Finding such a pack is recorded in the
 * file `origin.unknown`.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Lock } from '@quorate/base'
import { exists, replaceFile } from '@quorate/base/disk'
import { noteLostPins, readNote } from './folder-notes.ts'

export class PackOrigin {
  /**
   * A description of the packs of unknown origin that were found. Undefined if none were found, or if the operator has
   * accepted them.
   */
  unknown: string | undefined
  /** True if the last `claimUpTo` has failed. It should then be repeated, because the index may be lost too. */
  isUnsaved = false
  readonly #folder: string
  readonly #lastFile: string
  readonly #note: string
  /** Packs up to this number are considered to be written by this node. */
  #last = 0
  #saved = 0
  /** Serialises the writes to `packs.last` and `origin.unknown`. */
  readonly #changing = new Lock()

  /** @param folder - the folder of the embedded node */
  constructor(folder: string) {
    this.#folder = folder
    this.#lastFile = join(folder, 'packs.last')
    this.#note = join(folder, 'origin.unknown')
  }

  /**
   * Loads the state from disk. Call it before the node creates its key, because an existing key is taken as a sign that
   * the folder was used before.
   *
   * @param indexedLast - the highest pack number that the index knows
   */
  async open(indexedLast: number): Promise<void> {
    const note = await readNote(this.#note)
    if (note !== undefined) this.unknown = note.trim() || `see ${this.#note}`
    const text = await readNote(this.#lastFile)
    if (/^\d+\n$/.test(text ?? '')) {
      this.#saved = Number(text)
      this.#last = Math.max(this.#saved, indexedLast)
      // A crash can leave the index at most one pack behind. A larger gap means that the index is an older copy, so it
      // may lack pins.
      if (this.#saved > indexedLast + 1) await noteLostPins(this.#folder)
    } else {
      // Releases up to 0.7.0 did not write `packs.last`, so trust all packs in a folder that was used before. Such a
      // folder has a key or an index, unlike a new folder into which packs were copied.
      const isUsed = indexedLast > 0 || (await exists(join(this.#folder, 'identity.key')))
      this.#last = isUsed ? Number.POSITIVE_INFINITY : 0
    }
  }

  /**
   * Records that a folder has packs of unknown origin if their numbers are too high. Call it before the folder's packs
   * are used.
   *
   * @param last - the highest pack number in the folder
   */
  async examine(folder: string, last: number): Promise<void> {
    if (last > this.#last) await this.noteUnknown(`${folder} has packs that this node has not written`)
  }

  /** Records that packs of unknown origin were found. Resolves when this is stored on disk. */
  noteUnknown(finding: string): Promise<void> {
    return this.#changing.run(async () => {
      await noteLostPins(this.#folder)
      await replaceFile(this.#note, `${finding}\n`, { mode: 0o600 })
      this.unknown = finding
    })
  }

  /**
   * Clears the record of unknown packs, because the operator has accepted them.
   *
   * @param isCurrent - returns false if more packs may have been found since the operator accepted. The record is then
   *   kept.
   */
  accept(isCurrent: () => boolean): Promise<void> {
    return this.#changing.run(async () => {
      if (!isCurrent()) return
      await rm(this.#note, { force: true })
      this.unknown = undefined
    })
  }

  /**
   * Records that the pack numbers up to `last` belong to this node. Call it after the start, and before using a new
   * pack number. It never rejects, because a full disk must not prevent the writes that free space, and because the
   * index also stores the number.
   *
   * @returns the error, if the number could not be saved
   */
  async claimUpTo(last: number): Promise<unknown> {
    this.#last = Math.max(last, Number.isFinite(this.#last) ? this.#last : 0)
    this.isUnsaved = false
    return await this.#changing
      .run(async () => {
        const wanted = this.#last
        if (wanted === this.#saved && (await exists(this.#lastFile))) return
        await replaceFile(this.#lastFile, `${wanted}\n`, { mode: 0o600 })
        this.#saved = wanted
      })
      .catch((error: unknown) => {
        this.isUnsaved = true
        return error
      })
  }
}
