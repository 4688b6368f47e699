/** What `doctor` and `add` say when a firewall blocks a port between separate hosts. The tests follow each other on one cluster. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { secret, until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutFirewall } from '../support/hosts.ts'

/** The manual promises an answer within this time. */
const DOCTOR_MS = 30_000

const doctor = (host: Host) => host.attempt('quorate-ctl doctor', { timeoutMs: DOCTOR_MS })

/** Asserts that `doctor` on each host fails with a line that matches. */
async function reports(hosts: readonly Host[], line: RegExp): Promise<void> {
  for (const { code, stdout, stderr } of await Promise.all(hosts.map(doctor))) {
    assert.match(stdout + stderr, line)
    assert.equal(code, 1)
  }
}

/** Refuses the packets to a port in both directions, as a firewall with a rule `reject` does. */
async function refuse(host: Host, port: number): Promise<void> {
  const chain = (hook: string, side: string): string =>
    `chain ${hook}s { type filter hook ${hook} priority filter; ${side} != lo tcp dport ${port} reject with tcp reset; };`
  await host.run('nft -f -', {
    input: `table inet block${port} { ${chain('input', 'iifname')} ${chain('output', 'oifname')} }`
  })
}

describe('blocked ports', { skip: await skipWithoutFirewall() }, () => {
  let bed: Bed
  let a: Host
  let b: Host
  let c: Host
  /** The only server of another datacenter. */
  let far: Host
  /** A client behind a router. */
  let home: Host

  /** Waits until `doctor` has checked everything and found nothing. */
  const healthy = (host: Host): Promise<string> =>
    until(`doctor on ${host.name} finds nothing`, async () => {
      const { code, stdout } = await doctor(host)
      assert.ok(code === 0 && !/^unknown/m.test(stdout), stdout)
      return stdout
    })

  before(async () => {
    bed = await Bed.create()
    a = await bed.host('a', { lan: '10.0.0.1/24' })
    b = await bed.host('b', { lan: '10.0.0.2/24' })
    c = await bed.host('c', { lan: '10.0.0.3/24' })
    far = await bed.host('far', { lan: '10.0.0.4/24' })
    const gateway = await bed.router('router', { outside: { lan: '10.0.0.5/24' }, inside: { home: '192.168.0.1/24' } })
    home = await bed.host('home', { home: '192.168.0.2/24' }, { gateway })
    await Promise.all([refuse(a, 9196), refuse(c, 4001)])
    const env = { CLUSTER_SECRET: secret() }
    const start = (host: Host, options: string) =>
      host.start(`quorate-service agent -data-dir=data ${options}`, { env }).ready()
    await Promise.all([
      ...[a, b, c].map((host) => start(host, '-server -bootstrap-expect=3 -retry-join=10.0.0.1 -retry-interval=1s')),
      start(far, '-server -bootstrap -datacenter=dc2 -retry-join-wan=10.0.0.1 -retry-interval-wan=1s')
    ])
    await start(home, '-retry-join=10.0.0.1')
  })
  after(() => bed.close())

  it('names ports that have refused connections from the start', async () => {
    await Promise.all([
      reports([a, c, home], /^PROBLEM ipfs .* the IPFS port of c at 10\.0\.0\.3:4001: connection refused/m),
      reports([far], /^PROBLEM wan +far cannot join 10\.0\.0\.1 on port 9196/m)
    ])
    await a.unblock(9196)
  })

  it('fails POST /add if holders that are up cannot make their copies', async () => {
    await c.run('head -c 200000 /dev/urandom > posted')
    const { status, body } = await c.http('http://127.0.0.1:9094/add?stream-channels=false', ['-F', 'file=@posted'])
    assert.notEqual(status, 200, body)
    await a.run(`quorate-ctl pin rm --no-status ${/Qm\w+/.exec(body)![0]}`)
  })

  it('lets add say which copies are missing and why, and ends the wait for them', async () => {
    // A smaller file would not need the blocked port, because its blocks travel between the peers themselves.
    const { code, stdout, stderr } = await c.attempt('head -c 200000 /dev/urandom > file && quorate-ctl add -Q file', {
      timeoutMs: DOCTOR_MS
    })
    assert.equal(code, 4)
    assert.match(stdout, /^Qm\w+\n$/)
    assert.match(stderr, /fewer copies than the minimum of 3\. 1 of 4 copies is confirmed: /)
    assert.match(
      stderr,
      /a has none, because a cannot reach the IPFS port of c at 10\.0\.0\.3:4001: connection refused/
    )

    const waited = await a.attempt(`quorate-ctl pin add --wait ${stdout}`, { timeoutMs: DOCTOR_MS })
    assert.equal(waited.code, 1)
    assert.match(waited.stderr, /cannot reach the IPFS port of c at 10\.0\.0\.3:4001/)
    await until('doctor reports the pin', async () =>
      (await doctor(a)).stdout.includes(`has received no block of ${stdout.trim()} for`)
    )
    await c.unblock(4001)
    await a.run(`quorate-ctl pin rm ${stdout}`)
  })

  it('finds nothing when all ports are open, although a client can only dial out', async () => {
    const [atServer] = await Promise.all([a, home, far].map(healthy))
    assert.match(atServer!, /^ok +ports .*Clients that only dial out: home$/m)
    assert.match(atServer!, /^ok +wan /m)
    assert.match(atServer!, /^ok +members .*\(4\)$/m)
  })

  it('names port 4001 when its packets are dropped, on that host and on another', async () => {
    await b.block(4001)
    await reports([a, b], /^PROBLEM ipfs .* the IPFS port of b at 10\.0\.0\.2:4001.*: no answer/m)
    await b.unblock(4001)
  })

  it('names port 9196 in both datacenters', async () => {
    await far.block(9196)
    await reports([a, far], /^PROBLEM wan .*far\.dc2 at 10\.0\.0\.4:9196/m)
    await far.unblock(9196)
  })

  it('names port 9096 on that host, on another and on a client', async () => {
    await a.block(9096)
    await reports([a, b, home], /^PROBLEM ports .* the cluster port of a at 10\.0\.0\.1:9096: no answer/m)
    await a.unblock(9096)
  })

  it('calls a peer that is down by its name, and its numbers unknown', async () => {
    await c.daemon.stop('SIGKILL')
    const added = await b.attempt('echo more > file && quorate-ctl add --rmin 4 --rmax 4 file')
    assert.match(added.stderr + added.stdout, /c has none, because .*:9096: connection refused|Passed over: c: /)
    assert.match(await b.run('quorate-ctl peers health'), /^c .* unknown .* peer c\b/im)
    const { stdout } = await b.attempt('curl -sN -m 3 "http://127.0.0.1:9094/events?types=stats"')
    const { peers } = JSON.parse(/^data: (.*"stats".*)$/m.exec(stdout)![1]!) as {
      peers: { peername: string; disk?: unknown }[]
    }
    const measured = peers.filter(({ disk }) => disk !== undefined).map(({ peername }) => peername)
    assert.deepEqual(measured.sort(), ['a', 'b', 'home'])
    await b.run('quorate-ctl peers rm --allow-loss c')
    assert.doesNotMatch(await b.run('quorate-ctl peers health'), /^c /m)
  })
})
