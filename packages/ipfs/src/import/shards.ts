/**
 * Splits the entries of a large directory over a hash tree (HAMT), as Kubo does. The blocks of that tree are called
 * shards, and have nothing to do with the shards of a large pin. The hash of an entry's name determines the entry's
 * place: the first bits select a slot in the root shard, the next bits a slot one level down, and so on. Only the shard
 * that is being built and its ancestors are kept in memory. Called by `unixfs.ts`.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory
 */

import { murmur3128 } from '@multiformats/murmur3'
import { threadTurns } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import type { FileStat } from '../types.ts'
import { encodeShard, type NamedNode } from './dag-pb.ts'
import { AddError } from './errors.ts'

/** Number of bytes of a name's hash that are used. Kubo uses the first 64 bits. */
const HASH_BYTES = 8
/** After this many entries, the splitting of a directory pauses so that other requests can run. */
const ENTRIES_PER_TURN = 256

type Link = Omit<NamedNode, 'name'>

interface ShardsInit {
  /** The number of slots in a shard: a power of 2, at most 1,024. */
  readonly fanout: number
  /** The directory's mode and modification time, which are stored in the root shard. */
  readonly stat: FileStat | undefined
  readonly signal: AbortSignal | undefined
}

export const hashOfName = async (name: string): Promise<Uint8Array> =>
  (await murmur3128.encode(bytesOfName(name))).subarray(0, HASH_BYTES)

/** Returns the number of levels of shards for which a hash has enough bits. */
export const levelsOf = (fanout: number): number => Math.floor((HASH_BYTES * 8) / Math.log2(fanout))

/** Returns the slot of a name in a shard at this depth. The name's hash begins at `start` in `hashes`. */
export function slotOf(hashes: Uint8Array, depth: number, fanout: number, start = 0): number {
  const slotBits = 31 - Math.clz32(fanout)
  const bit = depth * slotBits
  const at = start + (bit >> 3)
  const window = (hashes[at]! << 16) | ((hashes[at + 1] ?? 0) << 8) | (hashes[at + 2] ?? 0)
  return (window >> (24 - (bit & 7) - slotBits)) & (fanout - 1)
}

/** Returns the text with which the name of a link in this slot begins. */
export function labelOf(slot: number, fanout: number): string {
  const digits = slot.toString(16).toUpperCase()
  return digits.padStart((fanout - 1).toString(16).length, '0')
}

/**
 * Builds the shards of a directory.
 *
 * @param store - receives each shard, children before parents
 * @returns the result of `store` for the root shard
 * @throws {AddError} if two names have the same hash
 */
export async function makeShards<Stored extends Link>(
  entries: readonly NamedNode[],
  store: (bytes: Uint8Array, links: readonly NamedNode[]) => Promise<Stored>,
  { fanout, stat, signal }: ShardsInit
): Promise<Stored> {
  const hashes = new Uint8Array(entries.length * HASH_BYTES)
  let steps = 0
  const giveWay = async (): Promise<void> => {
    await threadTurns.next()
    signal?.throwIfAborted()
  }
  for (let at = 0; at < entries.length; at++) {
    if (++steps % ENTRIES_PER_TURN === 0) await giveWay()
    hashes.set(await hashOfName(entries[at]!.name), at * HASH_BYTES)
  }

  async function shardOf(members: Iterable<number>, depth: number): Promise<Stored> {
    const slots = new Map<number, number[]>()
    for (const member of members) {
      const slot = slotOf(hashes, depth, fanout, member * HASH_BYTES)
      if (slots.get(slot)?.push(member) === undefined) slots.set(slot, [member])
    }
    const used = [...slots.keys()].sort((a, b) => a - b)
    const links: NamedNode[] = []
    for (const slot of used) {
      if (++steps % ENTRIES_PER_TURN === 0) await giveWay()
      const inSlot = slots.get(slot)!
      const first = entries[inSlot[0]!]!
      if (inSlot.length > 1 && depth + 1 >= levelsOf(fanout)) {
        const names = `"${first.name}" and "${entries[inSlot[1]!]!.name}"`
        throw new AddError(
          'unacceptable-content',
          `${names} cannot be in one large directory, because their hashes are equal`
        )
      }
      const { packedCid, dagBytes } = inSlot.length === 1 ? first : await shardOf(inSlot, depth + 1)
      const label = labelOf(slot, fanout)
      links.push({ name: inSlot.length === 1 ? label + first.name : label, packedCid, dagBytes })
    }
    return await store(encodeShard(links, used, fanout, depth === 0 ? stat : undefined), links)
  }
  return await shardOf(entries.keys(), 0)
}
