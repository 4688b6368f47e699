/** Consul's guide for `-bootstrap-expect`, as `docs/agents.md` gives it, with each way in which the servers can find each other. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { checkCluster } from '../support/cluster-check.ts'
import { fourHosts, joined, untilReplicated } from '../support/guide-steps.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

/** Replaces the public bootstrap nodes. No node listens there, so the servers can find each other only on the local network. */
const NO_BOOTSTRAP_NODE = '/ip4/127.0.0.1/tcp/1/p2p/12D3KooWQuEk5Tca3uc9sd6kQEESD4CuK9vGBh6PecipVsd2KzsL'

describe('three servers that expect each other', { skip: skipWithoutHosts }, () => {
  it('form a cluster with the same command on all, and a client joins', async (t) => {
    const hosts = await fourHosts(await Bed.of(t))
    const [one, two, three, four] = hosts
    const manual = new Section('docs/agents.md', 'Three servers')
    const server = manual.take('quorate-service agent')
    await one.start(server).logged('waiting for 2 more servers')
    two.start(server)
    await one.daemon.logged(/^```text\n(.*)/m.exec(manual.text)![1]!)
    three.start(server)
    four.start(new Section('docs/agents.md', 'Fifty machines').take('quorate-service agent'))
    for (const host of hosts) await host.daemon.ready()
    await untilReplicated([one, two, three])
    await checkCluster(hosts)
  })

  it('form a cluster by one join with all addresses, and a client joins by start_join', async (t) => {
    const hosts = await fourHosts(await Bed.of(t))
    const [one, two, three, four] = hosts
    const servers = [one, two, three]
    for (const host of servers)
      host.start('quorate-service agent -server -bootstrap-expect 3 -data-dir=/var/lib/quorate')
    for (const host of servers) await host.daemon.logged('no known peers, aborting election')
    assert.equal(await one.json('http://localhost:8500/v1/status/leader'), '')

    assert.equal(await two.run('quorate-ctl join 10.0.0.1 10.0.0.2 10.0.0.3'), joined(3))
    for (const host of servers) await host.daemon.ready()
    await untilReplicated(servers)
    const logs = servers.map((host) => host.daemon.log).join('')
    assert.match(logs, /adding server three \(Addr: 10\.0\.0\.3:9096\) \(DC: dc1\)/)
    assert.match(logs, /attempting bootstrap with nodes/)
    assert.match(logs, /cluster leadership acquired/)

    await writeFile(four.file('join.json'), JSON.stringify({ start_join: [three.address] }))
    await four.start('quorate-service agent -data-dir=/var/lib/quorate -config-file=join.json').ready()
    await checkCluster(hosts)
  })

  it('form a cluster without any address', async (t) => {
    const servers = (await fourHosts(await Bed.of(t))).slice(0, 3)
    const server = new Section('docs/agents.md', 'Join without any address').take('quorate-service agent')
    for (const host of servers) host.start(server, { env: { CLUSTER_AUTOJOINBOOTSTRAP: NO_BOOTSTRAP_NODE } })
    for (const host of servers) await host.daemon.ready()
    await checkCluster(servers)
  })
})
