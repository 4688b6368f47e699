/** A holder misses a change of a tree, and the new version is lost. The tree must go back to what that holder has. */

import { harm } from '../copies.ts'
import { checkLastVersions } from '../last-versions.ts'
import { followTree, isOwed, minimumOf } from '../trees.ts'
import { demand } from '../world.ts'
import { faultOperations } from './faults.ts'
import { FLAG, type Operations, PEER } from './operation.ts'
import { treeOperations } from './trees.ts'

export const rollbackOperations: Operations = {
  'tree-rollback': {
    usesClaims: true,
    isSlow: true,
    args: { peer: PEER },
    options: { kill: FLAG, 'tree-of': ['x'] },
    async run(world, args) {
      const { cluster } = world
      const { 'tree-of': owner } = args
      const tree = world.trees.get(owner)
      const isHealthy = cluster.isWhole && cluster.takers.length === cluster.peers.length && world.harmed.size === 0
      if (tree?.root === undefined || !isOwed(tree) || !isHealthy) return false
      const [older, behind] = [tree.saved(), cluster.peer(args.peer)]
      const outermost = older.roots.at(-1)!.item.cid
      const isHolder = await world.eventually(async () => {
        const { status } = (await cluster.client().status(outermost)).peerMap[behind.daemon.id]!
        demand(
          /^(?:pinned|remote)$/.test(status),
          'few-copies',
          `${behind.daemon.name} shows ${tree.name} as ${status}`
        )
        return status === 'pinned'
      })
      if (!isHolder || minimumOf(world, tree.copies) >= cluster.peers.length) return false
      if (!(await faultOperations.stop!.run(world, args))) return false
      await treeOperations['tree-write']!.run(world, { path: '/lost', at: '1', ...(owner && { 'tree-of': owner }) })
      const lost = tree.root === older.root ? [] : tree.root.item.blocks.slice(0, 1)
      // The version is not lost while the storing member has it, although that copy does not count.
      for (const peer of cluster.members.filter(({ isRunning }) => isRunning))
        for (const block of lost) {
          await world.eventually(async () => {
            // Other pins may wait for content that no peer has.
            for (const { item } of tree.roots) {
              const { status } = (await peer.daemon.client.status(item.cid)).peerMap[peer.daemon.id]!
              demand(!/^(?:pinning|pin_queued)$/.test(status), 'stuck', `${peer.daemon.name} is still pinning`)
            }
          })
          if (peer !== cluster.storing) await harm(world, peer, [block])
          await peer.damage(block)
        }
      await behind.start()
      await world.eventually(() => cluster.pins())
      if (lost.length === 0) return true
      await faultOperations.restart!.run(world, { peer: args.peer })
      await behind.daemon.client.repoGc({ local: true })
      await checkLastVersions(world, [behind])

      await world.eventually(async () => {
        const found = (await Array.fromAsync(cluster.client().files.lost())).find((it) => it.owner === (owner ?? ''))
        demand(
          found?.older.root === older.root!.item.cid,
          'lost',
          `${JSON.stringify(found)} does not name ${older.root!.item.cid}, the version before the lost one`
        )
      })
      // Nothing was purged since that version, but an earlier purge can raise doubts about its removed files.
      const options = { owner, to: older.root!.item.cid, doubtful: 'keep' } as const
      await world.request(false, () => cluster.client().files.rollback(options))
      tree.contents.delete('/lost')
      await followTree(world, tree)
      return true
    }
  }
}
