/** Each node runs in a container on a machine of its own. All containers have the same address, and are reached only through published ports. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { checkCluster, members } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutFirewall } from '../support/hosts.ts'

it('containers behind NAT form a cluster, with the default ports and with others', {
  skip: await skipWithoutFirewall()
}, async (t) => {
  const bed = await Bed.of(t)
  async function container(number: number, clusterPort: number, ipfsPort: number): Promise<Host> {
    const gateway = await bed.router(`machine${number}`, {
      outside: { lan: `192.168.1.${number}/24` },
      inside: { [`bridge${number}`]: '172.17.0.1/16' },
      publish: { [clusterPort]: '172.17.0.2:9096', [ipfsPort]: '172.17.0.2:4001' }
    })
    return await bed.host(`container${number}`, { [`bridge${number}`]: '172.17.0.2/16' }, { gateway })
  }
  const hosts = await Promise.all([container(1, 9096, 4001), container(2, 19096, 14001)])

  const server = `CLUSTER_SECRET=${secret()} quorate-service agent -server -bootstrap-expect=2 -data-dir=data -retry-join=192.168.1.1`
  await hosts[0].start(`${server} -advertise=192.168.1.1`).logged('waiting for 1 more server')
  const ipfs = 'CLUSTER_EMBEDDED_ANNOUNCEMULTIADDRESS=/ip4/192.168.1.2/tcp/14001'
  hosts[1].start(`${ipfs} ${server} -advertise=192.168.1.2:19096`)
  for (const host of hosts) await host.daemon.ready()
  await checkCluster(hosts.map((host, at) => ({ host, address: `192.168.1.${at + 1}` })))
  assert.equal((await members(hosts[0]))[1]?.address, '192.168.1.2:19096')
  assert.doesNotMatch(await hosts[0].run('quorate-ctl peers ls'), /172\.17\.|192\.168\.1\.2\/tcp\/4001/)
})
