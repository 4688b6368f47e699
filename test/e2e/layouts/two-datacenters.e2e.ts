/** Two datacenters behind NAT, with the same private addresses. `../guides/datacenters.e2e.ts` has two whose networks are connected. */

import { it } from 'node:test'
import { checkDatacenters, type ExpectedNode } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, skipWithoutFirewall } from '../support/hosts.ts'

it('two datacenters behind NAT know each other, and copy content', { skip: await skipWithoutFirewall() }, async (t) => {
  const bed = await Bed.of(t)
  const wanSecret = secret()

  /** One server, whose ports 9196 and 4001 are published, and one client. */
  async function datacenter(name: string, wanAddress: string, options: string): Promise<ExpectedNode[]> {
    const gateway = await bed.router(`${name}-router`, {
      outside: { internet: `${wanAddress}/24` },
      inside: { [name]: '192.168.0.1/24' },
      publish: { 9196: '192.168.0.10:9196', 4001: '192.168.0.10:4001' }
    })
    const server = await bed.host(`${name}-server`, { [name]: '192.168.0.10/24' }, { gateway })
    const client = await bed.host(`${name}-client`, { [name]: '192.168.0.11/24' }, { gateway })
    const agent = `CLUSTER_SECRET=${secret()} quorate-service agent -datacenter=${name} -data-dir=data`
    await server
      .start(`CLUSTER_WAN_SECRET=${wanSecret} ${agent} -server -bootstrap -advertise-wan=${wanAddress} ${options}`)
      .ready()
    await client.start(`${agent} -retry-join=192.168.0.10`).ready()
    return [{ host: server, wanAddress }, { host: client }]
  }

  const dc1 = await datacenter('dc1', '203.0.113.1', '')
  const dc2 = await datacenter('dc2', '203.0.113.2', '-retry-join-wan=203.0.113.1')
  await checkDatacenters({ dc1, dc2 })
})
