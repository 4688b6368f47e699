/** Follows docs/start/host-for-others.md on two hosts. The API listens on the LAN, in place of a reverse proxy. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

it('leads from a new cluster to the first upload of another person', { skip: skipWithoutHosts }, async (t) => {
  const bed = await Bed.create()
  t.after(() => bed.close())
  const server = await bed.host('server', { lan: '192.168.1.10/24' })
  const alice = await bed.host('alice', { lan: '192.168.1.20/24' })
  const steps = new Section('docs/start/host-for-others.md')
  const daemon = steps.take('quorate-service daemon').replace(' &', '')

  await server.run(steps.take('quorate-service init'))
  const open = await server.start(daemon).ready()
  server.env.QUORATE_TOKEN = await server.run(`${steps.take('export QUORATE_TOKEN')}; printf %s "$QUORATE_TOKEN"`)
  assert.equal((await server.attempt('quorate-ctl owner create early')).stderr, '')
  const { stdout: findings } = await server.attempt('quorate-ctl doctor')
  assert.doesNotMatch(findings, /without a token/)
  assert.match(findings, /warning access .*serves content at 127\.0\.0\.1, .* the same host name/)
  await open.stop()

  await server.run(steps.take('quorate-service config set api.'))
  const env = {
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/${server.address}/tcp/9094`,
    CLUSTER_METRICS_ENABLESTATS: 'true'
  }
  await server.start(daemon, { env }).ready()
  const api = `http://${server.address}:9094`
  server.env.QUORATE_HOST = api
  const created = await server.attempt(steps.take('quorate-ctl owner create'))
  assert.deepEqual([created.code, created.stderr], [0, ''])
  assert.doesNotMatch((await server.attempt('quorate-ctl doctor')).stdout, /warning access/)
  const token = (await server.run(steps.take('quorate-ctl token create'))).trim()

  assert.equal((await alice.http(`${api}/allocations`)).status, 401)
  Object.assign(alice.env, { QUORATE_HOST: api, QUORATE_TOKEN: token })
  await alice.run('head -c 100000 /dev/urandom > photo.jpg')
  const [cid] = /Qm\w+/.exec(await alice.run(steps.take('quorate-ctl add')))!
  const usage = /^blog \| pins: 1 of 100000 \| size: 100 kB of 10 GB \| copies: at most 3\n/
  assert.match(await alice.run(steps.take('quorate-ctl owner ls')), new RegExp(`${usage.source}$`))
  assert.match((await alice.attempt('quorate-ctl owner set blog --quota 0')).stdout, /for the operators/)
  assert.match((await alice.attempt('quorate-ctl --owner early pin ls')).stdout, /403/)

  assert.match(await server.run('quorate-ctl owner ls'), usage)
  const metrics = await server.http('http://127.0.0.1:8888/metrics')
  assert.match(metrics.body, /^quorate_owner_pins\{owner="blog"\} 1$/m)
  assert.match(await server.run(`quorate-ctl pin why ${cid}`), /the owner blog/)
  assert.match((await server.attempt(`quorate-ctl pin rm ${cid}`)).stdout, /only owners have it/)
  await server.run(`quorate-ctl pin add ${cid}`)
  assert.match((await server.attempt(`quorate-ctl pin rm --wait ${cid}`)).stderr, /stays pinned.*the owner blog/)
  assert.match(await server.run('quorate-ctl pin ls --removed'), new RegExp(cid))
  assert.match((await server.attempt('quorate-ctl owner rm blog')).stdout, /still has pins/)
  await server.run(`quorate-ctl --owner blog pin rm ${cid} && quorate-ctl owner rm blog`)
  assert.match((await alice.attempt('quorate-ctl pin ls')).stdout, /401/)
})
