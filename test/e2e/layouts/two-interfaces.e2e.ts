/** Each host has a second interface. On `eth0`, which has the default route, the hosts do not reach each other. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkCluster, type ExpectedNode } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { INVITATION } from '../support/manual.ts'

function threeHosts(bed: Bed, uplink: (number: number) => string): Promise<[Host, Host, Host]> {
  const host = (number: number): Promise<Host> =>
    bed.host(`host${number}`, { [`uplink${number}`]: uplink(number), shared: `192.168.56.${number}/24` })
  return Promise.all([host(1), host(2), host(3)])
}

const onSharedNetwork = (host: Host): ExpectedNode => ({ host, address: host.addresses[1]! })

describe('hosts with two interfaces', { skip: skipWithoutHosts }, () => {
  it('work without an option if the other interface has the same address on all, as in virtual machines', async (t) => {
    const hosts = await threeHosts(await Bed.of(t), () => '10.0.2.15/24')
    const [first, ...others] = hosts
    await first.run('quorate-service init')
    await first.start('quorate-service daemon').ready()
    for (const host of others) {
      const [invitation] = INVITATION.exec(await first.run('quorate-ctl peers invite')) ?? []
      await host.start(`quorate-service join ${invitation}`).ready()
    }
    await checkCluster(hosts.map(onSharedNetwork))
  })

  it('run agents on the interface that -bind or -advertise chooses', async (t) => {
    const hosts = await threeHosts(await Bed.of(t), (number) => `10.0.${number}.15/24`)
    const [first, second, third] = hosts
    const agent = `CLUSTER_SECRET=${secret()} quorate-service agent -data-dir=data -retry-join=192.168.56.1`
    const server = `${agent} -server -bootstrap-expect=2`

    const refused = await first.attempt(server)
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /Multiple private IPv4 addresses found: eth0=10\.0\.1\.15 eth1=192\.168\.56\.1/)

    await first.start(`${server} -bind=eth1`).logged('waiting for 1 more server')
    second.start(`${server} -advertise=192.168.56.2`)
    third.start(`${agent} -bind=192.168.56.3`)
    for (const host of hosts) await host.daemon.ready()
    await checkCluster(hosts.map(onSharedNetwork))

    for (const host of [first, third]) {
      const listening = (await host.run('ss --no-header --listening --tcp --numeric')).match(/\S+:\d+/g) ?? []
      const open = listening.filter((place) => !/^(127\.0\.0\.1|\[::1\]):/.test(place))
      const ports = host === first ? [4001, 9096, 9196] : [4001, 9096]
      assert.deepEqual(
        open.sort(),
        ports.map((port) => `${host.addresses[1]}:${port}`)
      )
    }
  })
})
