/** The commands of Consul's first cluster, a server and a client, with only the names of the programs changed. Each machine has a second interface, as under Vagrant. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { checkCluster, eventually, members } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { joined, untilMembers } from '../support/guide-steps.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { outsideProgram } from '../support/outside-programs.ts'

const SERVER =
  'quorate-service agent -server -bootstrap-expect=1 -data-dir=/tmp/consul -node=agent-one -bind=172.20.20.10 -config-dir=/etc/consul.d'
const CLIENT =
  'quorate-service agent -data-dir=/tmp/consul -node=agent-two -bind=172.20.20.11 -config-dir=/etc/consul.d'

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
    await untilMembers(n1, { 'agent-one': 'alive' })
    await untilMembers(n2, { 'agent-two': 'alive' })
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
  })

  it('answer dig for a node, and for a service of the configuration folder', async () => {
    for (const name of ['agent-two.node.consul', 'agent-two.node.dc1.consul', 'web.service.consul']) {
      await eventually(`DNS knows ${name}`, async () => {
        const answer = await n1.run(`dig @127.0.0.1 -p 8600 ${name}`)
        assert.match(answer, new RegExp(`^${name}\\.\\s+0\\s+IN\\s+A\\s+172\\.20\\.20\\.11$`, 'm'))
      })
    }
  })

  it('tell a node that has left from one that has failed', async () => {
    assert.equal(await n2.daemon.stop('SIGINT'), 0)
    await untilMembers(n1, { 'agent-one': 'alive', 'agent-two': 'left' })
    await n2.start(CLIENT).ready()
    await untilMembers(n1, { 'agent-one': 'alive', 'agent-two': 'alive' })
    await n2.daemon.stop('SIGKILL')
    await untilMembers(n1, { 'agent-one': 'alive', 'agent-two': 'failed' })
  })

  it('are one cluster again after a restart', async () => {
    await n2.start(CLIENT).ready()
    await checkCluster([
      { host: n1, name: 'agent-one', address: '172.20.20.10' },
      { host: n2, name: 'agent-two', address: '172.20.20.11' }
    ])
  })
})
