/** Consul's guide for starting a cluster by hand, as `docs/agents.md` gives it: one server starts with `-bootstrap`, and the others join it. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { checkCluster, eventually } from '../support/cluster-check.ts'
import { inlineCid } from '../support/content.ts'
import { fourHosts, infoValue, joined, pinsOf, untilMembers, untilReplicated } from '../support/guide-steps.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

const AGENT = 'quorate-service agent -data-dir=/var/lib/quorate'
const WAITING = 'no known peers, aborting election'

it('a server on one laptop opens no port to other machines, and stores a file', {
  skip: skipWithoutHosts
}, async (t) => {
  const manual = new Section('docs/agents.md', 'One laptop')
  const laptop = await (await Bed.of(t)).host('laptop', { wifi: '192.168.1.23/24' })
  await laptop.ownFolder('/tmp')
  laptop.env.CLUSTER_SECRET = await laptop.run(`${manual.take('export')}; printf %s "$CLUSTER_SECRET"`)
  await laptop.start(manual.take('quorate-service agent')).ready()
  assert.match(laptop.daemon.log, /cluster leadership acquired/)
  manual.assertShows(await laptop.run(manual.take('quorate-ctl members')))
  await laptop.run('echo not a photo > photo.jpg')
  assert.match(await laptop.run(manual.take('quorate-ctl add')), /^added \w+ photo\.jpg/)
  assert.deepEqual(manual.left, [])

  for (const line of (await laptop.run('ss --no-header --listening --tcp --numeric')).trim().split('\n')) {
    assert.match(line, / (127\.0\.0\.1|\[::1\]):\d+ /)
  }
  await checkCluster([{ host: laptop, name: 'one', address: '127.0.0.1' }])
})

describe('one server first, the others later', { skip: skipWithoutHosts }, () => {
  let bed: Bed
  let hosts: [Host, Host, Host, Host]

  before(async () => {
    bed = await Bed.create()
    hosts = await fourHosts(bed)
  })
  after(() => bed.close())

  it('is led by that server, while another one waits', async () => {
    const [one, two, three] = hosts
    // The third server has `-bootstrap` by mistake.
    for (const host of [one, three]) host.start(`${AGENT} -server -bootstrap`)
    await two.start(`${AGENT} -server`).logged(WAITING)
    for (const host of [one, three]) await host.daemon.ready()
    assert.match(one.daemon.log, /cluster leadership acquired/)
    await untilMembers(two, { two: 'alive' })
    const info = await two.run('quorate-ctl info')
    assert.deepEqual([infoValue(info, 'state'), infoValue(info, 'last_log_index')], ['Follower', '0'])
    const { code, stdout } = await two.attempt('quorate-ctl pin ls')
    assert.equal(code, 2)
    assert.match(stdout, /no other server is known/)
  })

  it('refuses a second server with -bootstrap, until its folder `raft` is removed', async () => {
    const [one, , three] = hosts
    await one.run(`quorate-ctl pin add --no-status ${inlineCid(1)}`)
    await three.run(`quorate-ctl pin add --no-status ${inlineCid(3)}`)
    const refused = await three.attempt(`quorate-ctl join ${one.address}`)
    assert.equal(refused.code, 1)
    for (const host of [one, three]) {
      assert.ok(refused.stderr.includes(infoValue(await host.run('quorate-ctl info'), 'cluster_id')!), refused.stderr)
    }
    await one.daemon.logged(/is in cluster \w+, and this group is cluster \w+/)
    assert.deepEqual([await pinsOf(one), await pinsOf(three)], [[inlineCid(1)], [inlineCid(3)]])

    assert.equal(await three.daemon.stop('SIGINT'), 0)
    await three.run('rm -r /var/lib/quorate/raft')
    await three.start(`${AGENT} -server`).logged(WAITING)
  })

  it('grows by one join', async () => {
    const [one, two, three] = hosts
    const manual = new Section('docs/agents.md', 'One server first, the others later')
    manual.assertShows(await one.run(manual.take('quorate-ctl join')))
    for (const host of [two, three]) {
      await host.daemon.ready()
      await one.daemon.logged(`added peer ${host.name}, starting replication`)
    }
    await untilReplicated([one, two, three])
    assert.deepEqual(await pinsOf(three), [inlineCid(1)])
  })

  it('goes on while the first server restarts without -bootstrap, which then catches up', async () => {
    const [one, two, three] = hosts
    assert.equal(await one.daemon.stop('SIGINT'), 0)
    await untilMembers(two, { one: 'left', two: 'alive', three: 'alive' })
    await eventually('the others take a pin', () => two.run(`quorate-ctl pin add --no-status ${inlineCid(2)}`))
    await one.start(`${AGENT} -server`).ready()
    assert.deepEqual(await pinsOf(one), [inlineCid(1), inlineCid(2)].sort())
    await untilReplicated([one, two, three])
  })

  it('takes in a client that joins any node', async () => {
    const [, , three, four] = hosts
    await four.start(AGENT).logged('this client knows no server of a cluster yet')
    assert.equal(await four.run(`quorate-ctl join ${three.address}`), joined(1))
    await four.daemon.ready()
    await checkCluster(hosts)
  })
})
