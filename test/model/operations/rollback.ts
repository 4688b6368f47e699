/** A holder misses a change of a tree, and the new version is lost. The tree must go back to what that holder has. */

import { isDeepStrictEqual } from 'node:util'
import { harm, readCopies } from '../copies.ts'
import { checkLastVersions } from '../last-versions.ts'
import { clientFor, followTree, isOwed, minimumOf } from '../trees.ts'
import { demand, demandNow } from '../world.ts'
import { faultOperations } from './faults.ts'
import { FLAG, type Operations, PEER } from './operation.ts'
import { treeOperations } from './trees.ts'

export const rollbackOperations: Operations = {
  'tree-rollback': {
    usesClaims: true,
    isSlow: true,
    args: { peer: PEER },
    options: { kill: FLAG, purge: FLAG, 'tree-of': ['x'] },
    async run(world, args) {
      const { cluster } = world
      const { 'tree-of': owner } = args
      const tree = world.trees.get(owner)
      const isHealthy = cluster.isWhole && cluster.takers.length === cluster.peers.length && world.harmed.size === 0
      if (tree?.root === undefined || !isOwed(tree) || !isHealthy) return false
      if (minimumOf(world, tree.copies) >= cluster.peers.length) return false
      const { files } = clientFor(world, tree, '1')
      const hasSecret = args.purge && !world.owners.get(owner ?? '')?.quotaBytes
      if (hasSecret) {
        const secret = Buffer.from(`secret ${++world.treeChanges}`)
        await world.request(false, () => files.write('/secret', secret, { create: true, truncate: true }))
        tree.put('/secret', new Map([['', secret]]))
        await followTree(world, tree)
      }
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
      if (!isHolder || !(await faultOperations.stop!.run(world, args))) return Boolean(hasSecret)
      if (hasSecret) {
        const { files } = clientFor(world, tree, '1')
        await world.request(false, () => files.rm('/secret'))
        await world.request(false, () => files.purge('/secret'))
        tree.contents.delete('/secret')
        tree.removed.delete('/secret')
      }
      await treeOperations['tree-write']!.run(world, { path: '/lost', at: '1', ...(owner && { 'tree-of': owner }) })
      const lost = tree.root === older.root ? [] : tree.root.item.blocks.slice(0, 1)
      // The version is not lost while the storing member has it, although that copy does not count.
      const running = lost.length === 0 ? [] : cluster.members.filter(({ isRunning }) => isRunning)
      await world.eventually(async () => {
        for (const { daemon } of running)
          for (const { item } of tree.roots) {
            const { status } = (await daemon.client.status(item.cid)).peerMap[daemon.id]!
            demand(/^(?:pinned|remote)$/.test(status), 'stuck', `${daemon.name} shows ${item.name} as ${status}`)
          }
      })
      // A leader that is no holder may have the block only in memory so far, where it cannot be damaged.
      await world.eventually(async () => {
        for (const peer of running.length === 0 ? [] : (await readCopies(world, lost))(lost[0]!))
          demand((await peer.placesOf(lost[0]!)).length > 0, 'stuck', `${peer.daemon.name} has not written a block`)
      })
      for (const peer of running) {
        if (peer !== cluster.storing) await harm(world, peer, lost)
        await peer.damage(lost[0]!)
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
      const admin = cluster.client().files
      const plan = (await world.request(false, () => admin.rollback({ owner })))!
      const { isDone, silent, leftOut } = plan
      const expected = { isDone: false, silent: [], leftOut: hasSecret ? [{ path: '/secret', reason: 'purged' }] : [] }
      demandNow(isDeepStrictEqual({ isDone, silent, leftOut }, expected), 'false-report', JSON.stringify(plan))
      if (!older.root!.mayBePinned) {
        await world.request(true, () => clientFor(world, tree).files.repair({ removeLost: true }))
        const { root } = await clientFor(world, tree).files.status()
        demandNow(root === plan.root, 'not-refused', `${tree.name} was given up, although a peer has an older version`)
      }
      // An earlier purge can raise doubts about the removed files of that version.
      const options = { owner, to: older.root!.item.cid, doubtful: 'keep' } as const
      const done = await world.request(false, () => admin.rollback(options))
      demandNow(done!.isDone, 'false-report', JSON.stringify(done))
      tree.contents.delete('/lost')
      await followTree(world, tree)
      return true
    }
  }
}
