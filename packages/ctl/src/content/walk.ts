/**
 * Walks a file or folder depth-first, and reports its entries and bytes to a visitor. The walk, and not the peer,
 * decides which block comes next, so the peer can neither add nor leave out anything. Only the blocks between the root
 * and the current block are kept in memory. Used by `cat` and `get`.
 */

import { setImmediate } from 'node:timers/promises'
import { inlineBytes, unpackCid } from '@quorate/backup/blocks'
import type { CID } from 'multiformats/cid'
import type { Download } from './download.ts'
import { BadContentError, decodeNode, type EntryNode, type UnixfsNode } from './unixfs.ts'

/** Limits on the blocks between the root and the current block. Real content stays far below them. */
const MAX_DEPTH = 4096
const MAX_HELD_BYTES = 48 * 1024 * 1024
/**
 * The longest accepted run of blocks that add neither an entry nor a byte. A few empty blocks with many links to each
 * other would otherwise keep the walk busy practically forever.
 */
const MAX_IDLE_BLOCKS = 4 * MAX_DEPTH
/** Blocks that do not come from the network involve no waiting, so the walk pauses now and then to notice Ctrl-C. */
const BLOCKS_PER_TURN = 64

export interface Visitor {
  /** Begins a file, folder or symbolic link in the current folder. The name is undefined for the root. */
  enter(node: EntryNode, name: string | undefined): void
  /** Receives the next bytes of the current file. They are valid only until the next block is read. */
  write(bytes: Uint8Array): void | Promise<void>
  /** Ends the entry that was begun last. */
  leave?(): void | Promise<void>
  /**
   * Returns a verified block from an earlier attempt, or undefined if the block must be downloaded.
   *
   * @param name - the name of the entry that begins with this block, if there is one
   */
  recall?(cid: CID, name: string | undefined): Uint8Array | undefined
  /** Receives each downloaded block. */
  record?(block: Uint8Array, node: UnixfsNode): void
  /** Receives the total size of the blocks that have been visited. */
  progress?(bytes: number): void
}

interface Level {
  readonly node: UnixfsNode
  /** False for an inner block of a file, and for a shard of a folder. */
  readonly isEntry: boolean
  readonly heldBytes: number
  /** The index of the link that is being visited. */
  at: number
}

/** @throws {BadContentError} if the blocks do not form a valid file or folder */
export async function walk(download: Download, visitor: Visitor, signal: AbortSignal): Promise<void> {
  const levels: Level[] = []
  const position = (): number[] => levels.map(({ at }) => at)
  let [heldBytes, idleCount, blockCount, doneBytes] = [0, 0, 0, 0]

  const visit = async (node: UnixfsNode, isEntry: boolean, name?: string): Promise<void> => {
    const hasBytes = node.type === 'file' && node.data.length > 0
    idleCount = isEntry || hasBytes ? 0 : idleCount + 1
    if (idleCount > MAX_IDLE_BLOCKS) throw new BadContentError(`it has over ${MAX_IDLE_BLOCKS} empty blocks in a row`)
    if (isEntry) visitor.enter(node, name)
    if (hasBytes) await visitor.write(node.data)
    if (node.links === undefined) return isEntry ? await visitor.leave?.() : undefined
    const level = { node, isEntry, heldBytes: node.links.memory + 8 * node.partSizes.length, at: -1 }
    heldBytes += level.heldBytes
    if (levels.push(level) > MAX_DEPTH || heldBytes > MAX_HELD_BYTES)
      throw new BadContentError('its blocks are nested too deeply')
  }

  await visit(download.root, true)
  for (let level = levels.at(-1); level !== undefined; level = levels.at(-1)) {
    const { type, entryName, partSizes } = level.node
    const links = level.node.links!
    const at = ++level.at
    if (at === links.linkCount) {
      heldBytes -= levels.pop()!.heldBytes
      if (level.isEntry) await visitor.leave?.()
      continue
    }
    if (++blockCount % BLOCKS_PER_TURN === 0) await setImmediate()
    signal.throwIfAborted()
    const cid = unpackCid(links.link(at))
    const name = type === 'folder' ? entryName(at) : undefined
    const known = inlineBytes(cid) ?? visitor.recall?.(cid, name)
    let block = known ?? (await download.read(cid, position))
    let node = decodeNode(cid, block)
    // The buffer of the block is reused for the next one, so a node that stays needs a copy.
    if (node.links !== undefined) {
      block = new Uint8Array(block)
      node = decodeNode(cid, block)
    }
    const fits = type === 'file' ? node.type === 'file' && node.size === partSizes[at] : node.isShard
    if (name === undefined && !fits)
      throw new BadContentError(`the block ${cid} is not the part of a ${type} that the block above it describes`)
    if (known === undefined) visitor.record?.(block, node)
    await visit(node, name !== undefined, name)
    doneBytes += block.length
    visitor.progress?.(doneBytes)
  }
}
