/** Consul's guide for `-bootstrap-expect`, as `docs/start/agents.md` gives it, with each way in which the servers can find each other. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { checkCluster } from '../support/cluster-check.ts'
import { inlineCid } from '../support/content.ts'
import { fourHosts, infoOf, joined, linesWith, pinsOf, untilMembers, untilReplicated } from '../support/guide-steps.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

/** Replaces the public bootstrap nodes. No node listens there, so the servers can find each other only on the local network. */
const NO_BOOTSTRAP_NODE = '/ip4/127.0.0.1/tcp/1/p2p/12D3KooWQuEk5Tca3uc9sd6kQEESD4CuK9vGBh6PecipVsd2KzsL'

describe('three servers that expect each other', { skip: skipWithoutHosts }, () => {
  it('form a cluster with the same command on all, and a client joins', async (t) => {
    const hosts = await fourHosts(await Bed.of(t))
    const [one, two, three, four] = hosts
    // The commands must work without the variable, which `sudo` would drop.
    for (const host of hosts) delete host.env.CLUSTER_SECRET
    const manual = new Section('docs/start/agents.md', 'Three servers')
    const server = manual.take('quorate-service agent')
    // The client comes first, and waits for the servers.
    const client = new Section('docs/start/agents.md', 'Fifty machines').take('quorate-service agent')
    await four.start(`${client} -retry-interval=1s`).logged('this client knows no server')
    await untilMembers(four, { four: 'alive' })
    const early = await four.attempt('quorate-ctl pin ls')
    assert.equal(early.code, 2)
    assert.match(early.stdout, /knows no server/)

    await one.start(server).logged('waiting for 2 more servers')
    await four.daemon.logged('which has no cluster yet: waiting for 2 more servers')
    assert.doesNotMatch((await four.attempt('quorate-ctl doctor')).stdout, /quorate-ctl join/)
    two.start(server)
    await one.daemon.logged(/^```text\n(.*)/m.exec(manual.text)![1]!)
    three.start(server)
    for (const host of hosts) await host.daemon.ready()
    await untilReplicated([one, two, three])
    assert.deepEqual(await pinsOf(four), [])
    await checkCluster(hosts)

    const cluster = await infoOf(one, 'cluster_id')
    await one.daemon.stop('SIGKILL')
    await one.start(server.replace('-bootstrap-expect=3', '-bootstrap-expect=1')).ready()
    assert.equal(linesWith(one, '\t-bootstrap-expect has no effect').length, 1, one.daemon.log)
    assert.deepEqual(await infoOf(one, 'cluster_id'), cluster)
  })

  it('form a cluster by one join with all addresses, and a client joins by start_join', async (t) => {
    const hosts = await fourHosts(await Bed.of(t))
    const [one, two, three, four] = hosts
    const servers = [one, two, three]
    for (const host of servers)
      host.start('quorate-service agent -server -bootstrap-expect 3 -data-dir=/var/lib/quorate')
    const missing = 'waiting for 2 more servers: have 1 of 3'
    for (const host of servers) await host.daemon.logged(`no known peers, aborting election: ${missing}`)
    assert.equal(await one.json('http://localhost:8500/v1/status/leader'), '')
    const catalog = await one.http('http://localhost:8500/v1/catalog/nodes')
    assert.deepEqual([catalog.status, catalog.body], [500, 'No cluster leader'])
    const write = await one.http(`http://localhost:9094/pins/${inlineCid(1)}`, ['-X', 'POST'])
    assert.match(`${write.status} ${write.body}`, new RegExp(`^503 .*${missing}`))
    assert.deepEqual(await infoOf(one, 'waiting_for'), [`${missing} (one)`])

    assert.equal(await two.run('quorate-ctl join 10.0.0.1 10.0.0.2 10.0.0.3'), joined(3))
    for (const host of servers) await host.daemon.ready()
    await untilReplicated(servers)
    const logs = servers.map((host) => host.daemon.log).join('')
    assert.match(logs, /adding server three \(Addr: 10\.0\.0\.3:9096\) \(DC: dc1\)/)
    assert.match(logs, /attempting bootstrap with nodes/)
    assert.match(logs, /cluster leadership acquired/)

    const alone = await four.attempt('quorate-service agent -data-dir=other -join=10.0.0.1:1 -join=10.0.0.2:1')
    assert.equal(alone.code, 1)
    assert.match(alone.stderr, /cannot join any node: .*10\.0\.0\.1:1.*10\.0\.0\.2:1/)
    await writeFile(four.file('join.json'), JSON.stringify({ start_join: [three.address] }))
    await four.start('quorate-service agent -data-dir=/var/lib/quorate -config-file=join.json').ready()
    await checkCluster(hosts)
  })

  it('form a cluster without any address', async (t) => {
    const servers = (await fourHosts(await Bed.of(t))).slice(0, 3)
    const server = new Section('docs/start/agents.md', 'Join without any address').take('quorate-service agent')
    for (const host of servers) host.start(server, { env: { CLUSTER_AUTOJOINBOOTSTRAP: NO_BOOTSTRAP_NODE } })
    for (const host of servers) await host.daemon.ready()
    await checkCluster(servers)
  })
})
