/** The option `full`: the content stores of one peer, or of all peers, have no room while a step runs. */

import { packBytes } from '../peer.ts'
import type { Args } from '../script.ts'
import { followHistories, minimumOf } from '../trees.ts'
import { Violation, type World } from '../world.ts'

const REMOVALS = ['rm', 'purge', 'tree-rm', 'tree-purge']

/** A removal must always succeed, and so must a change of a tree while enough peers have room. Another step is repeated once there is room. */
export async function whileFull(world: World, name: string, args: Args, run: () => Promise<boolean>): Promise<boolean> {
  const { cluster } = world
  if (!cluster.setup.disks || !cluster.isWhole || world.harmed.size > 0) return await run()
  const full = args.full === 'all' ? [...cluster.peers] : [cluster.peer(args.full)]
  const withRoom = cluster.takers.filter((peer) => !full.includes(peer)).length
  const hasRoom = name.startsWith('tree-') && withRoom >= minimumOf(world, world.trees.get(args['tree-of'])?.copies)
  world.hadFault = world.isDiskFull = true
  for (const entry of world.entries) entry.endDropped()
  for (const peer of full) {
    await peer.listDisks(async (disk) => ({ capacity: 1 + (await packBytes(disk)) }))
    await peer.daemon.client.reload()
  }
  world.mayLackRoom = !hasRoom && !REMOVALS.includes(name)
  try {
    return await run()
  } catch (error) {
    if (!(error instanceof Violation && error.kind === 'no-room')) throw error
  } finally {
    world.mayLackRoom = world.isDiskFull = false
    for (const peer of full) {
      await peer.listDisks()
      await peer.daemon.client.reload()
    }
    await followHistories(world, world.trees.values(), true)
  }
  world.mayHaveLeftovers ||= args.shard !== undefined
  return await run()
}
