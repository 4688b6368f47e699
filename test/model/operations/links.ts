/** A link that loses large packets for as long as the step takes. It applies only in a simulation. */

import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { inlineCid } from '../../e2e/support/content.ts'
import { until } from '../../e2e/support/daemon.ts'
import { leaderOf } from '../../e2e/support/leader.ts'
import { isSimulating } from '../../platform/scheduler.ts'
import { loseLargePackets, machineOf } from '../../platform/simulate.ts'
import type { Cluster } from '../cluster.ts'
import { canChange, followTree } from '../trees.ts'
import { Violation } from '../world.ts'
import { type Operations, PEER } from './operation.ts'

/** The time that a caller gives one request, before it sends the request again. */
const REQUEST_MS = 20_000
/** After this time, the requests that were stalled on the link have arrived. */
const STALLED_MS = 5000
/** The time between two pins, in which a leader that has given way could return. */
const PAUSE_MS = 3000
/** The entry of such a pin does not fit into a packet. */
const LARGE = { metadata: { large: 'x'.repeat(2000) } }

/** Gives the first server a priority, and waits until it leads. */
async function prefer(cluster: Cluster, priority: string): Promise<void> {
  const first = cluster.servers[0]!
  await first.daemon.stop()
  await first.configure('consensus.raft.priority', Number(priority))
  await first.start()
  const daemons = cluster.servers.map(({ daemon }) => daemon)
  await until('the preferred server leads', async () => (await leaderOf(daemons)) === first.daemon)
}

export const linkOperations: Operations = {
  /** The link of one of three servers is bad. Pins, an upload and a write to a tree must succeed at one of the other two. */
  'bad-link': {
    usesClaims: true,
    isSlow: true,
    args: {
      peer: ['leader', 'leader', 'leader', ...PEER],
      direction: ['both', 'out', 'in'],
      at: PEER,
      priority: ['0', '4']
    },
    async run(world, args) {
      const { cluster } = world
      const isSound = cluster.isWhole && cluster.takers.length === cluster.peers.length
      if (!isSimulating || cluster.servers.length !== 3 || !isSound || cluster.hasSkewedServer) return false
      world.hadFault = true
      if (Number(args.priority ?? 0) > 0) await prefer(cluster, args.priority!)
      const leader = await leaderOf(cluster.servers.map(({ daemon }) => daemon))
      const victim = args.peer === 'leader' ? leader : cluster.peer(args.peer, cluster.servers).daemon
      const healthy = cluster.servers.filter(({ daemon }) => daemon !== victim)
      const { client } = cluster.peer(args.at, healthy).daemon
      const number = ++world.treeChanges
      const cids = [0, 1, 2, 3].map((at) => inlineCid(2 ** 30 + 4 * number + at))
      const data = randomBytes(5000)
      // With fewer copies, the bad link may lead to the only holder.
      const tree = world.tree(undefined)
      const changesTree = (tree.copies ?? Infinity) === Infinity && canChange(world, tree) && world.harmed.size === 0
      const succeeds = <T>(what: string, send: (signal: AbortSignal) => Promise<T>): Promise<T> =>
        world
          .eventually(() => send(AbortSignal.timeout(REQUEST_MS)))
          .catch((error: unknown) => {
            throw new Violation('no-majority', `${what} fails, although two of three servers are healthy: ${error}`)
          })

      const machines = cluster.members.map(({ daemon }) => machineOf(daemon))
      const repair = loseLargePackets(machineOf(victim), machines, args.direction as 'in' | 'out' | undefined)
      // This pin may fail. At a leader, it makes the log that only the bad link leads to the longest one.
      const own = victim.client.pin(cids[0]!, LARGE, { signal: AbortSignal.timeout(REQUEST_MS) }).catch(() => undefined)
      for (const cid of cids.slice(1)) {
        await delay(PAUSE_MS)
        await succeeds('a pin', (signal) => client.pin(cid, LARGE, { signal }))
      }
      const added = await succeeds('an upload', (signal) =>
        collect(client.add([{ path: 'file', content: data }], {}, { signal }))
      )
      if (changesTree) {
        const path = `/link/${number}`
        const text = Buffer.from(`change ${number} `.repeat(200))
        const options = { create: true, parents: true, truncate: true }
        await succeeds('a write', (signal) => client.files.write(path, text, { ...options, signal }))
        tree.put(path, new Map([['', text]]))
        tree.copies = Infinity
      }
      repair()
      await own
      await delay(STALLED_MS)
      await world.eventually(() => cluster.pins())
      for (const cid of [...cids, added.at(-1)!.cid!]) await world.request(cid === cids[0], () => client.unpin(cid))
      if (changesTree) await followTree(world, tree, true)
      return true
    }
  }
}
