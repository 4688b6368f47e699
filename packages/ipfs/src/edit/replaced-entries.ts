/** Compares two versions of a file or folder. It reads only the folders and shards in which they differ. */

import { RAW, unpackCid } from '../dag/cids.ts'
import type { CidString } from '../types.ts'
import { type DecodedBlock, type EditBlocks, type Link, textOf } from './edit-blocks.ts'

/** Limits the length of all reported paths together. Each also counts as `ENTRY_LENGTH`. */
const MAX_LENGTH = 2_000_000
const ENTRY_LENGTH = 100
const MAX_PATH_LENGTH = 4096

export interface ReplacedEntry {
  /** The path within the older version. It is empty for that version as a whole. */
  readonly path: string
  readonly cid: CidString
  /** True for a file in whose place the newer version has something else. */
  readonly isOverwritten: boolean
}

export interface Replaced {
  readonly entries: readonly ReplacedEntry[]
  /** False if there are too many differences, or if a block cannot be read. */
  readonly isComplete: boolean
}

/** Lists what `older` has and `newer` lacks. A folder that is gone is one entry. */
export async function replacedEntries(blocks: EditBlocks, older: Link, newer: Link): Promise<Replaced> {
  const entries: ReplacedEntry[] = []
  let length = 0

  async function openFolder(link: Link): Promise<DecodedBlock | undefined> {
    const block = unpackCid(link.packedCid).code === RAW ? undefined : await blocks.open(link)
    return block?.type === 'directory' || block?.type === 'shard' ? block : undefined
  }

  async function visit(path: string, old: Link, next: Link | undefined): Promise<void> {
    if (old.packedCid === next?.packedCid) return
    length += ENTRY_LENGTH + path.length
    if (length > MAX_LENGTH || path.length > MAX_PATH_LENGTH) throw new RangeError('there are too many differences')
    const before = next && (await openFolder(old))
    const after = before && (await openFolder(next))
    if (before === undefined || after === undefined)
      return void entries.push({ path, cid: textOf(old), isOverwritten: next !== undefined && before === undefined })
    const [ours, theirs] = await unsharedEntries(blocks, [before, after])
    for (const [name, link] of ours!) await visit(`${path}/${name}`, link, theirs!.get(name))
  }

  try {
    await visit('', older, newer)
    return { entries, isComplete: true }
  } catch {
    return { entries, isComplete: false }
  }
}

/** Lists two folders, level by level, without the shards that both have. */
async function unsharedEntries(blocks: EditBlocks, folders: readonly DecodedBlock[]): Promise<Map<string, Link>[]> {
  const entries = folders.map(() => new Map<string, Link>())
  for (let levels = folders.map((folder) => [folder]); levels.some((level) => level.length > 0); ) {
    const shards = folders.map(() => new Set<string>())
    for (const [side, level] of levels.entries())
      for (const { type, fanout, links } of level) {
        const digits = type === 'shard' ? (Number(fanout) - 1).toString(16).length : 0
        for (const link of links)
          if (digits > 0 && link.name.length === digits) shards[side]!.add(link.packedCid)
          else entries[side]!.set(link.name.slice(digits), link)
      }
    levels = await Array.fromAsync(shards, (own, side) =>
      Array.fromAsync(own.difference(shards[1 - side]!), (packedCid) => blocks.open({ packedCid, dagBytes: 0 }))
    )
  }
  return entries
}
