/** The two ways in which IPFS Cluster's guide starts a cluster, as `docs/start/cluster.md` gives them. `../layouts/lan.quick.e2e.ts` joins by invitations. */

import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { checkCluster, eventually } from '../support/cluster-check.ts'
import { Bed, type Host, skipWithoutFirewall, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

const PAGE = 'docs/start/cluster.md'
const DAEMON = 'quorate-service daemon'

const hostAt = (bed: Bed, number: number): Promise<Host> =>
  bed.host(`peer${number}`, { lan: `192.168.1.${9 + number}/24` })

const read = async <T>(host: Host, name: string): Promise<T> =>
  JSON.parse(await readFile(host.file('.quorate', name), 'utf8')) as T
const idOf = async (host: Host): Promise<string> => (await read<{ id: string }>(host, 'identity.json')).id
const secretOf = async (host: Host): Promise<string> =>
  (await read<{ cluster: { secret: string } }>(host, 'service.json')).cluster.secret

/** Stops all, starts them without an option, and checks the cluster. */
async function restartAndCheck(hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) assert.equal(await host.daemon.stop('SIGINT'), 0)
  await Promise.all(hosts.map((host) => host.start(DAEMON).ready()))
  await eventually('each peer sees all others', async () => {
    const peers = await hosts[1]!.run('quorate-ctl peers ls')
    assert.equal(peers.split(`| Sees ${hosts.length - 1} other peers`).length - 1, hosts.length, peers)
  })
  await checkCluster(hosts)
}

describe('peers of `daemon`', { skip: skipWithoutHosts }, () => {
  it('join one by one with --bootstrap, as servers and as a client', async (t) => {
    const bed = await Bed.of(t)
    const hosts = await Promise.all([hostAt(bed, 1), hostAt(bed, 2), hostAt(bed, 3), hostAt(bed, 4)])
    const [first, second, third, client] = hosts
    const manual = new Section(PAGE, 'Join one by one')
    await first.run(manual.take('quorate-service init'))
    await first.start(manual.take(DAEMON)).ready()

    // A reader copies the first address that is printed.
    const [address = ''] = /\/ip[46]\/\S+/.exec(await first.run('quorate-ctl id')) ?? []
    assert.equal(address, `/ip4/192.168.1.10/tcp/9096/p2p/${await idOf(first)}`)
    const init = manual.take('quorate-service init --custom-secret')
    const asServer = manual.take(`${DAEMON} --bootstrap`)
    const asClient = new Section(PAGE, 'Clients').take(DAEMON)
    for (const host of [second, third, client]) {
      await host.run(init, { input: `${await secretOf(first)}\n` })
      await host.start((host === client ? asClient : asServer).replace(/\/ip4\/\S+/, address)).ready()
    }
    await checkCluster(hosts)
    const peerstore = await readFile(third.file('.quorate', 'peerstore'), 'utf8')
    for (const other of [address, await idOf(second)]) assert.ok(peerstore.includes(other), peerstore)
    assert.match(
      first.daemon.log,
      /cluster leadership acquired[\s\S]*adding server peer2 \(Addr: 192\.168\.1\.11:9096\)/
    )
    await restartAndCheck(hosts)
  })

  it('start together from a fixed list, in which one has a name for an address', async (t) => {
    const bed = await Bed.of(t)
    const hosts = await Promise.all([hostAt(bed, 1), hostAt(bed, 2), hostAt(bed, 3)])
    await bed.addName('peer2.example.org', hosts[1].address)
    await hosts[0].run('quorate-service init --consensus raft')
    const sharing = new Section(PAGE, 'The secret')
    await hosts[0].run(sharing.take('(umask'))
    const input = await hosts[0].run('cat secret.txt')
    for (const host of hosts.slice(1)) await host.run('cat > secret.txt', { input })
    const init = sharing.take('quorate-service init --secret-file')
    await Promise.all(hosts.slice(1).map((host) => host.run(init)))

    const manual = new Section(PAGE, 'Fixed list of peers')
    const ids = await Promise.all(hosts.map(idOf))
    const withPeers = manual.take('quorate-service init').replaceAll(/12D3KooW\w…/g, () => ids.shift()!)
    await Promise.all(hosts.map((host) => host.run(withPeers)))
    await Promise.all(hosts.map((host) => host.start(DAEMON).ready()))
    assert.match(await hosts[0].run('quorate-ctl info'), /^raft:\n(\t.*\n)*\tnum_peers = 2$/m)
    await checkCluster(hosts)
    await restartAndCheck(hosts)

    await t.test('and follow that name to another address', { skip: await skipWithoutFirewall() }, async () => {
      const moved = hosts[1]
      await moved.daemon.stop('SIGKILL')
      await moved.run('ip address flush dev eth0 && ip address add 192.168.1.21/24 dev eth0')
      // It can neither dial nor use mDNS, so the others find it only by its name.
      const input = 'table inet out { chain own { type filter hook output priority filter; tcp dport 9096 drop; }; }'
      await moved.run('nft -f -', { input })
      const names = join(bed.folder, 'hosts')
      await writeFile(names, (await readFile(names, 'utf8')).replaceAll(`${moved.address} `, '192.168.1.21 '))
      await moved.start(`CLUSTER_MDNSINTERVAL=0s ${DAEMON}`).ready()
    })
  })
})
