/**
 * Reads and compares the folders of a tree and of its past, for one request. Any folder may be hostile, so the memory
 * is limited, and other work gets its turns. CIDs are packed (`packCid`), because most of them are only compared.
 */

import { BoundedMap, threadTurns } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { TreeEditError } from '@quorate/ipfs'
import {
  type BlockSource,
  ByteCache,
  builtInBytes,
  cidText,
  DAG_PB,
  type DirectoryNode,
  findEntry,
  memoryOf,
  packCid,
  parseCid,
  readNode,
  unpackCid
} from '@quorate/ipfs/dag'
import { costOf } from './history-limits.ts'

export type Packed = string

export const pack = (cid: CidString): Packed => packCid(parseCid(cid))
export const textOf = (cid: Packed): CidString => cidText(unpackCid(cid))

export const childPath = (folder: string, name: string): string => `${folder === '/' ? '' : folder}/${name}`

export { isWithin } from '../../state/trees/tree-paths.ts'

/** Returns the names that lead from a folder to a clean path within it. */
export const namesBelow = (folder: string, path: string): string[] =>
  path.slice(folder.length).split('/').filter(Boolean)

/** Whether an edit can name this entry of a folder. A name such as `..` would lead the edit to another entry. */
export function canName(folder: string, name: string): boolean {
  const path = childPath(folder, name)
  if (/^\.{0,2}$|\//.test(name)) return false
  return path.length <= 512 || (Buffer.byteLength(path) <= 4096 && path.split('/').length <= 257)
}

export interface Entry {
  readonly name: string
  readonly cid: Packed
  /** What each of the other folders has under this name. */
  readonly others: readonly (Packed | undefined)[]
}

/** Limits the decoded blocks that the unfinished calls of `entries` refer to. */
const MAX_HELD_BYTES = 64e6
const MAX_SHARD_LEVELS = 64
const LINKS_PER_TURN = 256

export class Folders {
  readonly #blocks: BlockSource
  readonly #signal: AbortSignal
  /** The blocks that were read and are no folders. */
  readonly #files: BoundedMap<Packed, true>
  #heldBytes = 0
  #steps = 0

  /** @param read - rejects if a block is not available */
  constructor(read: (cid: CidString) => Promise<Uint8Array>, signal: AbortSignal, memoryBytes = 4e6) {
    this.#signal = signal
    this.#files = new BoundedMap(Math.ceil(memoryBytes / 4 / costOf('')))
    this.#blocks = {
      cache: new ByteCache(memoryBytes),
      async read(cid) {
        await threadTurns.next()
        signal.throwIfAborted()
        return builtInBytes(cid) ?? (await read(cidText(cid)))
      }
    }
  }

  async isFolder(cid: Packed | undefined): Promise<boolean> {
    return (await this.#open(cid)) !== undefined
  }

  /**
   * Follows names from a folder. Returns undefined if the path does not exist.
   *
   * @param refuse - throws for a folder on the way that must not be read
   */
  async at(top: Packed, names: readonly string[], refuse?: (folder: Packed) => void): Promise<Packed | undefined> {
    let cid: Packed | undefined = top
    for (const name of names) {
      if (cid === undefined) break
      refuse?.(cid)
      cid = await this.#child(cid, await this.#open(cid), name)
    }
    return cid
  }

  /**
   * Yields the entries of a folder that none of the `others` has with the same name and CID. Shards that the folders
   * share are not read. A file has no entries.
   *
   * @throws {TreeEditError} `too-large` or `malformed`
   */
  async *entries(folder: Packed, others: readonly (Packed | undefined)[] = []): AsyncGenerator<Entry> {
    const node = await this.#open(folder)
    if (node === undefined) return
    const nodes = await Array.fromAsync(others, (other) => this.#open(other))
    for await (const [name, cid] of this.#unshared(node, nodes, new Set())) {
      const found = await Array.fromAsync(others, (other, at) => this.#child(other, nodes[at], name))
      if (!found.includes(cid)) yield { name, cid, others: found }
    }
  }

  /** @param others - the blocks at the same place in the other folders */
  async *#unshared(
    node: DirectoryNode,
    others: readonly (DirectoryNode | undefined)[],
    shards: Set<Packed>,
    level = 0
  ): AsyncGenerator<readonly [string, Packed]> {
    const bytes = [node, ...others].reduce((sum, one) => sum + (one === undefined ? 0 : memoryOf(one)), 0)
    const alike = others.map((other) => (other?.branches === node.branches ? other : undefined))
    const digits = node.branches === undefined ? 0 : (node.branches - 1).toString(16).length
    this.#heldBytes += bytes
    try {
      if (this.#heldBytes > MAX_HELD_BYTES)
        throw new TreeEditError('too-large', 'too many large folders are nested in each other')
      for (const [label, cid] of node.links) {
        if (++this.#steps % LINKS_PER_TURN === 0) await threadTurns.next()
        this.#signal.throwIfAborted()
        if (alike.some((other) => other?.links.get(label) === cid)) continue
        if (digits === 0 || label.length > digits) {
          yield [label.slice(digits), cid]
          continue
        }
        const shard = await this.#open(cid)
        // With repeated shards, a few blocks could form a practically endless listing.
        if (shard === undefined || level >= MAX_SHARD_LEVELS || shards.size === shards.add(cid).size)
          throw new TreeEditError('malformed', `${textOf(cid)} is not a valid shard of its folder`)
        const below = await Array.fromAsync(alike, (other) => this.#open(other?.links.get(label)))
        yield* this.#unshared(shard, below, shards, level + 1)
      }
    } finally {
      this.#heldBytes -= bytes
    }
  }

  async #child(folder: Packed | undefined, node: DirectoryNode | undefined, name: string): Promise<Packed | undefined> {
    if (node?.branches === undefined) return node?.links.get(name)
    const found = await findEntry(unpackCid(folder!), name, this.#blocks)
    return found && packCid(found)
  }

  async #open(packed: Packed | undefined): Promise<DirectoryNode | undefined> {
    if (packed === undefined || this.#files.has(packed)) return undefined
    const cid = unpackCid(packed)
    if (cid.code !== DAG_PB) return undefined
    const node = await readNode(this.#blocks, cid)
    if (!(node instanceof Uint8Array) && node.type === 'directory') return node
    this.#files.set(packed, true)
    return undefined
  }
}
