/** Consul's guide for starting a cluster by hand, as `docs/start/agents.md` gives it: one server starts with `-bootstrap`, and the others join it. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { checkCluster, eventually } from '../support/cluster-check.ts'
import { inlineCid } from '../support/content.ts'
import { fourHosts, infoOf, joined, linesWith, pinsOf, untilMembers, untilReplicated } from '../support/guide-steps.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

const AGENT = 'quorate-service agent -data-dir=/var/lib/quorate'
const WAITING = 'no known peers, aborting election'

it('a server on one laptop opens no port to other machines, and stores a file', {
  skip: skipWithoutHosts
}, async (t) => {
  const manual = new Section('docs/start/agents.md', 'One laptop')
  const laptop = await (await Bed.of(t)).host('laptop', { wifi: '192.168.1.23/24' })
  await laptop.ownFolder('/tmp')
  await laptop.run(manual.take('(umask'))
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
    assert.equal(linesWith(one, 'cluster leadership acquired').length, 1)
    assert.deepEqual(await infoOf(one, 'state', 'num_peers', 'bootstrap_mode'), ['Leader', '0', 'single'])
    await untilMembers(two, { two: 'alive' })
    assert.deepEqual(await infoOf(two, 'state', 'term', 'last_log_index'), ['Follower', '0', '0'])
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
    const [ofOne] = await infoOf(one, 'cluster_id')
    const [ofThree, peerId] = await infoOf(three, 'cluster_id', 'peer_id')
    const bothIds = new RegExp(`${ofOne}.*${ofThree}|${ofThree}.*${ofOne}`)
    assert.match(refused.stderr, bothIds)
    for (const host of [one, three]) await host.daemon.logged(bothIds)
    assert.deepEqual([await pinsOf(one), await pinsOf(three)], [[inlineCid(1)], [inlineCid(3)]])

    assert.equal(await three.daemon.stop('SIGINT'), 0)
    await three.run('rm -r /var/lib/quorate/raft')
    await three.start(`${AGENT} -server`).logged(WAITING)
    assert.deepEqual(await infoOf(three, 'cluster_id', 'peer_id'), ['', peerId])
  })

  it('names each address of a join that reaches no node', async () => {
    const [one, two, , four] = hosts
    const { code, stderr } = await two.attempt(`quorate-ctl join ${four.address} ${one.address}:1`)
    assert.equal(code, 1)
    assert.match(stderr, /^(Error joining address '10\.0\.0\.(4|1:1)': .+\n){2}Failed to join any nodes\.\n$/)
    const bare = await two.attempt('quorate-ctl join')
    assert.equal(bare.code, 1)
    assert.match(bare.stderr, /<address>/)
  })

  it('has a waiting server that repeats its warning at most every ten seconds', async () => {
    await hosts[1].daemon.logged(new RegExp(`${WAITING}[^]*${WAITING}`))
    const [first, second] = linesWith(hosts[1], WAITING).map((line) => Date.parse(line.split('\t')[0]!))
    assert.ok(second! - first! > 9_000, hosts[1].daemon.log)
  })

  it('grows by one join', async () => {
    const [one, two, three] = hosts
    const manual = new Section('docs/start/agents.md', 'One server first, the others later')
    manual.assertShows(await one.run(manual.take('quorate-ctl join')))
    for (const host of [two, three]) {
      await host.daemon.ready()
      await one.daemon.logged(`added peer ${host.name}, starting replication`)
    }
    await untilReplicated([one, two, three])
    assert.deepEqual(await pinsOf(three), [inlineCid(1)])
    assert.deepEqual(await infoOf(three, 'cluster_id'), await infoOf(one, 'cluster_id'))
    for (const host of [one, two, three]) await untilMembers(host, { one: 'alive', two: 'alive', three: 'alive' })
    await two.run(`quorate-ctl pin add --no-status ${inlineCid(2)}`)
    assert.deepEqual(await pinsOf(three), [inlineCid(1), inlineCid(2)].sort())
  })

  it('goes on while the first server restarts without -bootstrap, which then catches up', async () => {
    const [one, two, three] = hosts
    const [leader] = await infoOf(one, 'state')
    if (leader !== 'Leader') await one.run(`quorate-ctl peers transfer ${await infoOf(one, 'peer_id')}`)
    assert.equal(await one.daemon.stop('SIGINT'), 0)
    assert.match(linesWith(one, 'cluster leadership').at(-1)!, /cluster leadership lost/)
    await untilMembers(two, { one: 'left', two: 'alive', three: 'alive' })
    assert.deepEqual(linesWith(two, 'has failed'), [])
    const pins = Array.from({ length: 100 }, (_, at) => inlineCid(100 + at))
    await eventually('the others take pins', () => two.run('quorate-ctl pin import -', { input: pins.join('\n') }))
    await one.start(`${AGENT} -server`).ready()
    assert.deepEqual(await pinsOf(one), [inlineCid(1), inlineCid(2), ...pins].sort())
    await untilReplicated([one, two, three])
    await untilMembers(two, { one: 'alive', two: 'alive', three: 'alive' })
    assert.equal(await one.run(`quorate-ctl join ${two.address}`), joined(1))
  })

  it('takes in a client that joins any node', async () => {
    const [, , three, four] = hosts
    await four.start(AGENT).logged('this client knows no server of a cluster yet')
    assert.equal(await four.run(`quorate-ctl join ${three.address}`), joined(1))
    await four.daemon.ready()
    await checkCluster(hosts)
  })

  it('takes in a client through another client, and again after its folder is deleted', async () => {
    const [one, , , four] = hosts
    const five = await bed.host('five', { lan: '10.0.0.5/24' })
    five.env.CLUSTER_SECRET = four.env.CLUSTER_SECRET
    const pins = await pinsOf(one)
    for (let starts = 0; starts < 2; starts++) {
      await five.start(`quorate-service agent -data-dir=data -join=${four.address}`).ready()
      assert.deepEqual(await pinsOf(five), pins)
      assert.doesNotMatch(await five.run('ls data'), /^(raft|state)$/m)
      assert.equal(await five.daemon.stop('SIGINT'), 0)
      await five.run('rm -r data')
    }
  })

  it('has a first server that keeps its log after kill -9, and cannot write alone even with -bootstrap', async () => {
    const [one] = hosts
    const [cluster, lastIndex] = await infoOf(one, 'cluster_id', 'last_log_index')
    await Promise.all(hosts.map((host) => host.daemon.stop('SIGKILL')))
    one.start(`CLUSTER_RAFT_WAITFORLEADERTIMEOUT=1s ${AGENT} -server -bootstrap`)
    await one.daemon.logged('\t-bootstrap has no effect: this peer is already in a cluster')
    await eventually('it misses the others', async () => {
      const { stdout } = await one.attempt(`quorate-ctl pin add --no-status ${inlineCid(4)}`)
      assert.match(stdout, /1 of 3 voters reachable, 2 needed/)
    })
    const [clusterAfter, lastIndexAfter] = await infoOf(one, 'cluster_id', 'last_log_index')
    assert.equal(clusterAfter, cluster)
    assert.ok(Number(lastIndexAfter) >= Number(lastIndex), `the log ended at ${lastIndex}, then at ${lastIndexAfter}`)
    assert.deepEqual(linesWith(one, 'cluster leadership acquired'), [])
  })
})
