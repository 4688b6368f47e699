/** Crashes, lost files, missing disks and silent damage. A majority of the servers runs between two steps. */

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { harm } from '../copies.ts'
import { noteHeldVersions } from '../last-versions.ts'
import { type Peer, removeFolder } from '../peer.ts'
import type { Args } from '../script.ts'
import type { World } from '../world.ts'
import { FLAG, ITEM, type Operations, PEER } from './operation.ts'

const DISK = ['1', '2']
const FOLDERS: Readonly<Record<string, string>> = { index: 'ipfs/index', tracker: 'tracker', raft: 'raft' }

const diskOf = (peer: Peer, number: string | undefined): string | undefined =>
  peer.missingDisk === undefined ? peer.disks[Number(number) - 1] : undefined

async function stop(world: World, peer: Peer, { kill }: Args): Promise<void> {
  world.hadFault = true
  await peer.daemon.stop(kill ? 'SIGKILL' : 'SIGTERM')
}

async function start(world: World, peer: Peer): Promise<void> {
  await peer.start()
  await world.eventually(() => world.cluster.pins())
}

export const faultOperations: Operations = {
  /** Also starts a peer that is down. The options happen while it is stopped. */
  restart: {
    isSlow: true,
    args: { peer: PEER },
    options: { kill: FLAG, lose: ['index', 'index', 'index', 'tracker', 'raft'], unmount: DISK },
    async run(world, args) {
      const { cluster } = world
      const peer = cluster.peer(args.peer)
      const others = cluster.servers.filter((other) => other !== peer && other.isRunning)
      if (args.lose === 'raft' && (peer.isClient || others.length < 2)) return false
      await stop(world, peer, args)
      if (args.lose) await removeFolder(join(peer.daemon.folder, FOLDERS[args.lose]!))
      world.hadLoss ||= args.lose === 'index'
      const mayKeep = 'keep-removed' in cluster.setup || world.replaced.size > 0
      // A peer that loses its tracker does not notice when the retention of removed content ends.
      cluster.mayKeepGarbage ||= (args.lose === 'tracker' || args.lose === 'raft') && mayKeep
      // A client does not read the log again, so it also keeps what was removed just before it stopped, or while it was down.
      cluster.mayKeepGarbage ||= args.lose === 'tracker' && peer.isClient
      const disk = diskOf(peer, args.unmount)
      if (disk !== undefined) await peer.unmount(disk)
      await start(world, peer)
      return true
    }
  },

  stop: {
    args: { peer: PEER },
    options: { kill: FLAG },
    async run(world, args) {
      const { cluster } = world
      const peer = cluster.peer(args.peer)
      const canSpareServer = cluster.servers.filter(({ isRunning }) => isRunning).length === 3
      if (!peer.isRunning || !(peer.isClient || canSpareServer)) return false
      // Of one right and one wrong clock, neither is that of the majority.
      if (cluster.hasSkewedServer && peer.skewMs === 0) return false
      await noteHeldVersions(world, peer)
      await stop(world, peer, args)
      await world.eventually(() => world.cluster.pins())
      return true
    }
  },

  /** With `lose`, the storing member comes back without any content. Nothing that is owed may depend on it. */
  'restart-storing': {
    isSlow: true,
    options: { kill: FLAG, lose: ['ipfs'] },
    async run(world, args) {
      const { storing } = world.cluster
      if (storing === undefined) return false
      await stop(world, storing, args)
      if (args.lose) await removeFolder(join(storing.daemon.folder, 'ipfs'))
      await start(world, storing)
      return true
    }
  },

  /** Takes a disk away from a running peer, or brings the missing one back. */
  'toggle-disk': {
    args: { peer: PEER, disk: DISK },
    async run(world, args) {
      const peer = world.cluster.peer(args.peer)
      const disk = diskOf(peer, args.disk ?? '1')
      if (peer.disks.length === 0) return false
      world.hadFault = true
      await (disk === undefined ? peer.mount() : peer.unmount(disk))
      return true
    }
  },

  damage: {
    args: { item: ITEM, peer: PEER, block: ['leaf', 'leaf', 'last', 'root'] },
    async run(world, args) {
      const { blocks } = (await world.entry(args.item)).item
      const block =
        (args.block === 'root' ? blocks[0] : args.block === 'last' ? blocks.at(-1) : blocks[2]) ?? blocks[0]!
      const peer = world.cluster.peer(args.peer)
      if ((await peer.placesOf(block)).length === 0) return false
      await harm(world, peer, [block])
      await peer.damage(block)
      return true
    }
  },

  /** Replaces a disk by an empty one. Without `disks`, it deletes `ipfs/`. */
  'replace-disk': {
    isSlow: true,
    args: { peer: PEER, disk: DISK },
    async run(world, args) {
      const peer = world.cluster.peer(args.peer)
      if (peer.missingDisk !== undefined || world.entries.length === 0) return false
      const disk = diskOf(peer, args.disk ?? '1')
      await harm(world, peer, world.blocks)
      await stop(world, peer, args)
      await removeFolder(disk ?? join(peer.daemon.folder, 'ipfs'))
      if (disk !== undefined) await mkdir(disk).then(() => writeFile(join(disk, 'quorate-disk'), ''))
      await start(world, peer)
      return true
    }
  },

  /** The data folder is lost, and a new node gets the disks. If it was the only peer, the pinset is lost too. */
  'lose-folder': {
    isSlow: true,
    args: { peer: PEER },
    async run(world, args) {
      const { cluster } = world
      const peer = cluster.peer(args.peer)
      const hasSuccession = peer.isClient || cluster.peers.length === 1 || cluster.servers.length === 3
      if (!hasSuccession || cluster.hasSkewedServer || !cluster.isWhole || world.entries.length === 0) return false
      if (peer.disks.length === 0) await harm(world, peer, world.blocks)
      world.hadFault = true
      await cluster.forget(peer)
      if (cluster.peers.length > 0)
        await world.eventually(() => cluster.client().peerRemove(peer.daemon.id, { allowLoss: true }))
      else {
        world.names.clear()
        world.owners.clear()
        world.trees.clear()
        cluster.mirror?.orphan()
        for (const entry of world.entries) entry.orphan()
      }
      await cluster.join(peer.disks, peer.isClient)
      return true
    }
  }
}
