/** Two machines that have only Consul's configuration files, and no options or variables. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { eventually, members } from '../support/cluster-check.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { quote } from '../support/running.ts'

const AGENT = 'quorate-service agent -config-dir=consul.d'
const key = randomBytes(32).toString('base64')

const serverFile = `server           = true
bootstrap_expect = 1
datacenter       = "east"
data_dir         = "data"
node_name        = "one"
bind_addr        = "{{ GetInterfaceIP \\"eth0\\" }}"
encrypt          = "${key}"
log_level        = "INFO"
ports {
  http     = 8510
  serf_lan = 8301
}
acl { enabled = false }
ipfs_connector { embedded { network = "private" } }
`

const clientFile = JSON.stringify({
  server: false,
  datacenter: 'east',
  data_dir: 'data',
  node_name: 'two',
  encrypt: key,
  ports: { serf_lan: 8301 },
  retry_join: ['10.1.0.1'],
  retry_interval: '1s',
  node_meta: { rack: 'r2' },
  ipfs_connector: { embedded: { network: 'private' } }
})

const write = (host: Host, name: string, text: string): Promise<string> =>
  host.run(`mkdir -p consul.d && printf %s ${quote(text)} > consul.d/${name}`)

describe("Consul's files", { skip: skipWithoutHosts }, () => {
  let bed: Bed
  let one: Host
  let two: Host

  before(async () => {
    bed = await Bed.create()
    one = await bed.host('n1', { lan: '10.1.0.1/24' })
    two = await bed.host('n2', { lan: '10.1.0.2/24' })
  })
  after(() => bed.close())

  const untilListed = (service: string) =>
    eventually(`the server lists ${service}`, async () => {
      type Entry = { Node: string; Datacenter: string; NodeMeta: { rack?: string } }
      const [entry] = await one.json<Entry[]>(`http://127.0.0.1:8510/v1/catalog/service/${service}`)
      assert.deepEqual([entry?.Node, entry?.Datacenter, entry?.NodeMeta.rack], ['two', 'east', 'r2'])
    })

  it('start a server and a client in their datacenter, from HCL and from JSON', async () => {
    await write(one, 'consul.hcl', serverFile)
    await write(one, 'consul.env', '')
    await write(two, 'consul.json', clientFile)
    await write(two, 'web.hcl', 'service {\n  name = "web"\n  port = 80\n}')
    await Promise.all([one.start(AGENT).ready(), two.start(AGENT).ready()])
    await one.daemon.logged('consul.env is skipped')
    assert.deepEqual(await members(two), [
      { name: 'one', address: '10.1.0.1:8301', status: 'alive', type: 'server' },
      { name: 'two', address: '10.1.0.2:8301', status: 'alive', type: 'client' }
    ])
    await untilListed('web')
  })

  it('are read again by reload', async () => {
    await write(two, 'db.hcl', 'service { name = "db" }\nlog_level = "debug"')
    assert.match(await two.run('quorate-ctl reload'), /log_level/)
    await untilListed('db')
  })

  it('cannot turn on ACLs, or move a member to another datacenter', async () => {
    assert.equal(await one.daemon.stop(), 0)
    await write(one, 'more.hcl', 'acl { enabled = true }')
    const refused = one.start(AGENT)
    await refused.logged(/acl\.enabled in \S+more\.hcl, line 1.*basic_auth_credentials/)
    assert.equal((await refused.finished()).code, 1)
    await write(one, 'more.hcl', 'datacenter = "west"\nserver = false\nbootstrap_expect = 0')
    await one.start(AGENT).ready()
    await one.daemon.logged(/"west".* has the datacenter "east"/)
    await untilListed('web')
  })
})
