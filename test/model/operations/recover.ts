/** The recovery from a lost majority, as `docs/operate/lost-majority.md` describes it. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { AddOptions } from '@quorate/client'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { type Peer, removeFolder } from '../peer.ts'
import type { Args } from '../script.ts'
import { canChange, isOnRunningPeers, isOwed } from '../trees.ts'
import { demand, demandNow, type World } from '../world.ts'
import { faultOperations } from './faults.ts'
import { isQuiet, service } from './offline.ts'
import { type Operations, PEER } from './operation.ts'

/** The time that the members get to act on the recovered state, before each collection. */
const SETTLE_MS = 2000

/** An acknowledged write that the recovered server has missed. The model has no claim for it. */
interface Missed {
  readonly what: string
  /** Its pin first, and then any further new block. */
  readonly cids: readonly string[]
  readonly holders: readonly Peer[]
}

/** Chooses the server as the manual advises. */
async function withLongestLog(servers: readonly Peer[]): Promise<Peer> {
  const ends = []
  for (const peer of servers) {
    const [, term, entry] = /term (\d+), entry (\d+)/.exec(await service(peer, 'recover', '--dry-run'))!
    ends.push({ peer, term: Number(term), entry: Number(entry) })
  }
  return ends.sort((one, other) => other.term - one.term || other.entry - one.entry)[0]!.peer
}

/** Each member has the role that it had. */
async function checkRoles({ cluster }: World): Promise<void> {
  const shown = await collect(cluster.client().members())
  const roleOf = (peer: Peer): string => (peer === cluster.storing ? 'storing' : peer.isClient ? 'client' : 'server')
  const expected = cluster.members.map(roleOf)
  const found = cluster.members
    .map(({ daemon }) => shown.find(({ id }) => id === daemon.id))
    .map((member) => (member?.storing ? 'storing' : member?.role))
  demand(isDeepStrictEqual(found, expected), 'wrong-role', `the members have the roles ${found}, and not ${expected}`)
}

/** Kills all members, makes a new cluster from one server, and lets the others join it. */
async function recover(world: World, from: Peer | undefined, { lose }: Args): Promise<void> {
  const { cluster } = world
  world.hadFault = true
  await Promise.all(cluster.members.map(({ daemon }) => daemon.stop('SIGKILL')))
  const chosen = from ?? (await withLongestLog(cluster.servers))
  for (const { daemon } of cluster.servers.filter((peer) => lose && peer !== chosen))
    for (const folder of ['raft', 'state']) await removeFolder(join(daemon.folder, folder))
  await service(chosen, 'recover', '--yes', '--peers', cluster.servers.map(({ daemon }) => daemon.id).join(','))
  await chosen.start()
  for (const peer of cluster.members) if (peer !== chosen) await cluster.rejoin(peer, chosen)
  await world.eventually(() => cluster.pins())
  await world.eventually(() => checkRoles(world))
  cluster.generation++
  // A peer that joins another cluster never unpins what that cluster does not know of, because it may be the last copy.
  cluster.mayKeepGarbage ||= cluster.members.length > 1
  cluster.isUsedUp = true
}

/** Returns the running members that have a pin, once none of them is fetching it. */
function holdersOf(world: World, cid: string): Promise<Peer[]> {
  return world.eventually(async () => {
    const { peerMap } = await world.cluster.client().status(cid)
    const running = world.cluster.members.filter(({ isRunning }) => isRunning)
    const statuses = running.map(({ daemon }) => peerMap[daemon.id]?.status ?? 'remote')
    demand(
      statuses.every((it) => it === 'pinned' || it === 'remote'),
      'stuck',
      `${cid} is ${statuses}`
    )
    return running.filter((_, at) => statuses[at] === 'pinned')
  })
}

/** Uploads a file for each running peer alone, and one for all members. */
async function missUploads(world: World): Promise<Missed[]> {
  const { cluster } = world
  const alone = ({ daemon }: Peer) => ({
    replicationFactorMin: 1,
    replicationFactorMax: 1,
    userAllocations: [daemon.id]
  })
  const uploads: Partial<AddOptions>[] = [...cluster.takers.map(alone), {}]
  return await Array.fromAsync(uploads, async (options) => {
    const source = { path: 'missed', content: randomBytes(100) }
    const added = await world.request(false, () => collect(cluster.client().add([source], options)))
    const cid = added!.at(-1)!.cid!
    return { what: 'an upload', cids: [cid], holders: await holdersOf(world, cid) }
  })
}

async function missChangeOfTree(world: World): Promise<Missed> {
  const { files } = world.cluster.client()
  const data = Buffer.from(`change ${++world.treeChanges}`)
  await world.request(false, () => files.write('/missed', data, { create: true, truncate: true }))
  const [{ root }, { cid }] = [await files.status(), await files.stat('/missed')]
  return { what: 'a newer version of a tree', cids: [root, cid], holders: await holdersOf(world, root) }
}

/** Each holder keeps what the recovered state does not explain, until the operator releases it. */
async function checkKept({ cluster }: World, missed: readonly Missed[]): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await delay(SETTLE_MS)
    await cluster.client().repoGc()
    for (const { what, cids, holders } of missed)
      for (const peer of holders)
        for (const cid of cids)
          demandNow(await peer.has(cid), 'lost-unexplained', `${peer.daemon.name} has deleted ${cid} of ${what}`)
  }
  const { daemon } = cluster.servers[0]!
  const { stdout } = await daemon.ctl('pin', 'unexplained')
  for (const { cids } of missed.filter(({ what }) => what === 'an upload'))
    demandNow(stdout.includes(cids[0]!), 'false-report', `pin unexplained does not list ${cids[0]}: ${stdout}`)
  await daemon.ctl('pin', 'unexplained', '--release', '--all')
}

export const recoverOperations: Operations = {
  /** Without `peer`, it takes the server with the longest log. With `lose`, the other servers have lost their consensus data. */
  recover: {
    isSlow: true,
    options: { lose: ['raft'], peer: PEER },
    async run(world, args) {
      const { cluster } = world
      if (!isQuiet(world)) return false
      await world.eventually(() => cluster.pins())
      await recover(world, args.peer === undefined ? undefined : cluster.peer(args.peer, cluster.servers), args)
      return true
    }
  },

  /**
   * Recovers a server that has missed acknowledged writes. That takes three servers, so further ones join first. With
   * `client`, so does a client if the cluster has none. Its role is in its settings, or only in its first command line.
   */
  'recover-behind': {
    isSlow: true,
    args: { peer: PEER, client: ['configured', 'configured', 'configured', 'flag'] },
    options: { lose: ['raft'] },
    async run(world, args) {
      const { cluster } = world
      if (!isQuiet(world) || cluster.setup.clock || world.harmed.size > 0) return false
      while (cluster.servers.length < 3) await cluster.join()
      if (args.client && cluster.servers.length === cluster.peers.length)
        await cluster.join(undefined, args.client === 'flag' ? 'flag' : true)
      for (const server of cluster.servers) await cluster.untilKnown(server)
      const chosen = cluster.peer(args.peer, cluster.servers)
      const tree = world.tree(undefined)
      // The other holders drop the version to which the tree goes back.
      const holders = await Array.fromAsync(isOwed(tree) ? tree.roots : [], ({ item }) => holdersOf(world, item.cid))
      await faultOperations.stop!.run(world, { peer: String(cluster.peers.indexOf(chosen) + 1) })
      const missed = await missUploads(world)
      if (holders.every((it) => it.includes(chosen)) && canChange(world, tree) && (await isOnRunningPeers(world, tree)))
        missed.push(await missChangeOfTree(world))
      await recover(world, chosen, args)
      await checkKept(world, missed)
      return true
    }
  }
}
