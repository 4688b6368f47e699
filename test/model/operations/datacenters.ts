/** What happens to the mirror, and the loss of all servers while a mirror or a client survives. */

import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { until } from '../../e2e/support/daemon.ts'
import { pinnedAt, readPinset } from '../copies.ts'
import type { Block } from '../items.ts'
import { type Mirror, RULES, type Rule } from '../mirror.ts'
import { checkCopies } from '../mirroring.ts'
import { ALL } from '../model.ts'
import type { Peer } from '../peer.ts'
import type { Args } from '../script.ts'
import { demandNow, type World } from '../world.ts'
import { FLAG, ITEM, type Operation, type Operations } from './operation.ts'

/** How long a client gets to meet the rebuilt servers by itself. */
const CLIENT_MS = 15_000

function ofMirror(
  more: Partial<Operation>,
  run: (mirror: Mirror, world: World, args: Args) => Promise<boolean>
): Operation {
  return {
    ...more,
    run: async (world, args) => world.cluster.mirror !== undefined && run(world.cluster.mirror, world, args)
  }
}

/** The blocks of the lasting pins that a peer holds without harm. */
async function heldBy(world: World, peer: Peer): Promise<Block[]> {
  if (peer.missingDisk !== undefined || world.harmed.has(peer)) return []
  const lasting = world.entries.filter(({ claims, expiresAtMs }) => claims.size > 0 && expiresAtMs === Infinity)
  const pinset = await world.eventually(() => readPinset(world))
  return pinset
    .filter((pin) => pinnedAt(pin).includes(peer) && lasting.some(({ item }) => item.cid === pin.cid))
    .flatMap(({ blocks }) => blocks)
}

/** A client of a rebuilt cluster keeps its content, also after it has joined the new cluster. It is then retired, because it keeps that content permanently. */
async function checkSurvivor(world: World, client: Peer, held: readonly Block[]): Promise<void> {
  const { cluster } = world
  const { daemon } = client
  const hasFollowed = async (): Promise<boolean> =>
    (await collect(daemon.client.allocations({ consistency: 'local', signal: AbortSignal.timeout(1000) }))).length === 0
  // Only with a fixed list does the client find the new servers by itself.
  if (cluster.setup.fixed)
    await until('the client has met the new servers', () => !client.isRunning || hasFollowed(), CLIENT_MS).catch(
      () => undefined
    )
  if (!(await hasFollowed().catch(() => false))) {
    await daemon.stop('SIGKILL')
    await client.start('--bootstrap', cluster.peer().daemon.address)
  }
  // The second round gives the client time to act on the empty pinset.
  for (let round = 0; round < 2; round++) {
    await world.eventually(() => collect(daemon.client.recoverAll({ local: true })))
    await daemon.client.repoGc({ local: true })
    for (const { cid } of held)
      demandNow(
        (await client.read(cid)) !== undefined,
        'client-lost',
        `${daemon.name} has dropped ${cid} after the rebuild`
      )
  }
  await daemon.stop('SIGKILL')
  await world.eventually(async () => {
    const members = await collect(cluster.client().peers())
    if (members.some(({ id }) => id === daemon.id)) await cluster.client().peerRemove(daemon.id, { allowLoss: true })
  })
}

export const datacenterOperations: Operations = {
  /** All servers are destroyed with their disks, and set up again. With a fixed list of peers, they have their old identities. */
  rebuild: {
    isSlow: true,
    async run(world) {
      const { cluster } = world
      const clients = cluster.peers.filter(({ isClient, isRunning }) => isClient && isRunning)
      if ((clients.length === 0 && !cluster.mirror?.copies.size) || world.hadRebuild) return false
      const held = await Promise.all(clients.map((client) => heldBy(world, client)))
      await cluster.rebuildServers()
      world.clear()
      world.hadRebuild = true
      for (const [at, client] of clients.entries()) await checkSurvivor(world, client, held[at]!)
      await cluster.start()
      return true
    }
  },

  /** The source goes on meanwhile, so the mirror has to compare both pinsets afterwards. */
  'mirror-stop': ofMirror({ options: { kill: FLAG } }, async ({ peer, copies }, _world, { kill }) => {
    if (!peer.isRunning || copies.size === 0) return false
    await peer.daemon.stop(kill ? 'SIGKILL' : 'SIGTERM')
    return true
  }),

  'mirror-start': ofMirror({ isSlow: true }, async (mirror) => {
    if (mirror.peer.isRunning) return false
    await mirror.restart()
    return true
  }),

  /** Removes one of the two rules, or brings the removed one back. */
  'mirror-rule': ofMirror(
    { isSlow: true, args: { rule: ['all', ...Object.keys(RULES)] } },
    async (mirror, _world, args) => {
      if (mirror.copies.size === 0) return false
      mirror.removedRule = mirror.removedRule === undefined ? ((args.rule ?? 'all') as Rule) : undefined
      await mirror.restart()
      return true
    }
  ),

  /** The second datacenter pins a copy itself, so that it stays whatever the source does. */
  'mirror-pin': ofMirror({ usesClaims: true, args: { item: ITEM } }, async (mirror, world, args) => {
    const entry = await world.entry(args.item)
    if (!mirror.peer.isRunning || mirror.copies.get(entry)?.extent !== ALL || mirror.own.has(entry)) return false
    await world.request(false, () => mirror.peer.daemon.client.pin(entry.item.cid))
    mirror.own.add(entry)
    return true
  }),

  /** A copy that is removed in the second datacenter comes back. */
  'mirror-rm': ofMirror({ usesClaims: true, args: { item: ITEM } }, async (mirror, world, args) => {
    const entry = await world.entry(args.item)
    if (!mirror.peer.isRunning || !(mirror.copies.has(entry) || mirror.own.has(entry))) return false
    await world.request(true, () => mirror.peer.daemon.client.unpin(entry.item.cid))
    mirror.copies.delete(entry)
    mirror.own.delete(entry)
    return true
  }),

  'mirror-gc': ofMirror({}, async (mirror, world) => {
    if (!mirror.peer.isRunning || mirror.copies.size === 0) return false
    await mirror.peer.daemon.client.repoGc()
    await checkCopies(world, mirror)
    return true
  })
}
