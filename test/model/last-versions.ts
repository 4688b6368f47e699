/** Checks that a peer which was down while a tree changed keeps its older version of that tree, unless some peer has the current version. */

import { readCopies } from './copies.ts'
import type { Entry } from './model.ts'
import type { Peer } from './peer.ts'
import { isOwed } from './trees.ts'
import { demand, type World } from './world.ts'

/** Call it before a peer is stopped. */
export async function noteHeldVersions(world: World, peer: Peer): Promise<void> {
  if (world.trees.size === 0 || !peer.isRunning) return
  const pins = await world.eventually(() => world.cluster.pins())
  for (const tree of world.trees.values()) {
    const root = tree.roots.at(-1)
    const isPinned = pins.find(({ cid }) => cid === root?.item.cid)?.statuses.get(peer) === 'pinned'
    if (isPinned && !world.harmed.has(peer) && !peer.missingDisk)
      tree.held.set(peer, { root: root!, startCount: peer.startCount })
  }
}

/** Call it when a peer is about to lose blocks, and the model knows what it still owes. */
export function noteLastVersions({ trees, cluster }: World, harmed: Peer): void {
  for (const tree of trees.values()) {
    tree.held.delete(harmed)
    tree.lastVersions.delete(harmed)
    for (const [peer, { root, startCount }] of isOwed(tree) ? [] : tree.held)
      if (cluster.peers.includes(peer) && !peer.isRunning && peer.startCount === startCount)
        tree.lastVersions.set(peer, root)
  }
}

/**
 * It does not matter whether the model still owes the current version.
 *
 * @param collected - the peers that have just collected garbage. An older version on any other peer may be mere garbage
 */
export async function checkLastVersions(world: World, collected = world.cluster.running): Promise<void> {
  for (const tree of world.trees.values())
    for (const [peer, older] of tree.lastVersions) {
      const current = tree.roots.at(-1)
      if (!world.cluster.running.includes(peer) || current === undefined) continue
      const copiesOf = await readCopies(world, [...older.item.blocks, ...current.item.blocks])
      const isWhole = ({ item }: Entry, at: Peer): boolean => item.blocks.every((it) => copiesOf(it).includes(at))
      const exists =
        world.cluster.running.some((at) => isWhole(current, at)) || collected.some((at) => isWhole(older, at))
      demand(exists, 'lost-version', `${peer.daemon.name} has dropped the last complete version of ${tree.name}`)
    }
}
