/** Collecting garbage, and moving content between peers and disks. */

import { randomBytes } from 'node:crypto'
import type { DrainProgress } from '@quorate/client/api'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { until } from '../../e2e/support/daemon.ts'
import { harm, pinsOf, readCopies, readPinset } from '../copies.ts'
import { UNFETCHABLE } from '../items.ts'
import { checkContent, judgeReports } from '../judge.ts'
import { packBytes } from '../peer.ts'
import { demand, Undecided } from '../world.ts'
import { FLAG, ITEM, type Operations, PEER, UNDER_GC, WRITER } from './operation.ts'

/** A move may be stuck with reason. The user then interrupts the command, and goes on. */
const MOVE_MS = 8000
/** The old ID rightly stays if it has the only copy of something. */
const RETIREMENT_MS = 20_000

export const peerOperations: Operations = {
  gc: {
    args: { at: PEER },
    options: { local: FLAG },
    async run({ cluster }, args) {
      await cluster.client(args.at).repoGc({ local: args.local !== undefined })
      return true
    }
  },

  /** Asks a peer to remove all blocks of an item. Like a collection, it changes nothing that is owed. */
  'block-rm': {
    args: { item: ITEM, at: PEER },
    async run(world, args) {
      const { item } = await world.entry(args.item)
      const answer = await world.cluster.peer(args.at, world.cluster.running).removeBlocks(item.blocks)
      demand(
        answer.includes('"Hash"') || /"Message":.*(?:not collected|pinned|leader|disk|ready)/.test(answer),
        'error',
        `block/rm answered ${answer}`
      )
      return true
    }
  },

  /** The operator's word that the blocks on a given disk may be deleted. */
  'collect-unknown': {
    args: { peer: PEER },
    async run(world, args) {
      const peer = world.cluster.peer(args.peer)
      if (!peer.isRunning || !peer.hasGivenDisks) return false
      for (const entry of world.entries) entry.disown()
      await peer.daemon.ctl('ipfs', 'gc', '--local', '--collect-unknown')
      return true
    }
  },

  /** Shrinks the disks until they are 93 % full, and adds six bytes, which starts a collection. */
  'auto-gc': {
    args: { peer: PEER },
    async run(world, args) {
      const peer = world.cluster.peer(args.peer)
      const { client } = peer.daemon
      const used = await Promise.all(peer.disks.map(packBytes))
      if (!peer.isRunning || !used.some((bytes) => bytes > 100_000)) return false
      const startMs = Date.now()
      await peer.listDisks(async (disk) => ({ capacity: Math.ceil((1 + (await packBytes(disk))) / 0.93) }))
      await client.reload()
      await collect(client.add([{ path: 'six', content: randomBytes(6) }], { noPin: true })).catch(() => undefined)
      const hasCollected = async (): Promise<boolean> =>
        (await collect(client.workers())).some((it) => it.name === 'collection' && (it.finishedAtMs ?? 0) >= startMs)
      await until('a collection has ended', hasCollected, 1500).catch(() => undefined)
      await peer.listDisks()
      await client.reload()
      // A denied block cannot be read, so the judge looks for it after the takedown.
      if (world.cluster.isWhole && world.takedown === undefined)
        for (const entry of world.entries.filter(({ inherited }) => inherited > 0))
          await world.eventually(async () =>
            checkContent(world, entry, await readCopies(world, entry.item.blocks), 'auto-gc')
          )
      return true
    }
  },

  drain: {
    isSlow: true,
    args: { peer: PEER, at: PEER },
    options: { ...UNDER_GC, ...WRITER },
    async run({ cluster, entries, patienceMs }, args) {
      const peer = cluster.peer(args.peer)
      const client = cluster.client(args.at)
      if (peer.isDrained || cluster.takers.length < 2) return false
      peer.isDrained = true
      for (const { keepers } of entries) keepers.delete(peer.daemon.id)
      const signal = AbortSignal.timeout(args.writer ? patienceMs : MOVE_MS)
      let last: DrainProgress | undefined
      try {
        for await (last of client.peerDrain(peer.daemon.id, { signal })) if (last.stuck > 0) break
      } catch (error) {
        // The writer runs only on a sound cluster. On any other, the judge decides whether the content has survived.
        demand(args.writer === undefined, 'error', `the drain has failed: ${error}`)
      }
      // A pin stays allocated if no other peer can take it, but no copy may be left waiting for a check.
      const isDone = last?.kept === 0 && last.stuck === 0
      demand(args.writer === undefined || isDone, 'endless', `the drain gives up with ${JSON.stringify(last)}`)
      return true
    }
  },

  undrain: {
    args: { peer: PEER },
    async run(world, args) {
      const peer = world.cluster.peer(args.peer)
      if (!peer.isDrained) return false
      await world.request(false, () => world.cluster.client().peerUndrain(peer.daemon.id))
      peer.isDrained = false
      return true
    }
  },

  rebalance: {
    args: { at: PEER },
    async run({ cluster }, args) {
      if (cluster.takers.length < 2) return false
      await collect(cluster.client(args.at).peersRebalance({ signal: AbortSignal.timeout(MOVE_MS) })).catch(() => [])
      return true
    }
  },

  'drain-disk': {
    args: { peer: PEER, disk: ['1', '2'] },
    async run({ cluster }, args) {
      const peer = cluster.peer(args.peer)
      const disk = peer.disks[Number(args.disk ?? 1) - 1]
      if (disk === undefined || !peer.isRunning || (await packBytes(disk)) === 0) return false
      await peer.listDisks((folder) => ({ drain: folder === disk }))
      await peer.daemon.client.reload()
      await until('the disk is empty', async () => (await packBytes(disk)) === 0, 3000).catch(() => undefined)
      await peer.listDisks()
      await peer.daemon.client.reload()
      return true
    }
  },

  'peers-rm': {
    isSlow: true,
    args: { peer: PEER },
    options: WRITER,
    async run(world, args) {
      const { cluster } = world
      const peer = cluster.peer(args.peer)
      const others = cluster.peers.filter((other) => other !== peer)
      if (others.every(({ isClient }) => isClient) || cluster.hasSkewedServer) return false
      if (!others.every(({ isRunning }) => isRunning) || peer.missingDisk) return false
      // The removal of a running peer waits for content that no peer has.
      if (peer.isRunning && !world.isComplete) return false
      for (const { keepers } of world.entries) keepers.delete(peer.daemon.id)
      // A peer that is down cannot give its content away.
      if (!peer.isRunning) await harm(world, peer, world.blocks)
      const remove = (...flags: string[]) => others[0]!.daemon.ctl('peers', 'rm', ...flags, peer.daemon.id)
      const unforced = await remove()
      const isForced = !peer.isRunning && unforced.stdout.includes('--allow-loss')
      const { code, stdout, stderr } = isForced ? await remove('--allow-loss') : unforced
      const members = await world.eventually(() => others[0]!.daemon.client.id())
      demand(args.writer === undefined || code === 0, 'endless', `peers rm ends with ${code}: ${stdout}${stderr}`)
      if (code !== 0 && members.clusterPeers.includes(peer.daemon.id)) {
        demand(code === 2, 'error', `peers rm ends with ${code}: ${stdout}${stderr}`)
        return true
      }
      // With `--allow-loss`, the content of a removed pin may be lost. The content of a pin may not.
      if (isForced)
        for (const entry of world.entries) if (entry.owed > Math.max(entry.pin.extent, entry.awaiting)) entry.destroy()
      await cluster.forget(peer)
      return true
    }
  },

  /** A new peer takes the name of a killed one. Unlike `peers-rm`, this excuses no loss: the cluster may retire the old ID only if it needs none of its content. */
  'replace-peer': {
    isSlow: true,
    args: { peer: PEER },
    async run(world, args) {
      const { cluster, entries, isComplete } = world
      const old = cluster.peer(args.peer)
      // A pin that no peer can fetch keeps the old ID until an operator acts, also in the trash.
      if (!isComplete || entries.some(({ item, kept, owed }) => item.name === UNFETCHABLE || kept > owed)) return false
      if (!cluster.setup['quick-repin'] || cluster.servers.length < 3 || cluster.hasSkewedServer) return false
      if (!cluster.isWhole || cluster.takers.length < cluster.peers.length) return false
      const pinset = await world.eventually(() => readPinset(world))
      await cluster.forget(old)
      for (const { keepers } of entries) keepers.delete(old.daemon.id)
      await cluster.join(undefined, old.isClient, old.daemon.name)
      const isRetired = async (): Promise<boolean> => {
        const lists = await Promise.all(cluster.peers.map(({ daemon }) => collect(daemon.client.peers())))
        return lists.flat().every(({ id }) => id !== old.daemon.id)
      }
      if (await until('the old ID is retired', isRetired, RETIREMENT_MS).catch(() => false)) return true
      const isNeeded = pinset.some(({ allocations }) => allocations.length === 1 && allocations[0] === old.daemon.id)
      if (!isNeeded) throw new Undecided('the old ID of a replaced peer stays')
      // The admin gives that content up.
      for (const entry of entries) {
        const pins = entry.blocks(entry.owed).flatMap((block) => pinsOf(pinset, entry, block))
        if (pins.some(({ allocations }) => allocations.includes(old.daemon.id)) || entry.owed > entry.pin.extent)
          entry.destroy()
      }
      world.hadFault = world.hadLoss = true
      const { code, stdout, stderr } = await cluster.running[0]!.daemon.ctl(
        'peers',
        'rm',
        '--allow-loss',
        old.daemon.id
      )
      demand(code === 0, 'error', `peers rm ends with ${code}: ${stdout}${stderr}`)
      return true
    }
  },

  join: {
    async run({ cluster }) {
      if (cluster.peers.length >= 3 || !cluster.isWhole) return false
      await cluster.join()
      return true
    }
  },

  transfer: {
    args: { peer: PEER },
    async run(world, args) {
      const { cluster } = world
      const { daemon } = cluster.peer(args.peer, cluster.servers)
      if (cluster.servers.length < 2 || !cluster.isWhole) return false
      await daemon.ctl('peers', 'transfer', daemon.id)
      await world.eventually(() => cluster.pins())
      return true
    }
  },

  'check-reports': {
    async run(world) {
      await judgeReports(world)
      return true
    }
  }
}
