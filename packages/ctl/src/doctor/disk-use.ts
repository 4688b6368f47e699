/** Finds out what takes the space of the peers that are almost full, for the advice of `full-disks.ts`. */

import type { PeerMetric, QuorateClient } from '@quorate/client'
import { treeMark } from '@quorate/client/api'

const LOW_SPACE = 0.1

export interface TreeUse {
  /** Empty for the operators' tree. */
  readonly owner: string
  /** For an owner, this includes its pins. */
  readonly presentBytes: number
  readonly removedBytes: number
  /** Undefined if they are not known. */
  readonly holders?: readonly string[] | undefined
}

export interface DiskUse {
  readonly trees: readonly TreeUse[]
  /** For each full peer, the sum of the sizes of its pins. It is absent if a size is not known. */
  readonly pinnedBytes: Readonly<Record<string, number>>
  /** Whether the trash has pins whose content is kept. Their sizes are not known. */
  readonly hasTrash: boolean
}

export function lowOnSpace(facts: { readonly free: readonly PeerMetric[]; readonly used: readonly PeerMetric[] }) {
  return facts.free.flatMap(({ peer, weight: freeBytes }) => {
    const usedBytes = Number(facts.used.find((metric) => metric.peer === peer)?.value ?? 0)
    // The comparison is strict, because an empty repository on a full disk has 0 of 0 bytes free.
    return freeBytes > LOW_SPACE * (freeBytes + usedBytes) ? [] : [{ peer, freeBytes, usedBytes }]
  })
}

/** Runs a request with a timeout. The list is empty if it fails. */
type Ask = <T>(request: (options: { signal: AbortSignal }) => Promise<readonly T[]>) => Promise<readonly T[]>

export async function findDiskUse(client: QuorateClient, peers: readonly string[], ask: Ask): Promise<DiskUse> {
  const [[tree], owners, trash, [pins]] = await Promise.all([
    ask(async (options) => [await client.files.status(options)]),
    ask((options) => Array.fromAsync(client.owners(options))),
    ask(async (options) => {
      for await (const removed of client.removedPins(options)) if (removed.keptUntilMs !== undefined) return [removed]
      return []
    }),
    ask(async (options) => [await sumPins(client, peers, options)])
  ])
  const trees: TreeUse[] = owners.map(({ name, bytes, removedBytes = 0, softBytes = 0 }) => ({
    owner: name,
    presentBytes: bytes + softBytes - removedBytes,
    removedBytes
  }))
  if (tree?.bytes !== undefined && tree.removedBytes !== undefined) {
    const { bytes, removedBytes, holders } = tree
    trees.push({ owner: '', presentBytes: bytes - removedBytes, removedBytes, holders })
  }
  return { trees, pinnedBytes: pins ?? {}, hasTrash: trash.length > 0 }
}

async function sumPins(client: QuorateClient, peers: readonly string[], options: { signal: AbortSignal }) {
  const sums = new Map(peers.map((peer) => [peer, 0]))
  /** The larger root of each tree contains the other one. The mark of a root ends with a hash of the owner's name. */
  const treeBytes = new Map<string, number>()
  for await (const { pin, bytes } of client.sizes.list(options)) {
    if (pin.type === 'meta-pin') continue
    for (const [peer, sum] of sums) {
      if (pin.allocations.length > 0 && !pin.allocations.includes(peer)) continue
      const tree = /^(?:files|outer)(.*)/.exec(pin.metadata[treeMark] ?? '')?.[1]
      const counted = tree === undefined ? 0 : (treeBytes.get(peer + tree) ?? 0)
      if (bytes === undefined) sums.delete(peer)
      else if (bytes > counted) {
        sums.set(peer, sum + bytes - counted)
        if (tree !== undefined) treeBytes.set(peer + tree, bytes)
      }
    }
  }
  return Object.fromEntries(sums)
}
