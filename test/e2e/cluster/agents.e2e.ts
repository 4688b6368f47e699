/**
 * Groups of servers that find each other: the order of their starts, mistakes, and how nodes leave. `guides/` has the steps of the guides themselves.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import * as real from 'node:test'
import { fileURLToPath } from 'node:url'
import { after, describe, it } from '../../platform/suite.ts'
import { cleanUp, type Daemon, freePort, initPeers, run, until, withBuiltPrograms } from '../support/daemon.ts'

/** As an operator names a node. */
const placeOf = (daemon: Daemon): string => `127.0.0.1:${daemon.swarmPort}`

/** Waits for a line in the log of a daemon. */
async function logged(daemon: Daemon, text: string | RegExp): Promise<void> {
  await until(`${daemon.name} logs ${text}`, () => daemon.log.search(text) >= 0).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${daemon.log}`)
  })
}

async function hasStatus(daemon: Daemon, name: string, status: string): Promise<void> {
  await until(`${daemon.name} lists ${name} as ${status}`, async () => {
    for await (const member of daemon.client.members()) if (member.name === name) return member.status === status
    return false
  })
}

/** Waits until `info` has this value. Asks rarely, because each question is a process. */
async function hasInfo(daemon: Daemon, key: string, value: string | undefined): Promise<void> {
  await until(`${key} of ${daemon.name} is ${value}`, async () => (await info(daemon, key)) === value, 60_000, 500)
}

/** A value of `info`, such as `raft.num_peers`. */
async function info(daemon: Daemon, key: string): Promise<string | undefined> {
  const { stdout } = await daemon.ctl('info')
  const [section, name] = key.split('.')
  const lines = stdout.split(/^(?=\w)/m).find((part) => part.startsWith(`${section}:`))
  return new RegExp(`^\t${name} = (.*)$`, 'm').exec(lines ?? '')?.[1]
}

describe('a cluster that one server starts', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('grows by a join from either side', async () => {
    daemons = await initPeers(4)
    const [a, b, c] = daemons as [Daemon, Daemon, Daemon, Daemon]
    a.start(['--server', '--bootstrap-single'])
    for (const daemon of [b, c]) daemon.start(['--server'])
    for (const daemon of [b, c]) await logged(daemon, 'no known peers, aborting election')
    await a.ready()
    const joined = { code: 0, stdout: 'Successfully joined cluster by contacting 1 nodes.\n', stderr: '' }
    assert.deepEqual(await b.ctl('join', placeOf(a)), joined)
    assert.deepEqual(await a.ctl('join', placeOf(c)), joined)
    for (const daemon of [b, c]) await daemon.ready()
    for (const daemon of [a, b, c]) {
      await hasInfo(daemon, 'raft.num_peers', '2')
      for (const name of ['peer1', 'peer2', 'peer3']) await hasStatus(daemon, name, 'alive')
    }
  })

  it('takes in a client, which tells the result of its join also when one of the addresses is silent', async () => {
    const [a, , , client] = daemons as [Daemon, Daemon, Daemon, Daemon]
    const silent = createServer((socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1')
    await once(silent, 'listening')
    const { port } = silent.address() as AddressInfo
    client.start(['--client'])
    await logged(client, 'this client knows no server of a cluster yet')
    const { code, stdout } = await client.ctl('join', placeOf(a), `127.0.0.1:${port}`)
    silent.close()
    assert.equal(stdout, 'Successfully joined cluster by contacting 1 nodes.\n')
    assert.equal(code, 0)
    await client.ready()
    assert.equal((await client.ctl('leave')).code, 0)
  })

  it('reads its configuration again, and tells clients that follow its log', async () => {
    const [a] = daemons as [Daemon, Daemon, Daemon, Daemon]
    const file = join(a.folder, 'service.json')
    const config = JSON.parse(await readFile(file, 'utf8')) as { cluster: Record<string, unknown> }
    await writeFile(file, JSON.stringify({ ...config, cluster: { ...config.cluster, retry_join: ['localhost'] } }))
    const following = (async () => {
      for await (const { line } of a.client.log()) if (line.includes('read the configuration again')) return line
      return undefined
    })()
    // The answer to the client may begin after the first reload.
    let heard = false
    void following.finally(() => {
      heard = true
    })
    const first = await a.ctl('reload')
    assert.equal(first.stdout, 'Configuration reload triggered\ncluster.retry_join has its new value now\n')
    await until('the client hears of it', async () => heard || ((await a.client.reload()) && heard))
    assert.match((await following) ?? '', /read the configuration again/)
    await writeFile(file, '{')
    const wrong = await a.ctl('reload')
    assert.equal(wrong.code, 1)
    assert.match(wrong.stderr, /^Error reloading: .*service\.json: it is not JSON/)
    await writeFile(file, JSON.stringify(config))
  })

  it('lists a server that was killed as failed, and forgets its vote by force-leave', async () => {
    const [a, , c] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await c.stop('SIGKILL')
    await hasStatus(a, 'peer3', 'failed')
    assert.deepEqual(await a.ctl('force-leave', 'nobody'), {
      code: 1,
      stdout: '',
      stderr: "Error force leaving: No node found with name 'nobody'\n"
    })
    assert.equal((await a.ctl('force-leave', 'peer3')).code, 0)
    await hasStatus(a, 'peer3', 'left')
    await hasInfo(a, 'raft.num_peers', '1')
    assert.equal((await a.ctl('force-leave', '--prune', 'peer3')).code, 0)
    assert.doesNotMatch((await a.ctl('members')).stdout, /peer3/)
  })

  it('lets a server leave permanently', async () => {
    const [a, b] = daemons as [Daemon, Daemon, Daemon, Daemon]
    const end = b.exited()
    assert.deepEqual(await b.ctl('leave'), { code: 0, stdout: 'Graceful leave complete\n', stderr: '' })
    assert.equal(await end, 0)
    await hasStatus(a, 'peer2', 'left')
    await hasInfo(a, 'raft.num_peers', '0')
  })
})

describe('a cluster that three servers form together', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  // `starts.scaled.sim.ts` in the package `service` tries many more orders.
  const orders = [
    [0, 1, 2],
    [2, 1, 0]
  ]
  for (const [at, order] of orders.entries()) {
    it(`is the same for all when they start in the order ${order.map((index) => index + 1).join(', ')}, and one of them twice`, async () => {
      if (daemons.length === 0) daemons = await initPeers(3)
      const options = [
        ...['--server', '--bootstrap-expect', '3', '--retry-interval', '500ms'],
        ...['--retry-join', daemons.map(placeOf).join(',')]
      ]
      const [first, second, third] = order.map((index) => daemons[index]!) as [Daemon, Daemon, Daemon]
      first.start(options)
      await logged(first, 'waiting for 2 more servers: have 1 of 3')
      // Its own address is in the list, and must not hide that the others fail.
      await logged(first, 'join failed, retrying in')
      second.start(options)
      await logged(second, 'waiting for 1 more server: have 2 of 3')
      // With a warning, and without one.
      await first.stop(at % 2 === 0 ? 'SIGKILL' : 'SIGINT')
      third.start(options)
      first.start(options)
      const clusters = new Set<string>()
      for (const daemon of daemons) {
        const id = await until(`${daemon.name} has a cluster`, async () => {
          const { clusterId } = await daemon.client.agent()
          return clusterId === '' ? undefined : clusterId
        })
        clusters.add(id)
      }
      assert.equal(clusters.size, 1)
      if (at === orders.length - 1) return
      for (const daemon of daemons) await daemon.stop('SIGKILL')
      for (const daemon of daemons) {
        for (const name of ['raft', 'state', 'gossip', 'tracker', 'membership.json'])
          await rm(join(daemon.folder, name), { recursive: true, force: true })
      }
    })
  }

  it('elects a leader, and is there again after a start with another number', async () => {
    for (const daemon of daemons) await daemon.ready()
    for (const daemon of daemons) assert.equal(await info(daemon, 'raft.num_peers'), '2')
    const id = await info(daemons[0]!, 'cluster.cluster_id')
    for (const daemon of daemons) await daemon.stop('SIGKILL')
    for (const daemon of daemons) daemon.start(['--server', '--bootstrap-expect', '5'])
    for (const daemon of daemons) await daemon.ready()
    for (const daemon of daemons) assert.equal(await info(daemon, 'cluster.cluster_id'), id)
  })
})

describe('servers that were started with mistakes', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('form no cluster while they expect different numbers, and both say so', async () => {
    daemons = await initPeers(4)
    const [a, b] = daemons as [Daemon, Daemon, Daemon, Daemon]
    a.start(['--server', '--bootstrap-expect', '2'])
    await logged(a, 'waiting for 1 more server')
    b.start(['--server', '--bootstrap-expect', '3', '--join', placeOf(a)])
    await logged(a, 'cannot form a cluster: --bootstrap-expect is 2 on peer1 and 3 on peer2')
    await logged(b, 'cannot form a cluster: --bootstrap-expect is 3 on peer2 and 2 on peer1')
    for (const daemon of [a, b]) assert.equal(await info(daemon, 'cluster.cluster_id'), '')
    assert.match((await info(a, 'cluster.waiting_for')) ?? '', /is 2 on peer1 and 3 on peer2/)
  })

  it('are refused with a name or an identity that another one uses', async () => {
    const [a, b, c, d] = daemons as [Daemon, Daemon, Daemon, Daemon]
    c.start(['--server', '--node', 'PEER1', '--join', placeOf(a)])
    assert.equal(await c.exited(), 1)
    assert.match(c.log, new RegExp(`the node name PEER1 is used by ${a.id} at `))
    await copyFile(join(b.folder, 'identity.json'), join(d.folder, 'identity.json'))
    d.start(['--server', '--join', placeOf(a)])
    assert.equal(await d.exited(), 1)
    assert.match(d.log, new RegExp(`the peer ID ${b.id} is in use by peer2 at `))
  })

  it('form one cluster once they expect the same number', async () => {
    const [a, b] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await b.stop('SIGKILL')
    b.start(['--server', '--bootstrap-expect', '2', '--retry-join', placeOf(a), '--retry-interval', '500ms'])
    for (const daemon of [a, b]) await daemon.ready()
    assert.equal(await info(a, 'cluster.cluster_id'), await info(b, 'cluster.cluster_id'))
  })
})

it('a server stops if no server of another datacenter answers that it is told to join', async () => {
  const daemons = await initPeers(1)
  const [server] = daemons as [Daemon]
  try {
    const wan = { CLUSTER_WAN_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0' }
    server.start(['--bootstrap-single', '--join-wan', `127.0.0.1:${await freePort()}`], wan)
    assert.equal(await server.exited(), 1)
    assert.match(server.log, /cannot join any node: 127\.0\.0\.1:/)
  } finally {
    await cleanUp(daemons)
  }
})

it('an agent reloads its configuration on SIGHUP, also while it starts, and goes on', async () => {
  const daemons = await initPeers(1)
  const [agent] = daemons as [Daemon]
  try {
    agent.start(['-server', '-bootstrap'], {}, 'agent')
    await logged(agent, 'starting the peer')
    process.kill(agent.pid!, 'SIGHUP')
    await logged(agent, 'read the configuration again')
    await agent.ready()
    process.kill(agent.pid!, 'SIGHUP')
    await logged(agent, /read the configuration again[\s\S]*read the configuration again/)
    assert.equal((await agent.ctl('id')).code, 0)
  } finally {
    await cleanUp(daemons)
  }
})

// The simulation has no shell.
real.it('the script of config/two-agents starts, joins, stops and kills two agents', async () => {
  const script = fileURLToPath(new URL('../../../config/two-agents/run.sh', import.meta.url))
  // Another run of the same test on this machine uses other addresses.
  const network = `127.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 256}`
  // The script finds Node itself.
  const { code, stdout, stderr } = await run(['sh', script], [], {
    env: { ...withBuiltPrograms, QUORATE_AGENTS_NETWORK: network, PATH: '/usr/bin:/bin' },
    timeoutMs: 600_000
  })
  assert.equal(code, 0, stderr)
  assert.match(stdout, /Successfully joined cluster by contacting 1 nodes\./)
  assert.match(stdout, /agent-two +[\d.:]+ +left +client[\s\S]*agent-two +[\d.:]+ +failed +client/)
})
