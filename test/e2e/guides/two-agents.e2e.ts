/** The commands of Consul's first cluster, a server and a client, with only the names of the programs changed. Each machine has a second interface, as under Vagrant. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { checkCluster, eventually, members } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { infoOf, joined, linesWith, untilMembers } from '../support/guide-steps.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { outsideProgram } from '../support/outside-programs.ts'

const SERVER =
  'quorate-service agent -server -bootstrap-expect=1 -data-dir=/tmp/consul -node=agent-one -bind=172.20.20.10 -config-dir=/etc/consul.d'
const CLIENT =
  'quorate-service agent -data-dir=/tmp/consul -node=agent-two -bind=172.20.20.11 -config-dir=/etc/consul.d'
const CATALOG = 'http://localhost:8500/v1/catalog'

describe('a server and a client', { skip: skipWithoutHosts || outsideProgram('dig').skip }, () => {
  let bed: Bed
  let n1: Host
  let n2: Host

  before(async () => {
    bed = await Bed.create()
    const shared = secret()
    async function machine(name: string, address: string): Promise<Host> {
      const host = await bed.host(name, { [`nat-${name}`]: '10.0.2.15/24', private: `${address}/24` })
      host.env.CLUSTER_SECRET = shared
      for (const folder of ['/etc', '/tmp']) await host.ownFolder(folder)
      await host.run('mkdir /etc/consul.d')
      return host
    }
    n1 = await machine('n1', '172.20.20.10')
    n2 = await machine('n2', '172.20.20.11')
  })
  after(() => bed.close())

  it('list only themselves at first', async () => {
    await n2.run(`echo '{ "service": { "name": "web", "port": 80 } }' > /etc/consul.d/web.json`)
    await Promise.all([n1.start(SERVER).ready(), n2.start(CLIENT).logged('this client knows no server')])
    assert.match(n1.daemon.log, /\tWARN\t.*a single server has no fault tolerance/)
    await untilMembers(n1, { 'agent-one': 'alive' })
    await untilMembers(n2, { 'agent-two': 'alive' })
  })

  it('create their data folders for their owner only, and keep a second agent out', async () => {
    assert.equal(await n1.run('stat --format=%a /tmp/consul'), '700\n')
    const second = await n1.attempt(SERVER)
    assert.equal(second.code, 1)
    assert.match(second.stderr, /cannot lock \/tmp\/consul/)
    const file = await n1.attempt(`touch file && ${SERVER.replace('/tmp/consul', 'file')}`)
    assert.equal(file.code, 1)
    assert.match(file.stderr, /\bfile\b/)
  })

  it('list each other after the server has joined the client', async () => {
    assert.equal(await n1.run('quorate-ctl join 172.20.20.11'), joined(1))
    await n1.daemon.logged('adding client agent-two (Addr: 172.20.20.11:9096)')
    await n2.daemon.logged('adding server agent-one (Addr: 172.20.20.10:9096)')
    assert.deepEqual(await members(n2), [
      { name: 'agent-one', address: '172.20.20.10:9096', status: 'alive', type: 'server' },
      { name: 'agent-two', address: '172.20.20.11:9096', status: 'alive', type: 'client' }
    ])
    await n2.daemon.ready()
    const table = await n1.run('quorate-ctl members')
    assert.match(table, /^Node +Address +Status +Type +Build +Protocol +DC\n/)
    assert.equal(await n2.run('quorate-ctl members'), table)
  })

  it('answer for each other by DNS and HTTP', async () => {
    for (const [asked, name, address] of [
      [n1, 'agent-two', '172.20.20.11'],
      [n2, 'agent-one', '172.20.20.10']
    ] as const) {
      await eventually(`${asked.name} knows ${name}`, async () => {
        assert.deepEqual(await asked.dns([`${name}.node.consul`]), [[address]])
        const { Node } = await asked.json<{ Node: { Address: string } }>(`${CATALOG}/node/${name}`)
        assert.equal(Node.Address, address)
      })
    }
  })

  it('answer dig for a node, and for a service of the configuration folder', async () => {
    for (const name of ['agent-two.node.consul', 'agent-two.node.dc1.consul', 'web.service.consul']) {
      await eventually(`DNS knows ${name}`, async () => {
        const answer = await n1.run(`dig @127.0.0.1 -p 8600 ${name}`)
        assert.match(answer, new RegExp(`^${name}\\.\\s+0\\s+IN\\s+A\\s+172\\.20\\.20\\.11$`, 'm'))
        assert.match(answer, /status: NOERROR.*\n;; flags: qr aa.*ANSWER: 1,/)
      })
    }
    assert.ok('web' in (await n1.json<object>(`${CATALOG}/services`)))
  })

  it('tell a node that has left from one that has failed', async () => {
    assert.equal(await n2.daemon.stop('SIGINT'), 0)
    await untilMembers(n1, { 'agent-one': 'alive', 'agent-two': 'left' })
    await n2.start(CLIENT).ready()
    await untilMembers(n1, { 'agent-one': 'alive', 'agent-two': 'alive' })
    await n2.daemon.stop('SIGKILL')
    await untilMembers(n1, { 'agent-one': 'alive', 'agent-two': 'failed' })
    const ends = linesWith(n1, '(DC: dc1) has ').map((line) => /has (\w+)/.exec(line)?.[1])
    assert.deepEqual(ends, ['left', 'failed'])
    await eventually('DNS has the failed node, but not its service', async () =>
      assert.deepEqual(await n1.dns(['agent-two.node.consul', 'web.service.consul']), [['172.20.20.11'], []])
    )
  })

  it('are one cluster again after a restart', async () => {
    await n2.start(CLIENT).ready()
    await checkCluster([
      { host: n1, name: 'agent-one', address: '172.20.20.10' },
      { host: n2, name: 'agent-two', address: '172.20.20.11' }
    ])
  })

  it('refuse a node of another datacenter, and an invalid name for one', async () => {
    await n2.daemon.stop('SIGINT')
    const other = 'quorate-service agent -data-dir=other -bind=172.20.20.11'
    const invalid = await n2.attempt(`${other} -datacenter=dc.2`)
    assert.equal(invalid.code, 1)
    assert.match(invalid.stderr, /datacenter.*dc\.2/)
    await n2.start(`${other} -datacenter=DC2`).logged('this client knows no server')
    assert.deepEqual([await infoOf(n1, 'datacenter'), await infoOf(n2, 'datacenter')], [['dc1'], ['dc2']])
    const { code, stderr } = await n2.attempt('quorate-ctl join 172.20.20.10')
    assert.equal(code, 1)
    assert.match(stderr, /member '[\w-]+' part of wrong datacenter 'dc[12]'/)
  })
})
