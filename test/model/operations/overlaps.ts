/** Operations that overlap in time. Each is built so that the manual promises the same result for every order of its parts. */

import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import type { AddSource } from '@quorate/client'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { inlineCid } from '../../e2e/support/content.ts'
import { until } from '../../e2e/support/daemon.ts'
import { claimOfUpload, watchUpload } from '../copies.ts'
import { SMALL } from '../items.ts'
import { GOLD } from '../mirror.ts'
import { mirroredPins, untilFollowed } from '../mirroring.ts'
import { ALL, type Entry } from '../model.ts'
import type { Peer } from '../peer.ts'
import { settleReplacements } from '../replacements.ts'
import type { Args } from '../script.ts'
import { demand, demandNow, type World } from '../world.ts'
import {
  allEnded,
  COPIES,
  FLAG,
  ITEM,
  lacksPeers,
  type Operation,
  type Operations,
  PEER,
  pinOptions,
  UNDER_GC
} from './operation.ts'
import { peerOperations } from './peers.ts'
import { pinOperations, upload } from './pins.ts'
import { undoOperations } from './undo.ts'

/** A collection of this many small blocks takes longer than a step. */
const BALLAST_BLOCKS = 3000
/** A slow upload pauses before this many last bytes. */
const LAST_BYTES = 500
/** The number of pins of `renew-many`. */
const CROWD = 30

/** The option `under-gc`: all peers collect garbage again and again while an operation runs. */
export function whileCollecting(run: Operation['run']): Operation['run'] {
  return async (world, args) => {
    const { cluster } = world
    // A collection waits half a minute for each block that a pin has lost.
    if (world.harmed.size > 0 || !cluster.isWhole) return await run(world, args)
    const isLong = args['under-gc'] === 'long'
    const { client } = cluster.peer(args.at).daemon
    if (isLong) {
      const ballast = [{ path: 'ballast', content: randomBytes(32 * BALLAST_BLOCKS) }]
      await collect(client.add(ballast, { noPin: true, chunker: 'size-32', rawLeaves: true })).catch(() => undefined)
    }
    world.isCollecting = true
    const collecting = cluster.peers.map(async ({ daemon }) => {
      for (let round = 0; world.isCollecting; round++) {
        await daemon.client.repoGc({ local: true }).catch(() => delay(50))
        // A step that takes this long is waiting for a timer, and each round costs a simulation real time.
        if (round > 30) await delay(100)
      }
    })
    try {
      await delay(isLong ? 5 : Number(args['under-gc']))
      return await run(world, args)
    } finally {
      world.isCollecting = false
      await Promise.all(collecting)
    }
  }
}

/** What happens while an upload pauses. */
const INTERRUPTIONS: Readonly<Record<string, (world: World, args: Args) => Promise<unknown>>> = {
  gc: (world) => peerOperations.gc!.run(world, {}),
  'block-rm': peerOperations['block-rm']!.run,
  /** The upload may rely on the blocks of a pin that goes meanwhile. */
  async 'rm-all'(world) {
    for (const { item } of world.entries) await pinOperations.rm!.run(world, { item: item.name })
    await settleReplacements(world)
    await undoOperations.purge!.run(world, { all: 'yes' })
    await peerOperations.gc!.run(world, {})
  }
}

/** A peer without which the cluster still commits writes: a client, or one of three servers that does not lead. */
async function findSparePeer({ cluster }: World): Promise<Peer | undefined> {
  for (const peer of cluster.peers.toReversed()) {
    if (peer.isClient) return peer
    if (cluster.servers.length < 3) continue
    const workers = await collect(peer.daemon.client.workers())
    if (workers.some(({ name, state }) => name === 'expiry' && state === 'standby')) return peer
  }
  return undefined
}

let crowds = 0

export const overlapOperations: Operations = {
  /** An upload that pauses before its last bytes, once the peer has stored its first blocks. */
  'add-slowly': {
    usesClaims: true,
    args: { item: ITEM, at: PEER, meanwhile: ['gc', 'gc', 'block-rm', 'rm-all'] },
    options: { ...COPIES, shard: FLAG },
    async run(world, args) {
      const { cluster } = world
      const entry = await world.entry(args.item)
      const { sources, encoding, blocks, cid } = entry.item
      const { options, claim } = pinOptions(world, args)
      const interrupt = INTERRUPTIONS[args.meanwhile ?? 'gc']!
      if (blocks.length < 3 || lacksPeers(world, entry, claim) || world.harmed.size > 0) return false
      // Otherwise the upload has nothing to lose.
      if (entry.owed === ALL && args.meanwhile !== 'rm-all') return false
      const peer = cluster.peer(args.at)
      const [paused, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      async function* slowly(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
        yield bytes.subarray(0, -LAST_BYTES)
        paused.resolve()
        await resumed.promise
        yield bytes.subarray(-LAST_BYTES)
      }
      const slow = sources.map(
        (source, at): AddSource => (at > 0 ? source : { ...source, content: slowly(source.content as Uint8Array) })
      )
      const shard = args.shard && { shard: true, shardSizeBytes: 2 ** 20 }
      entry.expose()
      const adding = collect(
        cluster.client(args.at).add(slow, { ...encoding, ...options, ...shard, allowFewerCopies: true })
      )
      await Promise.race([paused.promise, adding.catch(() => undefined)])
      try {
        const hasBegun = async () => (await Promise.all(blocks.map((block) => peer.has(block.cid)))).some(Boolean)
        await until('the peer has a block of the upload', hasBegun, 1000, 20).catch(() => undefined)
        await interrupt(world, args)
      } finally {
        resumed.resolve()
      }
      const mayRefuse = entry.mayBePinned || (args.shard !== undefined && entry.isOwned) || world.hadFault
      const added = await world.request(mayRefuse, () => watchUpload(world, entry, () => adding))
      if (added === undefined) {
        world.mayHaveLeftovers ||= args.shard !== undefined
        return true
      }
      demand(added.at(-1)?.cid === cid, 'wrong-cid', `${entry.item.name} was added as ${added.at(-1)?.cid}`)
      entry.claimByUpload('operator', args.shard ? claim : await claimOfUpload(world, entry, claim))
      entry.store(ALL)
      return true
    }
  },

  /** Small uploads that reach one peer at the same time, and so share their calls. One of them is sent twice. */
  'add-together': {
    usesClaims: true,
    args: { at: PEER },
    options: { ...COPIES, ...UNDER_GC },
    async run(world, args) {
      const entries = await Array.fromAsync(Object.keys(SMALL), (name) => world.entry(name))
      const { options, claim } = pinOptions(world, args)
      // The step has one answer for all uploads, so none of them may have a reason to be refused.
      if (entries.some((entry) => entry.mayBePinned || entry.isOwned || lacksPeers(world, entry, claim))) return false
      const client = world.cluster.client(args.at)
      const sent = [...entries, entries.at(-1)!]
      await world.request(false, () => allEnded(sent.map((entry) => upload(client, entry, options))))
      for (const entry of entries) {
        entry.claim('operator', claim)
        entry.store(ALL)
      }
      return true
    }
  },

  /** Removes what `add-together` has added, so that it applies again. */
  'rm-small': {
    usesClaims: true,
    async run(world) {
      const added = world.entries.filter(({ item, claims }) => item.name in SMALL && claims.size > 0)
      for (const { item } of added) await pinOperations.rm!.run(world, { item: item.name })
      return added.length > 0
    }
  },

  /** Moves the only copy of a pin to a peer that hangs meanwhile, while the other peers collect garbage. */
  'move-stalled': {
    usesClaims: true,
    args: { item: ITEM },
    async run(world, args) {
      const { cluster } = world
      const isFree = ({ mayBePinned, isOwned }: Entry): boolean => !mayBePinned && !isOwned
      const named = await world.entry(args.item)
      const entry = isFree(named) ? named : await world.entry('s1')
      const isHealthy = cluster.isWhole && cluster.takers.length === cluster.peers.length && world.harmed.size === 0
      const target = isHealthy ? await findSparePeer(world) : undefined
      if (target === undefined || !isFree(entry)) return false
      const others = cluster.peers.filter((peer) => peer !== target)
      const numberOf = (peer: Peer): string => String(cluster.peers.indexOf(peer) + 1)
      const at = numberOf(others[0]!)
      await pinOperations.add!.run(world, { item: entry.item.name, at, copies: '1', on: at })
      const { options, claim } = pinOptions(world, { copies: '1', on: numberOf(target) })
      const pid = target.daemon.pid!
      process.kill(pid, 'SIGSTOP')
      try {
        // A pin keeps its holders if it has enough, so it moves by getting one more and then one less.
        for (const max of [2, 1]) {
          const copies = { replicationFactorMax: max }
          await world.request(false, () => cluster.client(at).pin(entry.item.cid, { ...options, ...copies }))
        }
        // The second round comes after the old holder has acted on the move.
        for (const { daemon } of [...others, ...others]) await daemon.client.repoGc({ local: true })
      } finally {
        process.kill(pid, 'SIGCONT')
      }
      entry.claim('operator', claim)
      return true
    }
  },

  /** Many small pins expire together, and are pinned again permanently while the leader removes them. All of them must be there afterwards, also in a mirror. */
  'renew-many': {
    isSlow: true,
    args: { at: PEER },
    async run(world, args) {
      const { cluster } = world
      const { mirror } = cluster
      if (!cluster.isWhole) return false
      const client = cluster.client(args.at)
      const cids = Array.from({ length: CROWD }, (_, at) => inlineCid(2 ** 31 + CROWD * crowds + at))
      crowds++
      const missingIn = (pins: readonly { cid: string }[]) => cids.filter((cid) => !pins.some((it) => it.cid === cid))
      const expireAtMs = 1000 * Math.ceil((Date.now() + 500) / 1000)
      const pinAll = (options: object) =>
        world.request(false, () => collect(client.pinMany(cids.map((cid) => ({ cid, name: GOLD, ...options })))))
      await pinAll({ expireAtMs })
      await until('the time has come', () => Date.now() >= expireAtMs, 5000, 10)
      const hasBegun = async () => missingIn(await collect(cluster.client().allocations())).length > 0
      await until('the first pin has expired', hasBegun, 3000, 1).catch(() => undefined)
      await Promise.all(cids.map((cid) => world.request(false, () => client.pin(cid, { name: GOLD }))))
      await world.eventually(async () => {
        const workers = (
          await Promise.all(cluster.servers.map(({ daemon }) => collect(daemon.client.workers())))
        ).flat()
        demand(
          !workers.some(({ name, state }) => name === 'expiry' && state === 'working'),
          'stuck',
          'pins still expire'
        )
      })
      const { length } = missingIn(await world.eventually(() => cluster.pins()))
      demandNow(
        length === 0,
        'unpinned',
        `${length} pins have expired, although they were pinned again without an expiry`
      )
      if (mirror?.peer.isRunning) {
        await untilFollowed(world, mirror)
        await world.eventually(async () => {
          const missed = missingIn(await mirroredPins(mirror)).length
          demand(missed === 0, 'mirror-missed', `the mirror follows, but lacks ${missed} renewed pins`)
        })
      }
      await Promise.all(cids.map((cid) => world.request(false, () => client.unpin(cid))))
      return true
    }
  }
}
