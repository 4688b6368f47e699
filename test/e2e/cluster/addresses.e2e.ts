/** Where a node listens, and which addresses the others get (docs/install/networks.md). */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'

const skip = skipWithoutHosts

async function openBed(context: TestContext): Promise<Bed> {
  const bed = await Bed.create()
  context.after(() => bed.close())
  return bed
}

/** Adds a file on one host, and waits until the other one has its own copy. */
async function copies(from: Host, to: Host): Promise<void> {
  // A smaller file would not test the address of the IPFS node, because it travels between the peers themselves.
  const cid = (await from.run('head -c 200000 /dev/urandom > file && quorate-ctl add --quieter file')).trim()
  await until(`the copy on ${to.name}`, async () => /PINNED/.test(await to.run(`quorate-ctl status --local ${cid}`)))
}

async function invite(first: Host, second: Host, options = ''): Promise<void> {
  const token = /quorate-join_\S+/.exec(await first.run('quorate-ctl peers invite'))?.[0]
  await second.start(`quorate-service join ${token} ${options}`).ready()
}

const listedAt = (host: Host, name: string, address: string): Promise<unknown> =>
  until(`${host.name} lists ${name} at ${address}`, async () => {
    const rows = (await host.run('quorate-ctl members')).split('\n').map((row) => row.split(/ +/).slice(0, 3).join(' '))
    return rows.includes(`${name} ${address} alive`)
  })

it('rented servers with Docker offer their public address, and follow its change', { skip }, async (context) => {
  const bed = await openBed(context)
  const one = await bed.host('one', { internet: '11.0.0.1/24' })
  const two = await bed.host('two', { internet: '11.0.0.2/24' })
  for (const host of [one, two]) {
    host.env.CLUSTER_MDNSINTERVAL = '0s'
    // A bridge counts as running only if it has a port that is up.
    await host.run(
      'ip link add docker0 up type bridge && ip address add 172.17.0.1/16 dev docker0 && ' +
        'ip link add inner up master docker0 type veth peer name outer && ip link set outer up'
    )
  }
  await one.run('quorate-service init')
  await one.start('quorate-service daemon').ready()
  await invite(one, two)
  await listedAt(one, 'two', '11.0.0.2:9096')
  await listedAt(two, 'one', '11.0.0.1:9096')
  await copies(one, two)
  assert.deepEqual(await two.dns(['one.node.quorate']), [['11.0.0.1']])
  assert.match(one.daemon.log, /swarm=\["\/ip4\/11\.0\.0\.1\/tcp\/9096\/[^"]+","\/ip4\/172\.17\.0\.1\//)
  assert.doesNotMatch(await two.run('quorate-ctl peers ls && cat .quorate/peerstore'), /127\.0\.0\.1/)

  await two.run('ip address flush dev eth0 && ip address add 11.0.0.22/24 dev eth0')
  await listedAt(one, 'two', '11.0.0.22:9096')
  await until('the new address of the IPFS node', async () =>
    (await one.run('quorate-ctl peers ls')).includes('/ip4/11.0.0.22/tcp/4001')
  )
})

it('an invited machine is private like its cluster, and takes its numbers of copies', { skip }, async (context) => {
  const bed = await openBed(context)
  const one = await bed.host('one', { lan: '192.168.1.10/24' })
  const two = await bed.host('two', { lan: '192.168.1.11/24' })
  delete two.env.CLUSTER_EMBEDDED_NETWORK
  await one.run('quorate-service init', {
    env: { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '3' }
  })
  await one.start('quorate-service daemon').ready()
  await invite(one, two)
  const { cluster, ipfs_connector } = JSON.parse(await two.run('cat .quorate/service.json'))
  assert.deepEqual(
    [ipfs_connector.embedded.network, cluster.replication_factor_min, cluster.replication_factor_max],
    ['private', 2, 3]
  )
})

it('-bind keeps all ports to one address, unless the IPFS node has one of its own', { skip }, async (context) => {
  const host = await (await openBed(context)).host('one', { lan: '192.168.1.10/24' })
  host.env.CLUSTER_SECRET = 'ab'.repeat(32)
  const outerPorts = async (options: string, env = {}): Promise<string[]> => {
    await host.start(`quorate-service agent -server -bootstrap -data-dir=data ${options}`, { env }).ready()
    await until('the IPFS node', async () => (await host.run('ss -Hltn')).includes(':4001'))
    const sockets = (await host.run("ss -Hltn | awk '{ print $4 }'")).trim().split('\n')
    await host.daemon.stop()
    return sockets.filter((socket) => !socket.startsWith('127.0.0.1:')).sort()
  }
  assert.deepEqual(await outerPorts('-bind=127.0.0.1'), [])
  assert.deepEqual(await outerPorts('-bind=eth0'), ['192.168.1.10:4001', '192.168.1.10:9096', '192.168.1.10:9196'])
  const everywhere = '/ip4/0.0.0.0/tcp/4001'
  const env = { CLUSTER_EMBEDDED_LISTENMULTIADDRESS: everywhere }
  assert.deepEqual(await outerPorts('-bind=127.0.0.1', env), ['0.0.0.0:4001'])
  const input = JSON.stringify({ ipfs_connector: { embedded: { listen_multiaddress: everywhere } } })
  await host.run('cat > ipfs.json', { input })
  assert.deepEqual(await outerPorts('-bind=127.0.0.1 -config-file=ipfs.json'), ['0.0.0.0:4001'])
})

it('a node says that mDNS has no route, and a command accepts a closed pipe', { skip }, async (context) => {
  const host = await (await openBed(context)).host('alone', { lan: '192.168.1.10/24' })
  await host.run('ip route del default && quorate-service init --private')
  assert.equal((await host.attempt('quorate-service config get cluster | true')).stderr, '')
  await host.start('quorate-service daemon').ready()
  assert.match(host.daemon.log, /WARN.*no route for multicast/)
})

it('two peers on a laptop find each other in the next network', { skip }, async (context) => {
  const laptop = await (await openBed(context)).host('laptop', { home: '192.168.1.10/24' })
  laptop.env.CLUSTER_MDNSINTERVAL = '0s'
  laptop.env.CLUSTER_SECRET = 'ab'.repeat(32)
  await laptop.run('quorate-service -c a init && quorate-service -c b init --randomports')
  const first = laptop.start('quorate-service -c a daemon')
  await first.ready()
  const address = /swarm=\["([^"]+)"/.exec(first.log)?.[1]
  const second = laptop.start(`quorate-service -c b daemon --bootstrap ${address}`)
  await second.ready()
  await until('both peerstore files', () => laptop.run('grep -q 192.168 a/peerstore && grep -q 192.168 b/peerstore'))
  await Promise.all([first.stop('SIGKILL'), second.stop('SIGKILL')])

  await laptop.run('ip address flush dev eth0 && ip address add 10.7.0.3/24 dev eth0')
  await Promise.all(['a', 'b'].map((folder) => laptop.start(`quorate-service -c ${folder} daemon`).ready()))
})
