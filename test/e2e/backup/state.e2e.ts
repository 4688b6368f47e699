/**
 * `quorate-service state`: the content of a backup of a running peer or after `kill -9`, and the effects of a restore. If `ipfs-cluster-service` is
 * installed, files are exchanged with it.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as real from 'node:test'
import { createClient } from '@quorate/client'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, type Finished, freePort, run, until } from '../support/daemon.ts'
import { ipfsClusterFolder } from '../support/ipfs-cluster-folder.ts'
import { statusOf } from '../support/leader.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { PinLoad } from '../support/pin-load.ts'

const state = (daemon: Daemon, ...words: string[]): Promise<Finished> =>
  run(daemon.programs.service, ['--config', daemon.folder, 'state', ...words])

const cidsIn = (text: string): Set<string> =>
  new Set(
    text
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => (JSON.parse(line) as { cid: string }).cid)
  )

async function exported(daemon: Daemon): Promise<Set<string>> {
  const { code, stdout, stderr } = await state(daemon, 'export', '--stale')
  assert.equal(code, 0, stderr)
  return cidsIn(stdout)
}

const pinLine = (cid: string, name = ''): string =>
  `${JSON.stringify({ replication_factor_min: -1, replication_factor_max: -1, name, mode: 'recursive', cid, type: 'pin', max_depth: -1 })}\n`

// The simulated network does not tell two addresses with the same port apart.
real.it('commands find a peer whose API --client-addr has moved, and never take another peer for it', async (t) => {
  const moved = await Daemon.init({ name: 'moved' })
  const configured = `/ip4/127.0.0.1/tcp/${moved.apiPort}`
  const other = await Daemon.init({ name: 'other', env: { CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: configured } })
  const service = createServer((request, response) => {
    const pin = {
      requestid: '1',
      status: 'pinned',
      created: '2026-01-01T00:00:00Z',
      pin: { cid: migrated },
      delegates: []
    }
    const results = request.url!.includes('before=') ? [] : [pin]
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ count: results.length, results }))
  })
  t.after(() => cleanUp([moved, other]))
  t.after(() => service.close())
  const [own, migrated] = [absentCid(), absentCid()]
  await once(service.listen(0, '127.0.0.1'), 'listening')
  await Promise.all([moved.start(['--client-addr', '127.0.0.2']).ready(), other.start().ready()])
  const address = `/ip4/127.0.0.2/tcp/${moved.apiPort}`
  await createClient({ multiaddr: address }).pin(own)
  assert.deepEqual(await exported(moved), new Set([own]))

  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
  const command = (words: string, env = {}): Promise<Finished> =>
    run(moved.programs.service, ['--config', moved.folder, ...words.split(' ')], { env: { QUORATE_HOST: '', ...env } })
  const migrate = `migrate pinning-service ${url} --yes --wait 0s`
  const { stderr } = await command(migrate)
  assert.deepEqual(await exported(moved), new Set([own, migrated]), stderr)
  for (const words of ['state export', migrate])
    assert.match((await command(`${words} --client-addr 127.0.0.1`)).stderr, /^Unknown argument.*client-addr/)

  // A daemon of an earlier release does not record its address.
  await rm(join(moved.folder, 'last-start.json'))
  for (const words of ['state export', migrate]) {
    const refused = await command(words)
    assert.deepEqual([refused.code, refused.stdout], [1, ''])
    assert.match(refused.stderr, new RegExp(`${configured} is the API of another peer, ${other.id}`))
  }
  const named = await command('state export', { CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: address })
  assert.deepEqual(cidsIn(named.stdout), new Set([own, migrated]))
  assert.deepEqual(await exported(other), new Set())
})

it('a running peer exports a replaced pin that waits for its successor', async (t) => {
  const port = await freePort()
  const env = { CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
  const daemon = await Daemon.init({ name: 'replacing', env })
  t.after(() => cleanUp([daemon]))
  await daemon.start().ready()
  const [old, next] = [absentCid(), absentCid()]
  await daemon.client.pin(old)
  await fetch(`http://127.0.0.1:${port}/pins/${old}`, { method: 'POST', body: JSON.stringify({ cid: next }) })
  assert.deepEqual(await allocationsOf(daemon, 'linearizable'), new Set([next]))
  assert.deepEqual(await exported(daemon), new Set([old, next]))
})

describe('a backup', () => {
  let daemons: readonly Daemon[] = []
  let folder: string
  /** The pins that each peer has acknowledged. */
  const loads = [new PinLoad(), new PinLoad(), new PinLoad()]
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-state-'))
    daemons = await bootstrapCluster(3)
  })
  after(async () => {
    await cleanUp(daemons)
    await rm(folder, { recursive: true, force: true })
  })

  it('of a running peer holds what any peer has acknowledged', async () => {
    await Promise.all(loads.map((load, at) => load.send([daemons[at]!], 50)))
    const file = join(folder, 'running.json')
    const { code, stderr } = await state(daemons[1]!, 'export', '-f', file)
    assert.equal(code, 0, stderr)
    assert.match(stderr, /150 pins written to /)
    assert.deepEqual(
      cidsIn(await readFile(file, 'utf8')),
      new Set(loads.flatMap(({ acknowledged }) => [...acknowledged]))
    )
  })

  it('of a peer after kill -9 holds all that this peer acknowledged, and of the one whose log ends last all there is', async () => {
    const sent = loads.map((load, at) => load.send([daemons[at]!], 200))
    await Promise.all(loads.map((load) => load.acknowledgedMore(30)))
    assert.ok(
      loads.some(({ pendingCount }) => pendingCount > 0),
      'the kill came too late to hit anything'
    )
    await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')))
    await Promise.all(sent)
    const unasked = await state(daemons[0]!, 'export')
    assert.deepEqual([unasked.code, cidsIn(unasked.stdout)], [4, await exported(daemons[0]!)], unasked.stderr)
    const sizes: number[] = []
    let best = new Set<string>()
    for (const [at, daemon] of daemons.entries()) {
      const pins = await exported(daemon)
      const missing = [...loads[at]!.acknowledged].filter((cid) => !pins.has(cid))
      assert.deepEqual(missing, [], `${daemon.name} acknowledged ${missing.length} pins that it did not export`)
      sizes.push(pins.size)
      if (pins.size > best.size) best = pins
    }
    // The load consists only of new pins, so the longest log has the most of them.
    for (const { acknowledged } of loads) for (const cid of acknowledged) assert.ok(best.has(cid), `${sizes}: ${cid}`)
  })

  it('that cannot be read is refused, and changes nothing', async () => {
    const file = join(folder, 'bad.json')
    await writeFile(file, `${pinLine(absentCid())}{"cid":"nonsense"}\n`)
    const before = await exported(daemons[0]!)
    const { code, stderr } = await state(daemons[0]!, 'import', '--force', file)
    assert.equal(code, 1)
    assert.match(stderr, /^Pin 2 of .*bad\.json cannot be imported: cannot decode pin\.cid: invalid CID "nonsense"/)
    const missing = await state(daemons[0]!, 'import', '--force', join(folder, 'missing.json'))
    assert.equal(missing.code, 1)
    assert.match(missing.stderr, /^ENOENT: no such file or directory, open '.*missing\.json'\n$/)
    assert.deepEqual(await exported(daemons[0]!), before)
  })

  it('takes the place of the pins of all peers once it is imported at one, and the members stay', async () => {
    const [first, second] = daemons as [Daemon, Daemon]
    const cids = Array.from({ length: 3_000 }, absentCid)
    const file = join(folder, 'pins.json')
    await writeFile(file, cids.map((cid) => pinLine(cid, 'restored')).join(''))
    const declined = await run(second.programs.service, ['--config', second.folder, 'state', 'import', file], {
      input: 'n\n'
    })
    assert.equal(declined.code, 0)
    assert.notDeepEqual(await exported(second), new Set(cids))
    const { code, stderr } = await state(second, 'import', '--force', file)
    assert.equal(code, 0, stderr)
    // The state can be inspected before the peer is started.
    assert.deepEqual(await exported(second), new Set(cids))
    for (const daemon of daemons) daemon.start()
    for (const daemon of daemons) await daemon.ready()
    for (const daemon of daemons) {
      await until(`${daemon.name} has the pins of the file and no others`, async () => {
        const found = await allocationsOf(daemon)
        return found.size === cids.length && cids.every((cid) => found.has(cid))
      })
    }
    const members = await statusOf(first)
    assert.deepEqual(members.map(({ id }) => id).sort(), daemons.map(({ id }) => id).sort())
    assert.ok(members.every(({ voice }) => voice === 'voter'))
    const { pin } = await first.client.allocation(cids[0]!)
    assert.equal(pin.name, 'restored')
  })

  it('does not remove a website, or pins that are asked for again while it waits on a stopped server', async () => {
    const [first, second] = daemons as [Daemon, Daemon]
    const [again, named, dropped, imported] = [absentCid(), absentCid(), absentCid(), absentCid()]
    const [old, live] = ['bafkqaalb', 'bafkqaalc']
    for (const cid of [again, named, dropped]) await first.client.pin(cid)
    for (const label of ['www', 'docs']) await first.client.names.create(label)
    await first.client.names.publish('docs', `/ipfs/${named}/docs`)
    for (const cid of [old, live]) await first.client.versions.publish('www', cid)
    await second.stop()
    const [file, list] = [join(folder, 'older.json'), join(folder, 'again.txt')]
    await Promise.all([writeFile(file, pinLine(imported)), writeFile(list, `${again}\n`)])
    assert.equal((await state(second, 'import', '--force', file)).code, 0)
    for (const done of await Promise.all([first.ctl('pin', 'import', list), first.ctl('name', 'rollback', 'www')]))
      assert.equal(done.code, 0, done.stderr)
    await second.start().ready()
    assert.deepEqual(await allocationsOf(first, 'linearizable'), new Set([again, named, old, live, imported]))
  })

  it('is kept when a peer is cleaned up, which then begins alone and without pins', async () => {
    const daemon = daemons[2]!
    const refused = await state(daemon, 'cleanup', '--force')
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /cannot lock/)
    await Promise.all(daemons.map((one) => one.stop()))
    const { code, stderr } = await state(daemon, 'cleanup', '--force')
    assert.equal(code, 0)
    assert.match(stderr, /What was here is in .*raft\.old\.0/)
  })
})

describe('the folder of an IPFS Cluster peer', () => {
  const daemons: Daemon[] = []
  after(() => cleanUp(daemons))

  it('gives its pins away by export, cleanup and import', async () => {
    const { daemon } = await ipfsClusterFolder()
    daemons.push(daemon)
    const raft = join(daemon.folder, 'raft')
    const snapshot = join(raft, 'snapshots', '2-10-1700000000000')
    await mkdir(snapshot, { recursive: true })
    await writeFile(join(raft, 'raft.db'), 'a log of another kind')
    // One pin on every peer, in the format of ipfs-cluster-service 1.1.
    const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
    const key = 'AFKREIGH2AKISCAILDCQABSYG3DFR6CHU3FGPREGIYMSCK7E7AQA4S52ZY'
    const pin = Buffer.from('100120013207080110011a016e38808cd9ad06', 'hex')
    const entry = Buffer.concat([
      Buffer.from([0x82, 0xa1, 0x6b, 0xda, 0, key.length]),
      Buffer.from(key),
      Buffer.from([0xa1, 0x76, 0xa0 | pin.length]),
      pin
    ])
    await writeFile(join(snapshot, 'state.bin'), entry)
    await writeFile(join(snapshot, 'meta.json'), JSON.stringify({ Index: 10, Term: 2, Size: entry.length }))
    const file = join(daemon.folder, 'pins.json')
    for (const words of [
      ['export', '-f', file],
      ['cleanup', '--force'],
      ['import', '--force', file]
    ]) {
      const { code, stderr } = await state(daemon, ...words)
      assert.equal(code, 0, stderr)
    }
    await daemon.start().ready()
    const { pin: found } = await daemon.client.allocation(cid)
    assert.deepEqual([found.name, found.replicationFactorMin, found.timestampMs], ['n', -1, 1_706_444_288_000])
  })
})

const theirs = outsideProgram('ipfs-cluster-service')

describe('ipfs-cluster-service', { skip: theirs.skip }, () => {
  let daemon: Daemon
  let folder: string
  real.before(async () => {
    daemon = await Daemon.init({ name: 'peer1' })
    folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-exchange-'))
  })
  real.after(async () => {
    await cleanUp([daemon])
    await rm(folder, { recursive: true, force: true })
  })

  const succeeds = async (finished: Promise<Finished>): Promise<string> => {
    const { code, stdout, stderr } = await finished
    assert.equal(code, 0, stderr)
    return stdout
  }
  const cluster = (path: string, ...words: string[]): Promise<string> =>
    succeeds(run(theirs.command, words, { env: { IPFS_CLUSTER_PATH: path } }))
  const pinsIn = (text: string): Map<string, unknown> =>
    new Map(
      text
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => JSON.parse(line) as { cid: string; metadata: object | null })
        // It writes null for no metadata.
        .map((pin) => [pin.cid, { ...pin, metadata: pin.metadata ?? {} }])
    )
  /** Prints only what differs. */
  const assertSame = (actual: Map<string, unknown>, expected: Map<string, unknown>): void => {
    assert.equal(actual.size, expected.size)
    for (const [cid, pin] of expected) assert.deepEqual(actual.get(cid), pin)
  }

  real.it('reads the export of a peer, and the peer reads its export, with every option of a pin', async () => {
    const [other, cid] = [daemon.id, absentCid()]
    await daemon.start().ready()
    const { client } = daemon
    await client.pin(cid)
    await client.pin(absentCid(), { name: 'ä "name"', metadata: { key: 'value', empty: '' }, mode: 'direct' })
    await client.pin(absentCid(), { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [other] })
    await client.pin(absentCid(), { expireAtMs: Date.parse('2100-01-02T03:04:05Z') })
    await client.pin(absentCid(), { origins: [`/ip4/127.0.0.1/tcp/4001/p2p/${other}`] })
    await client.pin(absentCid(), { pinUpdate: cid })
    for (let n = 0; n < 100; n++) await client.pin(absentCid(), { name: `pin ${n}` })
    await daemon.stop('SIGKILL')
    const ours = await succeeds(state(daemon, 'export'))
    assert.equal(pinsIn(ours).size, 106)

    const path = join(folder, 'cluster')
    await cluster(path, 'init', '--consensus', 'raft')
    await writeFile(join(folder, 'ours.json'), ours)
    await cluster(path, 'state', 'import', '--force', join(folder, 'ours.json'))
    const back = await cluster(path, 'state', 'export')
    assertSame(pinsIn(back), pinsIn(ours))

    await writeFile(join(folder, 'theirs.json'), back)
    await succeeds(state(daemon, 'cleanup', '--force'))
    await succeeds(state(daemon, 'import', '--force', join(folder, 'theirs.json')))
    assertSame(pinsIn(await succeeds(state(daemon, 'export'))), pinsIn(ours))
  })

  real.it('leaves a folder from which a peer exports the same pins', async () => {
    const path = join(folder, 'cluster')
    const { code, stdout, stderr } = await run(daemon.programs.service, ['--config', path, 'state', 'export'])
    assert.equal(code, 0, stderr)
    assertSame(pinsIn(stdout), pinsIn(await cluster(path, 'state', 'export')))
  })
})
