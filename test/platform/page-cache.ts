/**
 * Remembers how to undo what a machine has written but not synced. A power failure then undoes a part of that.
 *
 * - The writes to a file are durable after a sync of that file. Its name is not durable by that.
 * - Changes of names are durable after a sync of their folder. As in a journal, so are all changes of names before them.
 * - Everything is durable after half a minute, when Linux writes it back.
 * - Of the remaining changes of each file, and of the remaining changes of names, an earlier part may survive. The first
 *   write that is lost may be torn.
 */

import type { Machine } from './machine.ts'
import { perSimulation } from './patch.ts'
import { kernel } from './scheduler.ts'

const WRITE_BACK_MS = 30_000

export interface Change {
  /** For a change of names, the folders whose sync makes it durable. */
  readonly folders?: readonly string[]
  /** For a change of a file, its first byte. */
  readonly start?: number
  /** @param share - how much of a torn write survives, from 0 to 1 */
  undo(share: number): void
  /** Called when it is durable or undone. */
  forget?(): void
}

type Log = (Change & { readonly atMs: number })[]

export class PageCache {
  /** By inode, or by the folder of a database. */
  readonly #files = new Map<number | string, Log>()
  readonly #names: Log = []
  #writtenBackMs = 0

  /** @param file - undefined for a change of names */
  add(file: number | string | undefined, change: Change): void {
    if (kernel.nowMs - this.#writtenBackMs > 1000) this.#writeBack()
    if (file !== undefined && !this.#files.has(file)) this.#files.set(file, [])
    ;(file === undefined ? this.#names : this.#files.get(file)!).push({ ...change, atMs: kernel.nowMs })
  }

  syncFile(file: number | string): void {
    for (const change of this.#files.get(file) ?? []) change.forget?.()
    this.#files.delete(file)
  }

  /** Returns `Infinity` if the whole file is durable. */
  firstUnsyncedByte(inode: number): number {
    this.#writeBack()
    return (this.#files.get(inode) ?? []).reduce((least, { start = 0 }) => Math.min(least, start), Infinity)
  }

  syncFolder(folder: string): void {
    drop(this.#names, this.#names.findLastIndex(({ folders }) => folders!.includes(folder)) + 1)
  }

  /** @param losesAll - whether nothing that is not durable survives. Otherwise the seed chooses */
  fail(losesAll: boolean): void {
    this.#writeBack()
    const { random } = kernel
    for (const log of [...this.#files.values(), this.#names]) {
      const isAll = losesAll || random.next() < 0.5
      const lost = log.slice(isAll ? 0 : random.below(log.length + 1))
      for (const change of lost.toReversed()) change.undo(change === lost[0] && !isAll ? random.next() : 0)
      drop(log, log.length)
    }
    this.#files.clear()
  }

  #writeBack(): void {
    this.#writtenBackMs = kernel.nowMs
    for (const log of [...this.#files.values(), this.#names])
      drop(log, log.findLastIndex(({ atMs }) => atMs < kernel.nowMs - WRITE_BACK_MS) + 1)
    for (const [file, log] of this.#files) if (log.length === 0) this.#files.delete(file)
  }

  close(): void {
    for (const log of [...this.#files.values(), this.#names]) drop(log, log.length)
  }
}

function drop(log: Log, count: number): void {
  for (const change of log.splice(0, count)) change.forget?.()
}

export const caches = perSimulation(() => new Map<Machine, PageCache>())

export function cacheOf(machine = kernel.current.machine): PageCache {
  if (!caches().has(machine)) caches().set(machine, new PageCache())
  return caches().get(machine)!
}
