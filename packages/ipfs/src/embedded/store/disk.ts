/**
 * A folder with packs. Except for the folder `packs` of the node itself, it is used only while it has a marker: a file with the ID of the node's
 * store and an ID of its own. The node never creates that file. It only fills an empty one, so it cannot mistake an empty mount point for a new disk.
 */

import { randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorCode, errorMessage } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { DiskBusyError, DiskIo, directIo } from './disk-io.ts'
import { spareBytes } from './repo-limit.ts'

export const MARKER = 'quorate-disk'
export const SILENT = 'it does not answer'
/** After an error, other disks are preferred for this time. */
const FAULT_MS = 60_000

export class Disk {
  readonly folder: string
  /** True for the folder `packs` of the node, which needs no marker. */
  readonly isBuiltIn: boolean
  readonly io: DiskIo
  /** `write`: it gets new packs. `drain`: its packs move to other disks. `read`: neither. */
  role: 'write' | 'drain' | 'read' = 'write'
  capacityBytes = Number.POSITIVE_INFINITY
  /** Why the disk is not in use. Undefined while it is. */
  absence: string | undefined
  /** The text of the marker, and the device and inode of the folder, from when the disk was taken into use. */
  identity = { marker: '', device: 0n, inode: 0n }
  /** The number of its packs, and the sum of their known sizes. `pack-catalog.ts` keeps them. */
  packs = 0
  bytes = 0
  /** What `bytes` would be if the file system were filled as far as it may be. */
  #fullBytes = Number.POSITIVE_INFINITY
  #fault: { readonly text: string; readonly atMs: number } | undefined

  constructor(folder: string, isBuiltIn: boolean) {
    this.folder = folder
    this.isBuiltIn = isBuiltIn
    this.io = isBuiltIn ? directIo : new DiskIo(folder)
    this.absence = isBuiltIn ? undefined : 'it has not answered yet'
  }

  get isWritable(): boolean {
    return this.role === 'write' && this.absence === undefined
  }

  /** The most that `bytes` should become. */
  get limitBytes(): number {
    return Math.min(this.capacityBytes, this.#fullBytes)
  }

  /** Negative if the disk has too much. */
  get roomBytes(): number {
    return this.limitBytes - this.bytes
  }

  /** A recent error of a read or a write, or a call that does not end. */
  get fault(): string | undefined {
    if (this.io.isSilent) return SILENT
    return this.#fault !== undefined && performance.now() - this.#fault.atMs < FAULT_MS ? this.#fault.text : undefined
  }

  noteFault(error: unknown): void {
    if (error instanceof DiskBusyError) return
    this.#fault = { text: errorMessage(error), atMs: performance.now() }
  }

  /** @param sharers - the number of writable disks on this file system, which share its free space */
  readSpace(sharers: number): void {
    this.#fullBytes = this.bytes + Math.floor(spareBytes(this.io.space(this.folder)) / Math.max(1, sharers))
  }

  /** Returns why the folder is not the disk that was taken into use, or undefined if it is. @throws {DiskBusyError} */
  whyGone(): string | undefined {
    if (this.isBuiltIn) return undefined
    try {
      if (this.io.call<string>('readFileSync', join(this.folder, MARKER), 'utf8') === this.identity.marker)
        return undefined
      return `its file ${MARKER} has changed`
    } catch (error) {
      if (error instanceof DiskBusyError) throw error
      return this.#explain(error)
    }
  }

  /**
   * Resolves to the text of the marker. Undefined if it is empty.
   *
   * @throws {Error} that says why the folder must not be used
   */
  async readMarker(storeId: string): Promise<string | undefined> {
    const path = join(this.folder, MARKER)
    const text = await this.io
      .run(() => readFile(path, 'utf8'))
      .catch((cause: unknown) => {
        throw new Error(this.#explain(cause), { cause })
      })
    if (text.startsWith(`${storeId} `)) return text
    if (text.trim() !== '')
      throw new Error(`it belongs to another IPFS node. If that node is gone, empty the file ${path}`)
    return undefined
  }

  /** Resolves to the text of the marker. */
  async fillMarker(storeId: string): Promise<string> {
    const marker = `${storeId} ${randomUUID()}\n`
    await this.io.run(() => replaceFile(join(this.folder, MARKER), marker, { mode: 0o600 }))
    return marker
  }

  #explain(error: unknown): string {
    if (error instanceof DiskBusyError) return SILENT
    return errorCode(error) === 'ENOENT'
      ? `it is not mounted, or it is new and needs the empty file ${join(this.folder, MARKER)}`
      : errorMessage(error)
  }
}
