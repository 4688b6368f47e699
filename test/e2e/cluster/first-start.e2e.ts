/** What goes wrong when a cluster is started for the first time, and what the peers say of it. There must never be two clusters. */

import assert from 'node:assert/strict'
import { appendFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as real from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { after, describe, it } from '../../platform/suite.ts'
import { cleanUp, Daemon, defaultPrograms, freePort, initPeers, run, until } from '../support/daemon.ts'

const READY = 'READY **'

/** Writes what an operator would: `init_peerset`, and addresses of others into the peerstore. */
async function configure(daemon: Daemon, peerset: readonly Daemon[], peerstore: readonly Daemon[]): Promise<void> {
  const file = join(daemon.folder, 'service.json')
  const config = JSON.parse(await readFile(file, 'utf8')) as { consensus: { raft: Record<string, unknown> } }
  config.consensus.raft.init_peerset = peerset.map(({ id }) => id)
  await writeFile(file, JSON.stringify(config))
  await writeFile(join(daemon.folder, 'peerstore'), peerstore.map(({ address }) => `${address}\n`).join(''))
}

/** How many members each member sees, as one peer lists them. */
async function membersSeenBy(daemon: Daemon): Promise<readonly number[]> {
  const { stdout } = await daemon.ctl('peers', 'ls')
  return [...stdout.matchAll(/Sees (\d+) other peers/g)].map((match) => Number(match[1]))
}

async function secretOf(daemon: Daemon): Promise<string> {
  const config = JSON.parse(await readFile(join(daemon.folder, 'service.json'), 'utf8')) as {
    cluster: { secret: string }
  }
  return config.cluster.secret
}

/** A folder for the PATH with a `quorate-ctl` that talks to this peer. */
async function programFolder(daemon: Daemon): Promise<string> {
  const folder = join(daemon.folder, 'bin')
  await mkdir(folder)
  const words = [...daemon.programs.ctl, '--host', `/ip4/127.0.0.1/tcp/${daemon.apiPort}`]
  await writeFile(join(folder, 'quorate-ctl'), `#!/bin/sh\nexec ${words.join(' ')} "$@"\n`, { mode: 0o755 })
  return folder
}

describe('the first start of three peers that know of each other', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('makes one cluster when init_peerset was forgotten on one, which refuses and names the difference', async () => {
    daemons = await initPeers(4)
    const three = daemons.slice(0, 3)
    const [first, second, forgetful] = three as [Daemon, Daemon, Daemon]
    for (const daemon of three) await configure(daemon, daemon === forgetful ? [] : three, three)
    await appendFile(join(first.folder, 'peerstore'), '/ip4/10.0.0.300/tcp/9096\n')
    for (const daemon of three) daemon.start()
    assert.equal(await forgetful.exited(), 1)
    assert.match(forgetful.log, new RegExp(`Missing here: .*(${first.id}|${second.id}).* Missing there: none`))
    assert.ok(!forgetful.log.includes(READY), forgetful.log)
    assert.ok(!(await readdir(forgetful.folder)).includes('raft'), 'nothing is written')
    await Promise.all([first.ready(), second.ready()])
    assert.match(first.log, /peerstore has a line that is no address.* line=4/)
  })

  it('lets that one in once it has the same list', async () => {
    const three = daemons.slice(0, 3)
    await configure(three[2]!, three, three)
    await three[2]!.start().ready()
    await until('all see two others', async () => (await membersSeenBy(three[0]!)).join() === '2,2,2')
  })

  it('is over: a list that is changed afterwards has no effect, and the log says so', async () => {
    const [first, second, third] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await third.stop()
    await configure(third, [second, third], [first])
    await third.start().ready()
    assert.match(third.log, /init_peerset has no effect/)
    await until('all see two others', async () => (await membersSeenBy(first)).join() === '2,2,2')
  })

  it('is over for a fourth whose init_peerset names them: it is told how to join', async () => {
    const [first, , , fourth] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await configure(fourth, daemons, [first])
    fourth.start()
    assert.equal(await fourth.exited(), 1)
    assert.ok(
      fourth.log.includes(`To join that cluster, start this peer with --bootstrap ${first.address}`),
      fourth.log
    )
  })

  it('lets that one join', async () => {
    const [first, , , fourth] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await configure(fourth, [], [])
    await fourth.start(['--bootstrap', first.address]).ready()
    await until('all see three others', async () => (await membersSeenBy(first)).join() === '3,3,3,3')
  })

  it('does not hide that a majority is missing', async () => {
    const [first, second, third, fourth] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await Promise.all([third.stop('SIGKILL'), fourth.stop('SIGKILL')])
    await until('only one other is seen', async () => (await membersSeenBy(first)).join() === '1,1')
    const { code, stdout } = await first.ctl('add', join(first.folder, 'service.json'))
    assert.notEqual(code, 0)
    assert.match(stdout, /^An error occurred:[\s\S]*2 of 4 voters reachable, 3 needed/)

    const fifth = await Daemon.init({ name: 'peer5', env: { CLUSTER_SECRET: await secretOf(first) } })
    daemons = [...daemons, fifth]
    const before = await readdir(fifth.folder)
    const ofEveryStart = ['ballast', 'cluster.lock', 'formats.json', 'ipfs', 'last-start.json', 'libp2p', 'policy.json']
    fifth.start(['--bootstrap', second.address])
    assert.equal(await fifth.exited(), 1)
    assert.match(
      fifth.log,
      /cannot join a cluster; nothing on this peer was changed.*2 of 4 voters reachable, 3 needed/
    )
    assert.deepEqual(
      (await readdir(fifth.folder)).filter((name) => !ofEveryStart.includes(name)),
      before
    )
    assert.deepEqual(await readdir(join(fifth.folder, 'ipfs')), ['formats.json'])
  })
})

real.it('a peer that ran alone joins with all pins there, and its old pins are a command away', async (t) => {
  const [first, second] = (await initPeers(2)) as [Daemon, Daemon]
  t.after(() => cleanUp([first, second]))
  await Promise.all([first.start().ready(), second.start().ready()])
  const { stdout: old } = await second.ctl(
    'add',
    '--quieter',
    '--name',
    `it's "mine" \\ now`,
    join(second.folder, 'service.json')
  )
  await second.stop()
  const { stdout: added } = await first.ctl('add', '--quieter', join(first.folder, 'service.json'))

  await second.start(['--bootstrap', first.address]).ready()
  assert.match((await second.ctl('pin', 'ls')).stdout, new RegExp(added.trim()))
  const [, command] = /the new one may lack: 1\. .*To pin them in the new cluster: (.*)/.exec(second.log) ?? []
  assert.ok(command !== undefined, second.log)
  const bin = await programFolder(second)
  const { code, stderr } = await run(['sh', '-c', command], [], { env: { PATH: `${bin}:${process.env.PATH}` } })
  assert.equal(code, 0, stderr)
  const { pin } = await first.client.allocation(old.trim())
  assert.equal(pin.name, `it's "mine" \\ now`)
})

describe('a first start that failed', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('leaves nothing behind that outlasts a corrected init_peerset', async () => {
    daemons = await initPeers(3)
    const [first, second, stranger] = daemons as [Daemon, Daemon, Daemon]
    await configure(first, [first, stranger], [second])
    first.start([], { CLUSTER_RAFT_WAITFORLEADERTIMEOUT: '1s' })
    assert.equal(await first.exited(), 1)
    assert.match(first.log, new RegExp(`1 of 2 voters reachable, 2 needed. Missing: ${stranger.id}`))
    for (const daemon of [first, second]) await configure(daemon, [first, second], [first, second])
    for (const daemon of [first, second]) daemon.start()
    for (const daemon of [first, second]) await daemon.ready()
    assert.deepEqual(await membersSeenBy(first), [1, 1])
  })
})

describe('a peer without init_peerset whose peerstore names others', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('waits for them, and says how to go on without them', async () => {
    daemons = await initPeers(2)
    const [first, second] = daemons as [Daemon, Daemon]
    for (const daemon of daemons) await configure(daemon, [], [first, second])
    first.start()
    await until('it says what it waits for', () => first.log.includes('--bootstrap-single'))
    assert.ok(first.log.includes(second.id), first.log)
    assert.ok(!first.log.includes(READY), first.log)
  })

  it('starts no cluster when the other has none either', async () => {
    const [first, second] = daemons as [Daemon, Daemon]
    assert.deepEqual(await Promise.all([first.exited(), second.start().exited()]), [1, 1])
    for (const [daemon, other] of [
      [first, second],
      [second, first]
    ] as const) {
      assert.match(daemon.log, new RegExp(`Missing here: ${other.id}`))
    }
  })

  it('starts one with --bootstrap-single, and the other finds out', async () => {
    const [first, second] = daemons as [Daemon, Daemon]
    await first.start(['--bootstrap-single']).ready()
    second.start()
    assert.equal(await second.exited(), 1)
    assert.ok(second.log.includes(`start this peer with --bootstrap ${first.address}`), second.log)
  })
})

describe('a first start that is killed again and again', () => {
  let daemons: readonly Daemon[] = []
  real.after(() => cleanUp(daemons))

  real.it('succeeds in the end', async () => {
    daemons = await initPeers(3)
    for (const daemon of daemons) await configure(daemon, daemons, daemons)
    for (const waitMs of [1000, 1600, 2200]) {
      for (const daemon of daemons) daemon.start()
      // Not a wait for a condition: the point is to hit whatever the peers are doing.
      await delay(waitMs)
      await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')))
    }
    for (const daemon of daemons) daemon.start()
    for (const daemon of daemons) await daemon.ready()
    await until('all see two others', async () => (await membersSeenBy(daemons[0]!)).join() === '2,2,2')
  })
})

describe('a peer whose Kubo daemon is down', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('says so when it is READY, in peers ls, and in place of "added"', async () => {
    daemons = await initPeers(1, { initArgs: ['--ipfs', `/ip4/127.0.0.1/tcp/${await freePort()}`] })
    const [peer] = daemons as [Daemon]
    await peer.start().ready()
    assert.match(peer.log, /READY \*\*, but its IPFS node does not answer/)
    assert.match((await peer.ctl('peers', 'ls')).stdout, /IPFS ERROR: .*ECONNREFUSED/)
    const { code, stdout } = await peer.ctl('add', join(peer.folder, 'service.json'))
    assert.notEqual(code, 0)
    assert.match(stdout, /^An error occurred:[\s\S]*cannot reach Kubo/)
  })
})

it('a daemon without a configuration says how to make one, and creates nothing', async () => {
  const folder = join(tmpdir(), 'quorate-e2e-no-such-folder')
  const { code, stderr } = await run(defaultPrograms.service, ['--config', folder, 'daemon'])
  assert.equal(code, 1)
  assert.ok(stderr.includes(`there is no configuration in ${folder}: create one with`), stderr)
  await assert.rejects(readdir(folder), { code: 'ENOENT' })
})
