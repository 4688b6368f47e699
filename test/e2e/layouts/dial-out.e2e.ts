/** Two clients at home, each behind a router that only lets connections out. Both have the same private address, and no option for it. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { checkCluster, eventually } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutFirewall } from '../support/hosts.ts'

describe('machines that can only dial out', { skip: await skipWithoutFirewall() }, () => {
  let bed: Bed
  let servers: [Host, Host]
  let homes: [Host, Host]

  before(async () => {
    bed = await Bed.create()
    const server = (number: number): Promise<Host> =>
      bed.host(`server${number}`, { internet: `203.0.113.${number}/24` })
    async function home(number: number): Promise<Host> {
      const gateway = await bed.router(`router${number}`, {
        outside: { internet: `203.0.113.10${number}/24` },
        inside: { [`home${number}`]: '192.168.0.1/24' }
      })
      return await bed.host(`home${number}`, { [`home${number}`]: '192.168.0.20/24' }, { gateway })
    }
    servers = await Promise.all([server(1), server(2)])
    homes = await Promise.all([home(1), home(2)])
  })
  after(() => bed.close())

  it('are members, and hold copies', async () => {
    const agent = `CLUSTER_SECRET=${secret()} quorate-service agent -data-dir=data -retry-join=203.0.113.1`
    await servers[0].start(`${agent} -server -bootstrap-expect=2`).logged('waiting for 1 more server')
    await servers[1].start(`${agent} -server -bootstrap-expect=2`).ready()
    await Promise.all(homes.map((home) => home.start(agent).ready()))
    await checkCluster([...servers, ...homes])
  })

  it('read a file that only the other one holds', async () => {
    const [first, second] = homes
    const { id } = await first.json<{ id: string }>('http://127.0.0.1:9094/id')
    await first.run('echo only at home > own.txt')
    const add = `quorate-ctl add -Q --replication-min 1 --replication-max 1 --allocations ${id} own.txt`
    const cid = (await first.run(add)).trim()
    await eventually('the second one shows the only copy', async () => {
      const status = await second.run(`quorate-ctl status ${cid}`)
      assert.deepEqual(
        status.match(/\S+ +: (PIN|\w*ERROR)\w*/g)?.map((copy) => copy.replace(/ +/, '')),
        ['home1: PINNED']
      )
    })
    assert.equal((await second.http(`http://127.0.0.1:9094/ipfs/${cid}`)).body, 'only at home\n')
  })

  it('list each other without an error', async () => {
    const peers = await homes[1].run('quorate-ctl peers ls')
    assert.match(peers, /\| home1 \| Sees \d+ other peers/)
    assert.doesNotMatch(peers, /ERROR/)
  })
})
