/**
 * Tells the packs that this node has written from those of unknown origin, for `deletion-gate.ts`.
 *
 * Packs are numbered in the order in which they are written, and the file `packs.last` has the highest number. It is not in the index, so a lost index
 * casts no doubt on the packs. A higher number comes from another node, or from a later state of this one. Such a finding is noted in `origin.unknown`.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Lock } from '@quorate/base'
import { exists, replaceFile } from '@quorate/base/disk'
import { noteLostPins, readNote } from './folder-notes.ts'

export class PackOrigin {
  /** What was found, in words. Undefined if nothing was, or if the operator has accepted it. */
  unknown: string | undefined
  readonly #folder: string
  readonly #lastFile: string
  readonly #note: string
  /** The highest number of a pack that raises no doubt. */
  #last = 0
  #saved = 0
  /** Orders the changes of both files. */
  readonly #changing = new Lock()

  /** @param folder - of the node */
  constructor(folder: string) {
    this.#folder = folder
    this.#lastFile = join(folder, 'packs.last')
    this.#note = join(folder, 'origin.unknown')
  }

  /** Call it before the node makes its key. @param indexedLast - the highest number that the index knows */
  async open(indexedLast: number): Promise<void> {
    const note = await readNote(this.#note)
    if (note !== undefined) this.unknown = note.trim() || `see ${this.#note}`
    const text = await readNote(this.#lastFile)
    if (/^\d+\n$/.test(text ?? '')) {
      this.#saved = Number(text)
      this.#last = Math.max(this.#saved, indexedLast)
      // The index is an older copy. A crash explains only one pack that it does not know.
      if (this.#saved > indexedLast + 1) await noteLostPins(this.#folder)
    } else {
      // Releases up to 0.7.0 do not write the file. Their folders have a key, which a folder with copied packs lacks.
      const isUsed = indexedLast > 0 || (await exists(join(this.#folder, 'identity.key')))
      this.#last = isUsed ? Number.POSITIVE_INFINITY : 0
    }
  }

  /** Call it before the packs of a folder are used. @param last - the highest of their numbers */
  async examine(folder: string, last: number): Promise<void> {
    if (last > this.#last) await this.noteUnknown(`${folder} has packs that this node has not written`)
  }

  /** Resolves when the next start would know it too. */
  noteUnknown(finding: string): Promise<void> {
    return this.#changing.run(async () => {
      await noteLostPins(this.#folder)
      await replaceFile(this.#note, `${finding}\n`, { mode: 0o600 })
      this.unknown = finding
    })
  }

  /** The operator has accepted what was found. @param isCurrent - false if more may have been found since */
  accept(isCurrent: () => boolean): Promise<void> {
    return this.#changing.run(async () => {
      if (!isCurrent()) return
      await rm(this.#note, { force: true })
      this.unknown = undefined
    })
  }

  /**
   * Call it after the start, and before packs get new numbers. Never rejects, because a full disk must not prevent the writes that free it, and the
   * index has the number too.
   */
  async claimUpTo(last: number): Promise<void> {
    this.#last = Math.max(last, Number.isFinite(this.#last) ? this.#last : 0)
    await this.#changing
      .run(async () => {
        const wanted = this.#last
        if (wanted === this.#saved && (await exists(this.#lastFile))) return
        await replaceFile(this.#lastFile, `${wanted}\n`, { mode: 0o600 })
        this.#saved = wanted
      })
      .catch(() => undefined)
  }
}
