/** The options of `consul agent` whose effect shows only in a running node (docs/move-in/consul.md). */

import assert from 'node:assert/strict'
import { readdir, readFile } from 'node:fs/promises'
import { it, type TestContext } from 'node:test'
import { secret, until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts as skip } from '../support/hosts.ts'

async function twoHosts(context: TestContext): Promise<readonly [Host, Host]> {
  const bed = await Bed.create()
  context.after(() => bed.close())
  return [await bed.host('one', { lan: '10.0.0.1/24' }), await bed.host('two', { lan: '10.0.0.2/24' })]
}

const lists = (host: Host, options: string, row: RegExp): Promise<unknown> =>
  until(
    `${host.name} lists ${row}`,
    async () => row.test((await host.attempt(`quorate-ctl members ${options}`)).stdout),
    60_000,
    500
  )

it('-dev needs no secret, stays on loopback, and leaves nothing on disk, even after a kill', {
  skip
}, async (context) => {
  const [host] = await twoHosts(context)
  // The variable would hide a cache in the home folder.
  delete host.env.NODE_COMPILE_CACHE
  await host.run('mkdir tmp')
  const line = `TMPDIR=${host.file('tmp')} quorate-service agent -dev -pid-file=pid`
  await (await host.start(line).logged('starting the peer')).stop('SIGKILL')
  const [killed] = await readdir(host.file('tmp'))
  assert.match(killed ?? '', /^quorate-dev-/)

  const agent = await host.start(`${line} -node-meta=rack:a,b -domain=corp -client='127.0.0.1 127.0.0.2'`).ready()
  assert.ok(!(await readdir(host.file('tmp'))).includes(killed ?? ''))
  assert.equal(await readFile(host.file('pid'), 'utf8'), await agent.pid)
  assert.match(agent.log, /single server has no fault tolerance/)
  await host.run('echo text > tmp.txt && quorate-ctl add tmp.txt && rm tmp.txt')
  const sockets = (await host.run('ss -Hltun')).trim().split('\n')
  assert.deepEqual(
    sockets.filter((row) => !/ 127\.0\.0\.[12]:/.test(row)),
    []
  )
  const { body } = await host.http('http://127.0.0.2:8500/v1/catalog/nodes?node-meta=rack:a,b')
  assert.equal(JSON.parse(body)[0]?.Meta.rack, 'a,b')
  assert.deepEqual(await host.dns(['one.node.corp']), [['127.0.0.1']])
  assert.equal(await agent.stop('SIGINT'), 0)
  assert.equal(await host.run('find . -mindepth 1'), './tmp\n')
})

it('agents with -encrypt, a template and another port join, and -rejoin undoes a leave', { skip }, async (context) => {
  const [one, two] = await twoHosts(context)
  const key = Buffer.from(secret(), 'hex').toString('base64')
  const line = `CLUSTER_MDNSINTERVAL=0s quorate-service agent -data-dir=data -encrypt=${key} -bind='{{ GetPrivateIP }}' -serf-lan-port=8301`
  await one.start(`${line} -server=true -bootstrap -log-level=TRACE`).ready()
  await two.start(`${line} -join=10.0.0.1`).ready()
  await lists(one, '', /^two +10\.0\.0\.2:8301 +alive +client/m)
  assert.ok(!one.daemon.log.includes(key))
  await two.run('quorate-ctl leave')
  await two.daemon.finished()
  await two.start(`${line} -rejoin`).ready()
  await lists(one, '', /^two +10\.0\.0\.2:8301 +alive +client/m)
})

it('a server started with daemon joins the wide-area pool, and returns to it after a restart', {
  skip
}, async (context) => {
  const [one, two] = await twoHosts(context)
  const shared = secret()
  for (const host of [one, two]) {
    Object.assign(host.env, { CLUSTER_SECRET: shared, CLUSTER_MDNSINTERVAL: '0s' })
    await host.run('quorate-service init')
  }
  await Promise.all([
    one.start('quorate-service daemon').ready(),
    two.start('quorate-service daemon -datacenter=dc2').ready()
  ])
  const { code, stderr } = await one.attempt('quorate-ctl members -wan')
  assert.equal(code, 2)
  assert.match(stderr, /not in the wide-area pool\. Join it with `quorate-ctl join --wan/)
  await one.run('quorate-ctl join -wan 10.0.0.2')
  await lists(two, '-wan', /^one\.dc1 +10\.0\.0\.1:9196 +alive/m)
  assert.match(await two.run('quorate-ctl --dc dc1 peers ls'), /\| one \|/)
  await one.daemon.stop()
  await one.start('quorate-service daemon').ready()
  await lists(one, '-wan', /^two\.dc2 +10\.0\.0\.2:9196 +alive/m)
})
