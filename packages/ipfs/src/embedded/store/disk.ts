/**
 * Represents one disk, which is a folder that contains packs.
 *
 * A disk is only used while it has a marker file, which contains the ID of the node's store and the ID of the disk. The
 * node never creates this file: it only fills in an empty one that the operator has created. This way, the node cannot
 * mistake an empty mount point for a new disk. The node's built-in folder `packs` needs no marker.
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
/** After a disk reports an error, other disks are preferred for this long. */
const FAULT_MS = 60_000

export class Disk {
  readonly folder: string
  /** True for the node's own folder `packs`, which needs no marker file. */
  readonly isBuiltIn: boolean
  readonly io: DiskIo
  /**
   * A `write` disk receives new packs. The packs of a `drain` disk are moved to other disks. A `read` disk keeps its
   * packs but receives no new ones.
   */
  role: 'write' | 'drain' | 'read' = 'write'
  capacityBytes = Number.POSITIVE_INFINITY
  /** Why the disk is not in use. Undefined while the disk is in use. */
  absence: string | undefined
  /**
   * The text of the marker file and the device and inode of the folder, recorded when the node began to use the disk.
   */
  identity = { marker: '', device: 0n, inode: 0n }
  /** The number of packs on this disk, and the sum of their known sizes. `pack-catalog.ts` keeps both up to date. */
  packs = 0
  bytes = 0
  /** The value that `bytes` would reach if the node used all the free space that it may use on this file system. */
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

  /** The limit for `bytes`: the configured capacity, or less if the file system has less space. */
  get limitBytes(): number {
    return Math.min(this.capacityBytes, this.#fullBytes)
  }

  /** Bytes that can still be stored on this disk. Negative if the disk is over its limit. */
  get roomBytes(): number {
    return this.limitBytes - this.bytes
  }

  /** Describes a recent read or write error, or a hanging call. Undefined if the disk is healthy. */
  get fault(): string | undefined {
    if (this.io.isSilent) return SILENT
    return this.#fault !== undefined && performance.now() - this.#fault.atMs < FAULT_MS ? this.#fault.text : undefined
  }

  noteFault(error: unknown): void {
    if (error instanceof DiskBusyError) return
    this.#fault = { text: errorMessage(error), atMs: performance.now() }
  }

  /**
   * Updates the limit of the disk from the free space of its file system.
   *
   * @param sharers - the number of writable disks on this file system, which share its free space equally
   */
  readSpace(sharers: number): void {
    this.#fullBytes = this.bytes + Math.floor(spareBytes(this.io.space(this.folder)) / Math.max(1, sharers))
  }

  /**
   * Checks that the folder still has the same marker file. Returns undefined if it does, and otherwise the reason why
   * the disk is considered missing.
   *
   * @throws {DiskBusyError} if the disk does not respond
   */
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
   * Reads the marker file. Resolves to its text, or to undefined if the file is empty.
   *
   * @throws {Error} if the folder must not be used. The message gives the reason.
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

  /** Writes the store's ID and a new disk ID to the marker file. Resolves to the text that was written. */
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
