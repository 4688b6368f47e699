/** What `doctor` finds, and what it says to do next. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { NodeCheck, PortCheck, RaftPeer, StatusCounts, WorkerStatus } from '@quorate/client'
import { diagnose } from '../src/commands/doctor.ts'
import type { Facts } from '../src/doctor/facts.ts'
import { deadHost, FakePeer, peerA, peerB, run } from './harness.ts'

const now = Date.UTC(2026, 4, 6, 7, 8, 9)
const raft = (id: string, peername: string, role: RaftPeer['role'], clockMs = now): Facts['raft'][number] => ({
  arrivedAtMs: now,
  peer: {
    ...{ id, peername, error: '', role, voice: 'voter', term: 1, leader: peerA },
    ...{ baseIndex: 0, lastIndex: 9, durableIndex: 9, commitIndex: 9, appliedIndex: 9 },
    ...{ voters: [peerA, peerB], learners: [], outgoing: [] },
    followers:
      role === 'leader'
        ? [{ id: peerB, state: 'replicate', matchIndex: 9, nextIndex: 10, inflightMessages: 0, lastContactMs: 5 }]
        : [],
    notes: [],
    clockMs
  }
})
const peer = (id: string, peername: string): Facts['peers'][number] => ({
  ...{ id, peername, addresses: [], clusterPeers: [peerA, peerB], clusterPeersAddresses: [], version: '1.0.0' },
  ...{ commit: '', rpcProtocolVersion: '', error: '', ipfs: { id: undefined, addresses: [], error: '' } }
})
const metric = (name: string, id: string, bytes: number): Facts['free'][number] => ({
  ...{ name, peer: id, value: String(bytes), weight: bytes, partitionable: false, valid: true },
  ...{ receivedAtMs: now, expireAtMs: now + 30_000 }
})
const gossiped = (id: string, name: string): Facts['members'][number] => ({
  ...{ name, id, address: '10.0.0.2:9096', addresses: [], status: 'alive', role: 'server' },
  ...{ build: '1.0.0', protocol: '1', datacenter: 'dc1', tags: {} }
})
const port = (network: PortCheck['network'], address: string, state: PortCheck['state']): PortCheck => ({
  ...{ peer: peerB, name: 'beta', network, state, addresses: [address] },
  error: state === 'open' ? '' : 'connection refused'
})
const node = (id: string, name: string, more: Partial<NodeCheck> = {}): NodeCheck => ({
  ...{ id, name, state: 'checked', error: '', ports: [], stalledPins: [] },
  ...more
})
const seen = (...ports: PortCheck[]): Partial<Facts> => ({ checks: [node(peerA, 'alpha', { ports })] })
const healthy: Facts = {
  agent: {
    ...{ id: peerA, name: 'alpha', role: 'server', datacenter: 'dc1', clusterId: 'c', bootstrapMode: 'auto' },
    ...{ waitingFor: '', members: 2, failed: 0, left: 0 }
  },
  members: [gossiped(peerA, 'alpha'), gossiped(peerB, 'beta')],
  ...seen(port('cluster', '10.0.0.2:9096', 'open'), port('ipfs', '10.0.0.2:4001', 'open')),
  peers: [peer(peerA, 'alpha'), peer(peerB, 'beta')],
  raft: [raft(peerA, 'alpha', 'leader'), raft(peerB, 'beta', 'follower')],
  alerts: [],
  free: [metric('freespace', peerA, 900), metric('freespace', peerB, 900)],
  used: [metric('reposize', peerA, 100), metric('reposize', peerB, 100)],
  closedPorts: []
}

const waiting = { ...healthy.agent, clusterId: '', waitingFor: 'two servers' }
const counted = (copies: StatusCounts, error = ''): Partial<Facts> => ({
  count: { pins: 2, copies, peerMap: { [peerB]: { peername: 'beta', copies, error } } }
})
const worker = (name: string, detail: string) => ({ name, state: 'failing', detail }) as WorkerStatus

describe('doctor', () => {
  it('reports a public client in a cluster of private servers, and names the command that chooses', () => {
    const inNetwork = (network: string) => ({ settings: { 'ipfs_connector.embedded.network': network } })
    const checks = [node(peerA, 'alpha', inNetwork('private')), node(peerB, 'beta', inNetwork('public'))]
    const members = [gossiped(peerA, 'alpha'), { ...gossiped(peerB, 'beta'), role: 'client' as const }]
    const found = diagnose({ ...healthy, checks, members }).filter(({ check }) => check === 'settings')
    assert.match(JSON.stringify(found), /members disagree .*private on alpha; public on beta.*policy set --private/)
  })

  it('suspects DNS before the firewall if a host name fails', () => {
    const adviceAt = (address: string): string =>
      JSON.stringify(
        diagnose({ ...healthy, ...seen(port('cluster', address, 'closed')) }).find(({ check }) => check === 'ports')
      )
    assert.match(
      adviceAt('beta.svc:9096'),
      /DNS may still have its old address.*beta\.svc resolves.*Otherwise, .*firewall/
    )
    for (const address of ['10.0.0.2:9096', '[fd00::2]:9096']) assert.doesNotMatch(adviceAt(address), /DNS/)
  })

  it('calls a peer slow that has answered only the checks, and advises neither another secret nor its removal', () => {
    const late = raft(peerB, 'beta', 'follower')
    const facts = {
      ...healthy,
      peers: [peer(peerA, 'alpha'), { ...peer(peerB, 'beta'), error: 'timeout' }],
      raft: [healthy.raft[0]!, { ...late, peer: { ...late.peer, error: 'timeout' } }]
    }
    assert.match(JSON.stringify(diagnose(facts)), /check that cluster\.secret/)
    const slow = JSON.stringify(diagnose({ ...facts, checks: [node(peerA, 'alpha'), node(peerB, 'beta')] }))
    assert.match(slow, /beta has the right secret, but responds slowly/)
    assert.doesNotMatch(slow, /check that cluster\.secret|peers rm/)
  })

  it('names a shared IPFS key instead of blaming the address, and accepts a shared Kubo', () => {
    const findings = (...addresses: string[]) =>
      diagnose({
        ...healthy,
        ...seen(port('ipfs', '10.0.0.2:4001', 'unconnected')),
        peers: healthy.peers.map((one, at) => ({
          ...one,
          ipfs: { id: 'same', addresses: [addresses[at]!], error: '' }
        }))
      }).filter(({ check }) => check === 'ipfs')
    const [cloned, ...others] = findings('/ip4/10.0.0.1/tcp/4001', '/ip4/10.0.0.2/tcp/4001')
    assert.deepEqual([cloned!.ok, others], [false, []])
    assert.match(cloned!.message, /alpha, beta have the same key \(same\)/)
    assert.match(cloned!.advice, /quorate-service init --new-ipfs-key/)
    const shared = findings('/ip4/10.0.0.1/tcp/4001', '/ip4/10.0.0.1/tcp/4001')
    assert.deepEqual(
      shared.map(({ ok, note }) => [ok, note]),
      [[true, true]]
    )
  })

  it('gives the ID in the command that removes a lost member whose name a new peer has', () => {
    const findings = (role: 'server' | 'client') =>
      diagnose({
        ...healthy,
        peers: [peer(peerA, 'alpha'), { ...peer(peerB, ''), error: 'no answer' }],
        members: [gossiped(peerA, 'alpha'), { ...gossiped(peerB, `alpha~${peerB.slice(-6)}`), status: 'failed', role }]
      }).filter(({ check, ok }) => check === 'members' && !ok)
    assert.match(findings('server')[0]!.advice, new RegExp(`quorate-ctl peers rm ${peerB}$`))
    assert.deepEqual(findings('client'), [])
  })

  it('does not say that all pins have their copies while some are being made, or were not counted', () => {
    const pinsWith = (facts: Partial<Facts>) =>
      diagnose({ ...healthy, ...facts }).find(({ check }) => check === 'pins')!
    assert.match(pinsWith(counted({ pin_queued: 2, pinning: 1 })).message, /3 copies are still being made/)
    assert.equal(pinsWith(counted({}, 'timeout')).unknown, true)
    assert.equal(pinsWith({ failures: { copies: 'timeout' } }).unknown, true)
  })

  it('says ok of the public network only if strangers have connected, and names a router that does not answer', () => {
    const says = (id: string, value: string) => ({ ...metric('', id, 0), value })
    const findings = diagnose({
      ...healthy,
      publicReach: [says(peerA, 'reached'), says(peerB, 'announced')],
      publicDetails: [says(peerA, '{"routers":["example.org"]}')]
    }).filter(({ check }) => check === 'public')
    assert.deepEqual(
      findings.map(({ unknown, warning }) => (warning ? 'warning' : unknown ? 'unknown' : 'ok')),
      ['ok', 'unknown', 'warning']
    )
    assert.equal(findings[2]!.message, 'alpha gets no response from these routers: example.org')
  })

  it('says why and for how long the removal of content waits, and ok only of a server that reports no doubt', () => {
    const { arrivedAtMs, peer: only } = healthy.raft[0]!
    const clocksWith = (more: Partial<RaftPeer>) =>
      diagnose({ ...healthy, raft: [{ arrivedAtMs, peer: { ...only, clockMs: now, ...more } }] }).find(
        ({ check }) => check === 'clocks'
      )!
    const jumped = clocksWith({ removalWaitMs: 90_000, trustedClockMs: now + 3 * 3_600_000 })
    assert.equal(jumped.warning, true)
    assert.match(jumped.message, /alpha is 3 hours behind .* waits for another 2 min/)
    assert.match(clocksWith({ removalWaitMs: 1 }).message, /alpha has no record .* waits for another 1 min/)
    assert.deepEqual(Object.keys(clocksWith({ removalWaitMs: 0 })), ['check', 'ok', 'message', 'advice'])
  })

  it('says that all is well, for each check', () => {
    const findings = diagnose(healthy)
    assert.deepEqual(
      findings.map(({ check, ok, unknown }) => [check, ok && !unknown]),
      ['ports', 'secret', 'members', 'versions', 'clocks', 'quorum', 'ipfs', 'disk', 'pins', 'backups'].map((check) => [
        check,
        true
      ])
    )
    assert.match(
      findings.find(({ check }) => check === 'quorum')!.message,
      /alpha is the leader.*writes stop if any server fails\. Add servers/
    )
  })

  it('gives a note instead of an ok for what is not good news', () => {
    const noted = (facts: Facts) => diagnose(facts).flatMap(({ check, ok, note }) => (ok && note ? [check] : []))
    assert.deepEqual(noted(healthy), ['quorum', 'backups'])
    assert.deepEqual(noted({ ...healthy, ...counted({ pinning: 1 }) }), ['quorum', 'pins', 'backups'])
  })

  it('shows the age of the last good backup, and fails if one is overdue', () => {
    const after = (hours: number) => {
      const record = {
        peer: peerB,
        version: 1,
        intervalMs: 3_600_000,
        sinceMs: 0,
        goodAtMs: Date.now() - hours * 3_600_000
      }
      const { ok, message, advice } = diagnose({
        ...healthy,
        backups: [{ ...metric('backups', peerA, 0), value: JSON.stringify([record]) }]
      }).at(-1)!
      return [ok, message, advice]
    }
    assert.deepEqual(after(1), [true, 'the last good backup is 60 min old, made by beta', ''])
    assert.deepEqual(after(5), [
      false,
      'the last good backup is 5 h old, made by beta; a backup is due every 60 min',
      'start one of the servers that have a backup schedule: beta'
    ])
  })

  it('warns of what the backups leave out, and fails while a target is damaged', () => {
    const nowMs = Date.now()
    const judge = (...records: object[]): string => {
      const whole = records.map((more, at) => ({
        ...{ peer: [peerB, peerA][at], version: 1, intervalMs: 3_600_000, sinceMs: 0, goodAtMs: nowMs - at },
        ...more
      }))
      const backups = [{ ...metric('backups', peerA, 0), value: JSON.stringify(whole) }]
      const { ok, warning, message, advice } = diagnose({ ...healthy, backups }).at(-1)!
      return `${warning ? 'warning' : ok ? 'ok' : 'problem'}: ${message}. ${advice}`
    }
    const all = ['names', 'services', 'tokens']
    const whole = { includes: all, saved: all, needed: all }
    assert.match(judge(whole), /^ok/)
    assert.match(judge({ includes: [], saved: [], needed: [] }), /^ok/)
    assert.match(
      judge({ ...whole, includes: ['services'] }),
      /^problem.*beta leave out the names.* tokens.*"with_names"/
    )
    assert.match(judge({ ...whole, includes: ['services'], omits: ['names', 'tokens'] }), /^ok/)
    assert.match(judge({ ...whole, saved: ['names', 'tokens'] }), /^warning.*leave out the registered services/)
    assert.match(judge(whole, { includes: ['names', 'tokens'] }), /^problem.*alpha leave out the registered services/)
    assert.match(judge({ ...whole, includes: ['names', 'services'] }), /^warning.*leave out the access tokens/)

    const verified = { targetId: 'one', atMs: 2, damagedFiles: 0, affectedPins: 0, coldFiles: 0 }
    const damaged = { verified: { ...verified, atMs: 1, damagedFiles: 1, affectedPins: 2 } }
    assert.match(judge({ verified: { ...verified, coldFiles: 3 } }), /^warning.*cold storage were not verified: 3/)
    assert.match(judge({ verified }, damaged), /^ok/, 'a later run has found the same target whole')
    assert.match(
      judge({ verified: { ...verified, targetId: 'two' } }, damaged),
      /^problem.*alpha has found 1 damaged file in its target, and 2 pins.*backup verify/
    )
  })

  it('finds each problem, and says what to do', () => {
    const [a, b] = healthy.peers as [Facts['peers'][number], Facts['peers'][number]]
    const alert = { ...metric('pin_errors', peerB, 0), value: '3 pins fail', triggeredAtMs: now }
    const cases: [string, Partial<Facts>, RegExp, RegExp][] = [
      [
        'ports',
        { closedPorts: [{ name: 'beta', address: '10.0.0.2:9096', reason: 'refused' }] },
        /beta cannot be reached at 10\.0\.0\.2:9096: refused/,
        /firewall/
      ],
      [
        'ports',
        seen(port('cluster', '10.0.0.2:9096', 'closed')),
        /alpha cannot reach the cluster port of beta at 10\.0\.0\.2:9096: connection refused/,
        /open TCP port 9096/
      ],
      ['ipfs', seen(port('ipfs', '[fd00::2]:4001', 'closed')), /IPFS port of beta at \[fd00::2\]:4001/, /port 4001/],
      ['ipfs', seen(port('ipfs', '10.0.0.2:4001', 'unconnected')), /is open, but/, /swarm key/],
      [
        'wan',
        seen(port('wan', '10.0.0.2:9196', 'closed')),
        /wide-area port of beta at 10\.0\.0\.2:9196/,
        /-advertise-wan/
      ],
      [
        'wan',
        { agent: { ...healthy.agent, joinErrors: [{ address: '10.0.0.9', error: 'refused', wan: true }] } },
        /alpha cannot join 10\.0\.0\.9 on port 9196: refused/,
        /wide-area port/
      ],
      [
        'members',
        { members: [gossiped(peerA, 'alpha')] },
        /beta is a member and responds, but gossip does not know it/,
        /join/
      ],
      ['members', { peers: [a] }, /gossip lists beta at 10\.0\.0\.2:9096 as alive, but it is not a member/, /info/],
      [
        'pins',
        { checks: [node(peerB, 'beta', { stalledPins: [{ cid: 'Qm1', idleMs: 20_000 }] })] },
        /beta has received no block of Qm1 for 20 s/,
        /status Qm1/
      ],
      ['secret', { peers: [a, { ...b, error: 'no answer' }] }, /does not respond/, /cluster\.secret/],
      ['versions', { peers: [a, { ...b, version: '2.0.0' }] }, /1\.0\.0 \(alpha\), 2\.0\.0 \(beta\)/, /upgrade/],
      [
        'clocks',
        { raft: [raft(peerA, 'alpha', 'leader'), raft(peerB, 'beta', 'follower', now + 60_000)] },
        /beta is 60 s ahead of the clock of alpha/,
        /NTP/
      ],
      [
        'quorum',
        { raft: [raft(peerA, 'alpha', 'candidate')] },
        /writes are blocked/,
        /--bootstrap .* recover only one server, once/
      ],
      [
        'quorum',
        { raft: [raft(peerA, 'alpha', 'candidate')], alerts: [{ ...alert, name: 'recovered', value: 'join beta' }] },
        /join beta/,
        /Do not run a second recovery on this peer/
      ],
      ['quorum', { agent: waiting, members: [] }, /two servers/, /join/],
      ['quorum', { agent: waiting }, /two servers/, /^this node has found servers, and will join automatically/],
      ['pins', counted({ cluster_error: 2 }), /beta cannot confirm 2 copies/, /the log of that peer/],
      ['pins', counted({ pin_error: 1 }), /1 copy failed/, /--filter error/],
      [
        'disk',
        { workers: [worker('collection', 'unknown origin')] },
        /alpha: garbage collection cannot run: unknown origin/,
        /ipfs gc/
      ],
      [
        'disk',
        { workers: [{ ...worker('collection', ''), lastError: { message: 'a block is missing', atMs: 1 } }] },
        /alpha: garbage collection cannot run: a block is missing/,
        /ipfs gc/
      ],
      ['disk', { workers: [worker('disk /a', 'it does not answer')] }, /alpha: disk \/a: it does not answer/, /Mount/],
      ['disk', { alerts: [{ ...alert, name: 'collection', value: 'refused' }] }, /beta: refused/, /ipfs gc/],
      [
        'ipfs',
        { peers: [a, { ...b, ipfs: { ...b.ipfs, error: 'refused' } }] },
        /beta does not respond: refused/,
        /Kubo/
      ],
      ['disk', { free: [metric('freespace', peerA, 5)] }, /alpha has only 5 B of its 105 B of storage free/, /ipfs gc/],
      ['disk', { free: [metric('freespace', peerA, 0)], used: [] }, /alpha has only 0 B of its 0 B/, /free space/],
      ['pins', { alerts: [alert] }, /beta: 3 pins fail/, /--filter error/]
    ]
    for (const [check, change, message, advice] of cases) {
      const found = diagnose({ ...healthy, ...change }).filter(({ ok }) => !ok)
      assert.deepEqual(
        found.map((finding) => finding.check),
        [check]
      )
      assert.match(found[0]!.message, message)
      assert.match(found[0]!.advice, advice)
    }
  })

  it('begins its advice for a full disk with the step that frees the most', () => {
    const trees = [
      { owner: '', presentBytes: 5, removedBytes: 20, holders: [peerA] },
      { owner: 'alice', presentBytes: 7, removedBytes: 30 }
    ]
    const judge = (diskUse: Partial<NonNullable<Facts['diskUse']>>, pinned = 90) =>
      diagnose({
        ...healthy,
        free: [metric('freespace', peerA, 5)],
        diskUse: { trees, pinnedBytes: { [peerA]: pinned }, hasTrash: false, ...diskUse }
      }).find(({ check }) => check === 'disk')!
    assert.match(judge({}).message, /alice has 7 B present and 30 B removed/)
    assert.match(judge({}).advice, /^delete 30 B[^;]*files purge --owner alice \/; delete 20 B[^;]*purge \/; .*ipfs gc/)
    assert.match(judge({}, 60).advice, /^delete unpinned blocks \(at least 40 B\)/)
    assert.doesNotMatch(judge({}, 60).advice, /pin purge/)
    assert.match(
      judge({ hasTrash: true }, 60).advice,
      /^delete unpinned blocks with quorate-ctl ipfs gc, and only if[^;]*pin purge/
    )
    assert.doesNotMatch(judge({ trees: [{ ...trees[0]!, holders: [peerB] }] }).advice, /files purge/)
  })

  it('does not suspect the secret of a peer that was stopped or whose port is closed', () => {
    const [a, b] = healthy.peers as [Facts['peers'][number], Facts['peers'][number]]
    const down: Facts = { ...healthy, peers: [a, { ...b, peername: '', error: 'no answer' }] }
    const member = (status: Facts['members'][number]['status']): Facts['members'][number] => ({
      ...{ name: 'beta', id: peerB, address: '10.0.0.2:9096', addresses: [], status, role: 'client' },
      ...{ build: '1.0.0', protocol: '1', datacenter: 'dc1', tags: {} }
    })
    const problems = (facts: Facts): string[] =>
      diagnose(facts)
        .filter(({ ok }) => !ok)
        .map(({ check, message }) => `${check}: ${message}`)
    assert.deepEqual(problems({ ...down, members: [gossiped(peerA, 'alpha'), member('left')] }), [])
    assert.deepEqual(
      problems({
        ...{ ...down, members: [gossiped(peerA, 'alpha'), member('failed')] },
        closedPorts: [{ name: 'beta', address: '10.0.0.2:9096', reason: 'refused' }]
      }),
      ['ports: beta cannot be reached at 10.0.0.2:9096: refused']
    )
    assert.deepEqual(problems({ ...down, members: [gossiped(peerA, 'alpha'), member('alive')] }), [
      'secret: beta does not respond to the other peers'
    ])
  })

  it('accepts a client that only dials out, as long as it answers', () => {
    const ports = [port('cluster', '192.168.1.2:9096', 'dial-out'), port('ipfs', '192.168.1.2:4001', 'dial-out')]
    const withClient = (state: NodeCheck['state']) =>
      diagnose({ ...healthy, checks: [node(peerA, 'alpha', { ports }), node(peerB, 'beta', { state })] })
    assert.ok(withClient('checked').every(({ ok }) => ok))
    assert.match(withClient('checked')[0]!.message, /Clients that only dial out: beta/)
    assert.match(withClient('silent')[0]!.message, /cannot reach the cluster port of beta/)
  })

  it('warns if owners exist and content can set cookies for the web page of any peer', () => {
    const warns = (page: string, content: string, more: Partial<Facts> = {}): boolean =>
      diagnose({
        ...healthy,
        hasOwners: true,
        checks: [node(peerA, 'alpha', { pageHosts: [page] }), node(peerB, 'beta', { contentHosts: [content] })],
        ...more
      }).some(({ warning, message }) => warning === true && message.includes(`beta serves content at ${content}`))
    const shared = ['10.0.0.1 10.0.0.1', 'nas nas', 'example.org ipfs.example.org', 'a.example.co.uk b.c.example.co.uk']
    const apart = ['10.0.0.1 10.1.0.1', '127.0.0.1 127.0.0.1', 'example.org my-example.org', 'a.co.uk b.co.uk']
    for (const pair of [...shared, ...apart])
      assert.equal(warns(...(pair.split(' ') as [string, string])), shared.includes(pair), pair)
    assert.ok(!warns('nas', 'nas', { hasOwners: false }))
    assert.ok(warns('127.0.0.1', 'ipfs.example.org', { calledHosts: ['example.org'] }))
  })

  it('calls unknown what it could not check', () => {
    const [a, b] = healthy.peers as [Facts['peers'][number], Facts['peers'][number]]
    const findings = diagnose({
      ...healthy,
      peers: [a, { ...b, error: 'no answer' }],
      failures: { alerts: 'not ready' }
    })
    const unknown = Object.fromEntries(
      findings.filter(({ unknown }) => unknown).map(({ check, message }) => [check, message])
    )
    assert.deepEqual(Object.keys(unknown), ['members', 'versions', 'ipfs', 'disk', 'pins'])
    assert.equal(unknown.disk, 'no problem found, but there is no information about beta')
    assert.equal(unknown.pins, 'not checked: not ready')
  })

  it('does not blame the servers for refusing a storing member', () => {
    const refused = { ...healthy, raft: [], failures: { raft: 'forbidden' } }
    const members = [{ ...gossiped(peerA, 'alpha'), role: 'client', storing: 'uncounted' } as const]
    const isUnknown = (facts: Facts) => diagnose(facts).find(({ check }) => check === 'quorum')!.unknown === true
    assert.deepEqual([isUnknown(refused), isUnknown({ ...refused, members })], [false, true])
  })

  it('gives up on a peer that accepts the connection and then hangs', { timeout: 10_000 }, async (t) => {
    const timeout = AbortSignal.timeout.bind(AbortSignal)
    t.mock.method(AbortSignal, 'timeout', () => timeout(20))
    await using silent = await FakePeer.start({ 'GET /agent': () => {} })
    const { code, out } = await run(silent, ['doctor'])
    assert.equal(code, 1)
    assert.match(out, /PROBLEM api +the peer does not respond: timed out/)
  })

  it('says how to start a peer that does not answer', async () => {
    const { code, out } = await run(undefined, ['--host', await deadHost(), 'doctor'])
    assert.equal(code, 1)
    assert.match(out, /PROBLEM api +the peer does not respond.*\n +→ start the peer with quorate-service daemon/)
  })
})
