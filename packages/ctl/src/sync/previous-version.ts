/**
 * Reads the structure of the destination's previous version from the peer, from the top down. A block that has been
 * read is *opened*. The new version may link to every link of an opened block without sending it.
 */

import { DAG_PB, type Outline, outlineOf, unpackCid } from '@quorate/backup/blocks'
import { orUndefined } from '@quorate/base'
import { type BlockFrame, encodeJson, type SyncNote, syncNoteCodec, syncOutlineCodec, textFrame } from '@quorate/client'
import { decodeNode, type UnixfsNode } from '../content/unixfs.ts'
import { CtlError } from '../io.ts'

const BLOCKS_PER_REQUEST = 1024
/** An outline is JSON. No block of DAG-PB begins with a brace. */
const BRACE = 0x7b
const NO_BYTES = new Uint8Array()
/** A leaf of a file is at most this much larger than its content. A node with links is larger by more than that. */
const LEAF_OVERHEAD_BYTES = 24

export const frameOf = (cid: string, bytes?: Uint8Array): BlockFrame => ({ cid: Buffer.from(cid, 'latin1'), bytes })
export const noteFrame = (note: SyncNote): BlockFrame => textFrame(encodeJson(syncNoteCodec.encode(note)))

type Opened = UnixfsNode | undefined

export class PreviousVersion {
  /** The blocks that no peer could read. They must be sent again. */
  readonly lost = new Set<string>()
  /** The outlines of the opened files that have a modification time. */
  readonly outlines = new Map<string, Outline>()
  readonly #ask: (frames: BlockFrame[]) => Promise<BlockFrame[]>
  /** For each CID that the destination has, an opened block that links to it. A root has an empty string. */
  readonly #parents = new Map<string, string>()
  readonly #opened = new Map<string, Promise<Opened>>()
  readonly #waiting = new Map<string, PromiseWithResolvers<Opened>>()

  /** @param roots - the previous version, and the parts that an interrupted run has sent */
  constructor(roots: readonly string[], ask: (frames: BlockFrame[]) => Promise<BlockFrame[]>) {
    this.#ask = ask
    for (const root of roots) this.#parents.set(root, '')
  }

  has(cid: string): boolean {
    return this.#parents.has(cid) && !this.lost.has(cid)
  }

  /** Records a part that the peer has accepted. */
  addPart(cid: string, links: readonly string[]): void {
    this.#parents.set(cid, '')
    for (const link of links) this.#parents.set(link, cid)
  }

  /** Returns the blocks that the peer must open to find these CIDs, parents first. */
  pathsTo(cids: Iterable<string>): Set<string> {
    const path = new Set<string>()
    const addParent = (cid: string): void => {
      const parent = this.#parents.get(cid)
      if (!parent || path.has(parent)) return
      addParent(parent)
      path.add(parent)
    }
    for (const cid of cids) addParent(cid)
    return path
  }

  /**
   * Opens a block that the destination has. Concurrent calls share their requests.
   *
   * @returns undefined if the block is lost or denied, or is neither a folder nor a file with links
   */
  open(cid: string): Promise<Opened> {
    let opened = this.#opened.get(cid)
    if (opened === undefined) {
      const answer = Promise.withResolvers<Opened>()
      if (this.#waiting.set(cid, answer).size === 1) setImmediate(() => void this.#flush())
      opened = answer.promise
      this.#opened.set(cid, opened)
    }
    return opened
  }

  /** Opens the inner nodes of a file, so that the destination is known to have its chunks. */
  async openFile({ links, partSizes }: UnixfsNode): Promise<void> {
    const inner = partSizes.flatMap((bytes, at) =>
      links!.size(at) > bytes + LEAF_OVERHEAD_BYTES ? [links!.link(at)] : []
    )
    await Promise.all(
      inner.map(async (cid) => {
        const node = this.#opened.has(cid) ? undefined : await this.open(cid)
        if (node?.type === 'file') await this.openFile(node)
      })
    )
  }

  /** Makes the peer read every block below a root, and so finds those that are lost. */
  async verify(root: string): Promise<void> {
    const queue = [root]
    const seen = new Set(queue)
    while (queue.length > 0) {
      for (const node of await Promise.all(queue.splice(-BLOCKS_PER_REQUEST).map((cid) => this.open(cid))))
        for (const link of node?.links?.links() ?? []) if (seen.size < seen.add(link).size) queue.push(link)
    }
  }

  async #flush(): Promise<void> {
    const waiting = this.#waiting
    try {
      while (waiting.size > 0) {
        const wanted = [...waiting.keys().take(BLOCKS_PER_REQUEST)]
        const path = [...this.pathsTo(wanted)].map((cid) => frameOf(cid))
        const answers = await this.#ask([...path, ...wanted.map((cid) => frameOf(cid, NO_BYTES))])
        const settled = answers.filter(({ cid, bytes }) => this.#settle(Buffer.from(cid).toString('latin1'), bytes))
        if (settled.length === 0) throw new CtlError('the peer has sent none of the blocks that were asked for')
      }
    } catch (error) {
      for (const { reject } of waiting.values()) reject(error)
      waiting.clear()
    }
  }

  #settle(cid: string, bytes: Uint8Array | undefined): boolean {
    const answer = this.#waiting.get(cid)
    if (answer === undefined) return false
    this.#waiting.delete(cid)
    if (bytes === undefined) this.lost.add(cid)
    const isOutline = bytes?.[0] === BRACE
    const parsed = bytes?.length && !isOutline ? unpackCid(cid) : undefined
    const node = parsed?.code === DAG_PB ? orUndefined(() => decodeNode(parsed, bytes!)) : undefined
    for (const link of node?.links?.links() ?? []) if (!this.#parents.has(link)) this.#parents.set(link, cid)
    const outline = isOutline
      ? orUndefined(() => syncOutlineCodec.decode(JSON.parse(Buffer.from(bytes).toString())))
      : node?.type === 'file' && node.mtime && outlineOf(parsed!, bytes!)
    if (outline) this.outlines.set(cid, outline)
    answer.resolve(node)
    return true
  }
}
