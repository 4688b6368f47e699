/**
 * The removed files of a tree. They are kept in the folder `removed` of the tree's outer root, as
 * `/<expiry>/<escaped path>/<time of removal>`, with both times in milliseconds. The folder of one expiry is a
 * *bucket*, and is deleted as a whole when that time has passed.
 *
 * The folders that syncs have stored, their *results*, are kept in the same way in buckets of their own. A result is
 * named after the time at which the sync stored it (decision 0089).
 */

import { escapeName, unescapeName } from '@quorate/base/byte-names'
import type { CidString } from '@quorate/client/api'
import { EMPTY_FOLDER, type IpfsConnector } from '@quorate/ipfs'
import { entriesOf, parseCid } from '@quorate/ipfs/dag'
import { splitPath, type ThreadEditor, TreeEditor } from '@quorate/ipfs/edit'
import type { RemovedFile } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import { readBlock } from './tree-reader.ts'

/** Escaping can triple the 4,096 bytes of a path. */
export const MAX_PATH_BYTES = 13_000

/** A bucket of the results of syncs has this fraction in its expiry. */
export const RESULTS_MARK = 0.5
export const isOfResults = (untilMs: number): boolean => untilMs % 1 === RESULTS_MARK

export const cleanPath = (path: string): string => `/${splitPath(path).join('/')}`

/** Returns the path of the folder with the versions of a path, within the folder of removed files. */
export const versionsOf = ({ untilMs, path }: Pick<RemovedFile, 'untilMs' | 'path'>): string =>
  `/${untilMs}/${escapeName(path)}`

export const placeOf = (file: RemovedFile): string => `${versionsOf(file)}/${file.removedAtMs}`

/** Returns an editor of the folder of removed files that shares its new blocks with `editor`. */
export const forkRemoved = (editor: ThreadEditor, root: CidString): ThreadEditor =>
  editor.fork(root, { maxPathBytes: MAX_PATH_BYTES })

export const removedRootOf = async (
  editor: ThreadEditor | TreeEditor,
  outer: CidString | undefined
): Promise<CidString> => (outer && (await editor.fork(outer).linkAt('/removed'))?.cid) ?? EMPTY_FOLDER

/** Reads the removed files of one version of a tree. */
export class RemovedFiles {
  readonly #connector: IpfsConnector
  readonly #outer: CidString | undefined
  readonly #signal: AbortSignal

  constructor(connector: IpfsConnector, outer: CidString | undefined, signal: AbortSignal) {
    this.#connector = connector
    this.#outer = outer
    this.#signal = signal
  }

  /** It needs no thread, because it reads only folders that the cluster has built. */
  #editor(root: CidString = EMPTY_FOLDER): TreeEditor {
    const read = (cid: CidString): Promise<Uint8Array> => readBlock(this.#connector, cid, this.#signal)
    return new TreeEditor(root, { read, signal: this.#signal, maxPathBytes: MAX_PATH_BYTES })
  }

  async *#entries(folder: CidString): AsyncGenerator<{ readonly name: string; readonly cid: CidString }> {
    if (folder === EMPTY_FOLDER) return
    const [connector, signal] = [this.#connector, this.#signal]
    const blocks = { read: (cid: CID) => readBlock(connector, cid.toString(), signal) }
    for await (const { name, cid } of entriesOf(parseCid(folder), blocks, signal)) yield { name, cid: cid.toString() }
  }

  /** Returns the buckets, starting with the one that expires first. */
  async buckets(): Promise<{ readonly untilMs: number; readonly cid: CidString }[]> {
    const root = await removedRootOf(this.#editor(), this.#outer)
    const all = await Array.fromAsync(this.#entries(root), ({ name, cid }) => ({ untilMs: Number(name), cid }))
    return all.sort((a, b) => a.untilMs - b.untilMs)
  }

  #versions(folder: CidString, at: Pick<RemovedFile, 'path' | 'untilMs'>): Promise<RemovedFile[]> {
    return Array.fromAsync(this.#entries(folder), ({ name, cid }) => ({ ...at, cid, removedAtMs: Number(name) }))
  }

  /** Yields the versions at or below a clean path. Each array has the versions of one path in one bucket. */
  async *below(top: string): AsyncGenerator<readonly RemovedFile[]> {
    for (const { untilMs, cid: bucket } of await this.buckets())
      for await (const { name, cid } of this.#entries(bucket)) {
        const path = unescapeName(name)
        if (top === '/' || path === top || path.startsWith(`${top}/`))
          yield await this.#versions(cid, { path, untilMs })
      }
  }

  /** Returns the versions of exactly this clean path, newest first. */
  async of(path: string): Promise<RemovedFile[]> {
    const found: RemovedFile[] = []
    for (const { untilMs, cid } of await this.buckets()) {
      const folder = await this.#editor(cid).linkAt(`/${escapeName(path)}`)
      if (folder !== undefined) found.push(...(await this.#versions(folder.cid, { path, untilMs })))
    }
    return found.sort((a, b) => b.removedAtMs - a.removedAtMs)
  }
}
