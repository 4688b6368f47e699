/** Hosts whose only IPv4 address is that of loopback. They need no option. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkCluster } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { INVITATION } from '../support/manual.ts'

describe('hosts with only IPv6', { skip: skipWithoutHosts }, () => {
  it('form a cluster by an invitation, with local addresses', async (t) => {
    const bed = await Bed.of(t)
    const first = await bed.host('first', { lan: 'fd12:3456::1/64' })
    const second = await bed.host('second', { lan: 'fd12:3456::2/64' })
    await first.run('quorate-service init')
    await first.start('quorate-service daemon').ready()
    const [invitation] = INVITATION.exec(await first.run('quorate-ctl peers invite')) ?? []
    await second.start(`quorate-service join ${invitation}`).ready()
    await checkCluster([first, second])

    await t.test('and are found by a /dns6 name in a peerstore', async () => {
      const third = await bed.host('third', { lan: 'fd12:3456::3/64' })
      const [, shared] = /"secret": "(\w+)"/.exec(await first.run('cat .quorate/service.json')) ?? []
      const { id } = await first.json<{ id: string }>('http://127.0.0.1:9094/id')
      Object.assign(third.env, { CLUSTER_SECRET: shared, CLUSTER_MDNSINTERVAL: '0s' })
      await third.run(`quorate-service init && echo /dns6/first/tcp/9096/p2p/${id} > .quorate/peerstore`)
      assert.match((await third.attempt('quorate-service daemon')).stderr, /is already in cluster/)
    })
  })

  it('run agents that join by an address, an address with a port, and a name', async (t) => {
    const bed = await Bed.of(t)
    const host = (number: number): Promise<Host> => bed.host(`host${number}`, { lan: `2001:db8::${number}/64` })
    const hosts = await Promise.all([host(1), host(2), host(3)])
    const agent = `CLUSTER_SECRET=${secret()} quorate-service agent -data-dir=data`
    await hosts[0].start(`${agent} -server -bootstrap-expect=2 -retry-join=2001:db8::2`).logged('waiting for 1 more')
    await hosts[1].start(`${agent} -server -bootstrap-expect=2 '-join=[2001:db8::1]:9096'`).ready()
    await hosts[2].start(`${agent} -join=host2`).ready()
    await checkCluster(hosts)
  })
})
