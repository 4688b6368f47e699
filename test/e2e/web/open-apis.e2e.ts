/** What the HTTP APIs of a host offer to other machines, and what the catalog says about it. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { eventually } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'

it('an API on the network is listed and found by name, and other machines need a token for it', {
  skip: skipWithoutHosts
}, async (context) => {
  const bed = await Bed.of(context)
  const open = await bed.host('open', { lan: '192.168.1.10/24' })
  const shut = await bed.host('shut', { lan: '192.168.1.11/24' })
  open.env.CLUSTER_SECRET = shut.env.CLUSTER_SECRET = secret()
  const agent = 'quorate-service agent -server -bootstrap -data-dir=data -client=0.0.0.0'
  open.start(agent)
  shut.start(`quorate-service agent -data-dir=data -retry-join=${open.address}`)
  await Promise.all([open.daemon.ready(), shut.daemon.ready()])

  const listedOn = async (name: string): Promise<string[]> =>
    (
      await shut.json<{ Address: string; ServicePort: number }[]>(`http://127.0.0.1:8500/v1/catalog/service/${name}`)
    ).map(({ Address, ServicePort }) => `${Address}:${ServicePort}`)
  const tags = ['traefik.enable=false']
  // A node checks its own services once a second, and DNS leaves out those that are still starting.
  await eventually('the API is listed, and found by name', async () => {
    assert.deepEqual(await listedOn('quorate-api'), ['192.168.1.10:9094'])
    const services = await shut.json('http://127.0.0.1:8500/v1/catalog/services')
    assert.deepEqual(services, { consul: [], 'quorate-api': tags, 'quorate-gateway': tags })
    const addresses = await open.dns(['api.service.quorate', 'quorate-api.service.consul'])
    assert.deepEqual(addresses, [[open.address], [open.address]])
  })

  const statusAs = async (host: string): Promise<number> =>
    (await open.http(`http://${open.address}:9094/version`, ['-H', `Host: ${host}:9094`])).status
  const names = ['api.service.quorate', 'quorate.default.svc', 'api.service.quorate.example']
  assert.deepEqual(await Promise.all(names.map(statusAs)), [200, 200, 403])

  for (const path of ['9094/ipfs/gc', '9095/api/v0/repo/gc', '9097/pins', '8500/v1/agent/reload']) {
    const { status, body } = await shut.http(`http://${open.address}:${path}`, ['-X', 'POST'])
    assert.deepEqual([status, /another machine.*needs an access token/.test(body)], [401, true], path)
  }
  const [cid] = /Qm\w+/.exec(await open.run('echo public > file && quorate-ctl add file'))!
  const statuses = {
    [`8080/ipfs/${cid}`]: 200,
    '9094/health': 204,
    '8500/v1/catalog/nodes': 200,
    '8500/v1/health/service/quorate-api': 200,
    '8500/v1/operator/raft/configuration': 401,
    '8500/v1/agent/monitor': 401,
    '9094/allocations': 401,
    '9097/pins': 401,
    [`9094/ipfs/${cid}`]: 401
  }
  for (const [path, status] of Object.entries(statuses))
    assert.equal((await shut.http(`http://${open.address}:${path}`)).status, status, path)
  const token = (await open.run('quorate-ctl token create --role admin')).trim()
  await shut.run(`quorate-ctl --host http://${open.address}:9094 --token ${token} pin ls`)

  await open.daemon.stop()
  await open.start(`env CLUSTER_RESTAPI_RATELIMIT=1 ${agent}`).ready()
  // It sends more requests than the limit allows, and waits.
  const doctor = await open.attempt(`quorate-ctl --debug --token ${token} doctor`)
  assert.match(doctor.stderr, /: 429$/m)
  assert.match(doctor.stdout, /^note +quorum +\S+ is the leader/m)
  assert.doesNotMatch(doctor.stdout, /access|too many requests|no answer/)
})
