/** A tree in memory for the tests of the editor. It keeps only the blocks that the editor yields. */

import { exporter } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../../src/connector.ts'
import { builtInBytes, parseCid } from '../../src/dag/cids.ts'
import { linksOf } from '../../src/dag/links.ts'
import { EMPTY_FOLDER, type RemovedEntry, type TreeEdit, type WriteOptions } from '../../src/edit/edits.ts'
import { importWriteData, TreeEditor } from '../../src/edit/index.ts'
import { IpfsRequestError } from '../../src/errors.ts'
import type { AddEntry, ImportOptions } from '../../src/types.ts'
import { multihashOf, streamOf } from '../blocks.ts'
import { importAll } from '../import/uploads.ts'

export class TestTree {
  root = EMPTY_FOLDER
  readonly blocks = new Map<string, Uint8Array>()
  readonly denied = new Set<string>()
  /** The numbers of blocks that the latest editor has read and made. */
  readCount = 0
  madeCount = 0

  readonly put = async ({ cid, bytes }: IpfsBlock): Promise<void> => void this.blocks.set(multihashOf(cid), bytes)

  get(cid: string): Uint8Array {
    if (this.denied.has(cid)) throw new IpfsRequestError(`${cid} is denied`, 'denied')
    const bytes = builtInBytes(parseCid(cid)) ?? this.blocks.get(multihashOf(cid))
    if (bytes === undefined) throw new IpfsRequestError(`${cid} is missing`, 'not-found')
    return bytes
  }

  editor(): TreeEditor {
    this.readCount = 0
    const read = async (cid: string) => {
      this.readCount++
      return this.get(cid)
    }
    return new TreeEditor(this.root, { read, signal: new AbortController().signal, now: () => 1_700_000_000_250 })
  }

  async commit(editor: TreeEditor): Promise<void> {
    const { root, blocks } = editor.finish()
    for (const block of blocks) await this.put(block)
    this.madeCount = blocks.length
    this.root = root.cid
  }

  async apply(...edits: TreeEdit[]): Promise<RemovedEntry[]> {
    const editor = this.editor()
    const removed = await editor.apply(edits)
    await this.commit(editor)
    return removed
  }

  async writeEdit(content: Uint8Array | string, options: WriteOptions, editor = this.editor()): Promise<TreeEdit> {
    const data = await importWriteData(streamOf([Buffer.from(content)]), await editor.writeFormat(options), this.put)
    return { ...options, op: 'write', data }
  }

  async write(content: Uint8Array | string, options: WriteOptions): Promise<RemovedEntry[]> {
    return await this.apply(await this.writeEdit(content, options))
  }

  async add(entries: readonly AddEntry[], options?: Partial<ImportOptions>): Promise<string> {
    const { root, blocks } = await importAll(entries, options)
    for (const block of blocks) await this.put(block)
    return root
  }

  async cidAt(path: string): Promise<string | undefined> {
    return (await this.editor().linkAt(path))?.cid
  }

  /** Reads a file with a library that shares no code with the editor. */
  async read(path: string, range?: { offset: number; length: number }): Promise<Buffer> {
    const get = (cid: CID) => streamOf([this.get(cid.toString())])
    const entry = await exporter(parseCid((await this.cidAt(path))!), { get })
    if (entry.type !== 'file' && entry.type !== 'raw') throw new Error(`${path} is not a file`)
    return Buffer.concat(await Array.fromAsync(entry.content(range)))
  }

  depthOf(cid: string): number {
    const links = new Set(linksOf(parseCid(cid), this.get(cid)).map(String))
    return 1 + Math.max(0, ...[...links].map((link) => this.depthOf(link)))
  }
}
