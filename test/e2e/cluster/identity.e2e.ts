/**
 * Peers that lost acknowledged data: a voter without its data, a voter whose disk was restored from an older copy, and a cluster that lost its
 * majority. The tests use the programs that users run. Everything happens without an operator, unless the test says otherwise.
 */

import assert from 'node:assert/strict'
import { access, cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, describe, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf, folderBytes, readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, initPeers, run, until } from '../support/daemon.ts'
import { PinLoad } from '../support/pin-load.ts'

const READY_MS = 60_000

/** Three peers with `init_peerset`. Their names in the configuration are their peer IDs alone. */
async function initPeersetCluster(): Promise<readonly Daemon[]> {
  const daemons = await initPeers(3)
  for (const daemon of daemons) {
    const file = join(daemon.folder, 'service.json')
    const config = JSON.parse(await readFile(file, 'utf8')) as { consensus: { raft: Record<string, unknown> } }
    config.consensus.raft.init_peerset = daemons.map(({ id }) => id)
    await writeFile(file, JSON.stringify(config, null, 2))
    const others = daemons.filter((other) => other !== daemon).map(({ address }) => address)
    await writeFile(join(daemon.folder, 'peerstore'), `${others.join('\n')}\n`)
  }
  for (const daemon of daemons) daemon.start()
  for (const daemon of daemons) await daemon.ready()
  return daemons
}

/** The name of a peer in the configuration. */
async function nameOf(daemon: Daemon): Promise<string> {
  const text = await readFile(join(daemon.folder, 'raft', 'group.json'), 'utf8')
  const { content } = JSON.parse(text) as { content: { name?: string } }
  return content.name ?? daemon.id
}

/** Waits until all peers vote, and each has every acknowledged pin, and no pin that was never requested. */
async function assertWhole(daemons: readonly Daemon[], load: PinLoad): Promise<void> {
  for (const daemon of daemons) {
    await until(`${daemon.name} sees all vote`, async () => {
      const { stdout } = await daemon.ctl('peers', 'ls')
      return (
        [...stdout.matchAll(/Sees (\d+) other peers/g)].filter(([, count]) => Number(count) === daemons.length - 1)
          .length === daemons.length
      )
    })
    const held = await until(`${daemon.name} has what was acknowledged`, async () => {
      const cids = await allocationsOf(daemon)
      return [...load.acknowledged].every((cid) => cids.has(cid)) && cids
    })
    for (const cid of held) assert.ok(load.asked.has(cid), `${daemon.name} has ${cid}, which nobody asked for`)
  }
}

const hasBackup = async (daemon: Daemon): Promise<boolean> =>
  (await readdir(daemon.folder)).some((name) => name.startsWith('raft.old.'))

for (const [how, make] of [
  ['of a fixed peerset', initPeersetCluster],
  ['that joined', () => bootstrapCluster(3)]
] as const) {
  describe(`a voter ${how} whose data is gone`, () => {
    let daemons: readonly Daemon[] = []
    after(() => cleanUp(daemons))

    it('comes back as a voter by itself under load, and nothing that was acknowledged is lost', async () => {
      daemons = await make()
      const [first, second, third] = daemons as [Daemon, Daemon, Daemon]
      const load = new PinLoad()
      await load.send(daemons, 60)
      const before = await nameOf(third)
      await third.stop('SIGKILL')
      await rm(join(third.folder, 'raft'), { recursive: true })
      const sending = load.send([first, second], 200)
      await third.start().ready(READY_MS)
      await sending
      assert.notEqual(await nameOf(third), before)
      assert.match(third.log, /rejoining the cluster as a learner/)
      await assertWhole(daemons, load)
      // The new voter counts: with it, another peer may be missing.
      await first.stop('SIGKILL')
      await load.send([third], 10)
      assert.ok(load.acknowledged.size > 200)
      await first.start().ready()
      await assertWhole(daemons, load)
    })

    it('does the same with nothing left but its identity, its configuration and its peerstore', async () => {
      const [first, , third] = daemons as [Daemon, Daemon, Daemon]
      const load = new PinLoad()
      for (const cid of await allocationsOf(first)) load.asked.add(cid)
      await third.stop('SIGKILL')
      for (const name of await readdir(third.folder)) {
        if (!['identity.json', 'service.json', 'peerstore'].includes(name)) {
          await rm(join(third.folder, name), { recursive: true })
        }
      }
      await third.start().ready(READY_MS)
      assert.match(third.log, /this peer is a member of cluster .* but its consensus data is missing/)
      await load.send(daemons, 30)
      await assertWhole(daemons, load)
    })
  })
}

describe('a voter whose disk was restored from an older copy', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('is known by it, votes no more as who it was, and comes back by itself', async () => {
    daemons = await bootstrapCluster(3)
    const [first, , third] = daemons as [Daemon, Daemon, Daemon]
    const load = new PinLoad()
    await load.send(daemons, 30)
    await third.stop()
    const copy = `${third.folder}.copy`
    await cp(third.folder, copy, { recursive: true })
    try {
      await third.start().ready()
      await load.send(daemons, 60)
      const before = await nameOf(third)
      await third.stop('SIGKILL')
      await rm(third.folder, { recursive: true })
      await rename(copy, third.folder)
      await third.start()
      await until('it learned that it is an older copy', () =>
        third.log.includes('the consensus data of this peer is outdated or incomplete')
      )
      await third.ready(READY_MS)
      assert.notEqual(await nameOf(third), before)
      assert.match(first.log, /older copy/)
      assert.ok(await hasBackup(third), 'what was put back is backed up')
      await load.send([third], 10)
      await assertWhole(daemons, load)
    } finally {
      await rm(copy, { recursive: true, force: true })
    }
  })

  it('is known also when all of the others were restarted since', async () => {
    const [, , third] = daemons as [Daemon, Daemon, Daemon]
    const load = new PinLoad()
    for (const cid of await allocationsOf(third)) load.asked.add(cid)
    await third.stop()
    const copy = `${third.folder}.copy`
    await cp(third.folder, copy, { recursive: true })
    try {
      await third.start().ready()
      await load.send(daemons, 30)
      const before = await nameOf(third)
      for (const daemon of daemons) assert.equal(await daemon.stop(), 0)
      await rm(third.folder, { recursive: true })
      await rename(copy, third.folder)
      for (const daemon of daemons) daemon.start()
      for (const daemon of daemons) await daemon.ready(READY_MS)
      await until('it has another name', async () => (await nameOf(third)) !== before)
      await third.ready(READY_MS)
      await assertWhole(daemons, load)
    } finally {
      await rm(copy, { recursive: true, force: true })
    }
  })
})

describe('a majority that was restored from older copies', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('is reported by the peer that has the newer pins, and doctor says how to bring them back', async () => {
    daemons = await bootstrapCluster(3)
    const [first, second, third] = daemons as [Daemon, Daemon, Daemon]
    const restored = [first, second]
    const load = new PinLoad()
    await load.send(daemons, 20)
    // As a snapshot of a virtual machine: the others have not seen a later start.
    for (const daemon of restored) {
      process.kill(daemon.pid!, 'SIGSTOP')
      await cp(daemon.folder, `${daemon.folder}.copy`, { recursive: true }).finally(() =>
        process.kill(daemon.pid!, 'SIGCONT')
      )
    }
    await load.send(daemons, 20)
    for (const daemon of daemons) await daemon.stop('SIGKILL')
    for (const { folder } of restored) {
      await rm(folder, { recursive: true })
      await rename(`${folder}.copy`, folder)
    }
    for (const daemon of restored) daemon.start()
    for (const daemon of restored) await daemon.ready()
    await load.send(restored, 5)
    // It would refuse the others if it had seen a later term. Whether there was one depends on the load of the machine.
    await rm(join(third.folder, 'raft', 'peers-seen.json'), { force: true })
    third.start()
    const { stdout } = await until('doctor reports it', async () => {
      const finished = await first.ctl('doctor')
      return finished.stdout.includes('writes that the other servers have lost') && finished
    })
    assert.match(stdout, /state export -f pins\.json.* pin import pins\.json.* state cleanup/)
    await third.stop()
    const pins = join(third.folder, 'pins.json')
    const state = (...words: string[]) => run(third.programs.service, ['--config', third.folder, 'state', ...words])
    assert.equal((await state('export', '-f', pins, '--stale')).code, 0)
    assert.equal((await first.ctl('pin', 'import', pins)).code, 0)
    assert.equal((await state('cleanup', '--force')).code, 0)
    await third.start().ready()
    await assertWhole(daemons, load)
  })
})

describe('a cluster that lost its majority', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))
  const load = new PinLoad()

  const recover = (daemon: Daemon, args: readonly string[], input = '') =>
    run(daemon.programs.service, ['--config', daemon.folder, 'recover', ...args], { input })

  it('tells what a peer holds, and changes nothing', async () => {
    daemons = await bootstrapCluster(3)
    const [first, second, third] = daemons as [Daemon, Daemon, Daemon]
    await load.send(daemons, 60)
    await Promise.all([second.stop('SIGKILL'), third.stop('SIGKILL'), first.stop()])
    const before = (await readdir(first.folder, { recursive: true })).sort()
    const { code, stdout } = await recover(first, ['--dry-run'])
    assert.equal(code, 0)
    assert.match(stdout, /Log ends at: +term \d+, entry \d+/)
    assert.match(stdout, /Pins: +60/)
    assert.deepEqual((await readdir(first.folder, { recursive: true })).sort(), before)
    const declined = await recover(first, ['--peers', `${first.id},${second.id},${third.id}`], 'n\n')
    assert.equal(declined.code, 1, 'nothing was done')
    assert.match(declined.stdout, /What other peers hold beyond that is lost/)
    assert.deepEqual((await readdir(first.folder, { recursive: true })).sort(), before)
  })

  it('refuses a recovery without the peer itself, with a stranger, and one without data', async () => {
    const [first, second] = daemons as [Daemon, Daemon, Daemon]
    const { code, stderr } = await recover(first, ['--peers', second.id, '--yes'])
    assert.equal(code, 1)
    assert.match(stderr, /name the servers that are left with --peers, this one among them/)
    const nonsense = await recover(first, ['--peers', `${first.id},nonsense`, '--yes'])
    assert.equal(nonsense.code, 1)
    assert.match(nonsense.stderr, /Cannot recover a cluster with "nonsense": it is no peer ID/)
    const stranger = '12D3KooWEZXjE41uU4EL2gpkAQeDXYok6wghN7wwNVPF5bwkaNfS'
    const strange = await recover(first, ['--peers', `${first.id},${stranger}`, '--yes'])
    assert.equal(strange.code, 1)
    assert.ok(strange.stderr.includes(`Cannot recover a cluster with ${stranger}: its members are`))
    assert.equal((await recover(first, [])).code, 1)
  })

  it('is there again from one peer, with all pins', async () => {
    const [first, second, third] = daemons as [Daemon, Daemon, Daemon]
    const { code, stdout } = await recover(first, ['--peers', `${first.id},${second.id},${third.id}`, '--yes'])
    assert.equal(code, 0)
    assert.match(stdout, /quorate-service daemon --bootstrap/)
    assert.ok(await hasBackup(first))
    // The command is repeated, as by a user who missed its output. The peer still remembers the others.
    const again = await recover(first, ['--peers', `${first.id},${second.id},${third.id}`, '--yes'])
    assert.equal(again.code, 0)
    await first.start().ready()
    await until('it says who is missing', () => first.log.includes('these peers have not rejoined yet'))
    assert.equal((await allocationsOf(first)).size, 60)
    await load.send([first], 10)
    await assertWhole([first], load)
  })

  it('does not listen to a peer of the old cluster, and lets it in when it asks', async () => {
    const [first, second, third] = daemons as [Daemon, Daemon, Daemon]
    second.start([], { CLUSTER_PEERWATCHINTERVAL: '500ms' })
    await until('the old member was told', () => second.log.includes('a peer refuses our messages'))
    assert.equal((await allocationsOf(first)).size, load.asked.size)
    const { code, stdout } = await first.ctl('peers', 'ls')
    assert.equal(code, 0)
    assert.ok(!stdout.includes(second.id))
    const command = `quorate-service daemon --bootstrap ${first.address}`
    await until('its log says how to join', () => second.log.includes(command))
    const report = await until('so does doctor', async () => {
      const doctor = await second.ctl('doctor')
      return doctor.stdout.includes(command) && doctor.stdout
    })
    assert.match(report, /^PROBLEM quorum +peer1 has been recovered/m)
    assert.doesNotMatch(report + second.log, /quorate-service recover/)
    await second.stop()
    await second.start(['--bootstrap', first.address]).ready()
    await third.start(['--bootstrap', first.address]).ready()
    await assertWhole(daemons, load)
    assert.ok((await hasBackup(second)) && (await hasBackup(third)))
    await access(join(second.folder, 'raft.old.0', 'group.json'))
    await first.stop()
    await load.send([second, third], 10)
    await first.start().ready()
    await assertWhole(daemons, load)
  })

  it('finishes a recovery that a crash cut short, and is no daemon before', async () => {
    const [alone] = await initPeers(1)
    daemons = [...daemons, alone!]
    await alone!.start().ready()
    await alone!.client.pin(absentCid(), {})
    await alone!.stop()
    assert.equal((await recover(alone!, ['--peers', alone!.id, '--yes'])).code, 0)
    // Restores the state after a crash in which the new log was complete, but not yet in its final place.
    await mkdir(join(alone!.folder, 'recovery'))
    await rename(join(alone!.folder, 'raft'), join(alone!.folder, 'recovery', 'raft'))
    alone!.start()
    assert.equal(await alone!.exited(), 1)
    assert.match(alone!.log, /a recovery of the cluster was interrupted/)
    const { code, stdout } = await recover(alone!, ['--peers', alone!.id])
    assert.equal(code, 0)
    assert.match(stdout, /is finished now/)
    await alone!.start().ready()
    assert.equal((await allocationsOf(alone!)).size, 1)
  })
})

describe('a cloned machine', () => {
  let daemons: readonly Daemon[] = []
  let cid = ''
  after(() => cleanUp(daemons))

  const KEY = join('ipfs', 'identity.key')
  const service = ({ programs, folder }: Daemon, ...args: string[]) =>
    run(programs.service, ['--config', folder, ...args])
  const joining = (): string[] => ['--join', `127.0.0.1:${daemons[0]!.swarmPort}`]
  const remove = (daemon: Daemon, ...names: string[]) =>
    Promise.all(names.map((name) => rm(join(daemon.folder, name), { recursive: true, force: true })))
  const ipfsFindings = async (): Promise<string> => (await daemons[0]!.ctl('doctor')).stdout

  async function assertRefused(
    daemon: Daemon,
    args: readonly string[],
    cause: RegExp,
    command = 'agent'
  ): Promise<void> {
    assert.equal(await daemon.start(args, {}, command).exited(), 1, daemon.log)
    assert.match(daemon.log, cause)
    assert.match(daemon.log, /quorate-service init --new-identity/)
  }

  it('is refused as a server and as a client, with or without its identity file', async () => {
    daemons = await initPeers(4)
    const [server, client, serverClone, clientClone] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await server.start().ready()
    await client.start(['--client', ...joining()]).ready()
    const file = join(server.folder, 'file')
    await writeFile(file, 'content of the original')
    cid = (await server.ctl('add', '--quieter', file)).stdout.trim()
    await untilStatus([server, client], cid, 'pinned')
    await Promise.all([client.stop(), server.stop()])
    // The clones keep their own configuration, because they need other ports.
    const filter = (path: string): boolean => !/(?:service\.json|ballast)$/.test(path)
    await cp(server.folder, serverClone.folder, { recursive: true, filter })
    await cp(client.folder, clientClone.folder, { recursive: true, filter })
    await Promise.all([server.start().ready(), client.start(joining()).ready()])

    await assertRefused(clientClone, joining(), /identity/)
    await remove(clientClone, 'identity.json')
    await assertRefused(clientClone, joining(), /IPFS key of this peer .* is in use by peer2/)
    await assertRefused(clientClone, ['--client', '--bootstrap', server.address], /IPFS key of this peer/, 'daemon')
    await remove(serverClone, 'identity.json')
    await assertRefused(serverClone, ['--server', ...joining()], /is that of peer/)
    await rename(join(serverClone.folder, 'raft'), join(serverClone.folder, 'moved'))
    await assertRefused(serverClone, ['--server', ...joining()], /IPFS key of this peer .* is in use by peer1/)
    await rm(join(serverClone.folder, 'raft'), { recursive: true, force: true })
    await rename(join(serverClone.folder, 'moved'), join(serverClone.folder, 'raft'))
    assert.equal((await Array.fromAsync(server.client.peers())).length, 2)
  })

  it('becomes a new peer whose copies count, even if the command was interrupted', async () => {
    const [server, , ...clones] = daemons as [Daemon, Daemon, Daemon, Daemon]
    assert.match((await service(server, 'init', '--new-identity', '-f')).stderr, /cannot lock/)
    for (const clone of clones) {
      // A folder in place of a temporary file ends the command half-way.
      await mkdir(join(clone.folder, `${KEY}.new`, 'blocker'), { recursive: true })
      assert.equal((await service(clone, 'init', '--new-identity', '-f')).code, 1)
      await assertRefused(clone, [], /was interrupted/)
      await remove(clone, `${KEY}.new`)
      const { code, stderr } = await service(clone, 'init', '--new-identity')
      assert.equal(code, 0, stderr)
      Object.assign(clone, { id: /new ID (\w+)/.exec(stderr)![1] })
      const packs = join(clone.folder, 'ipfs', 'packs')
      const before = await folderBytes(packs)
      await clone.start(joining()).ready()
      await untilStatus([clone], cid, 'pinned')
      assert.equal(String(await readContent(clone, cid)), 'content of the original')
      assert.ok(before > 0)
      assert.equal(await folderBytes(packs), before)
    }
    const roles = await Promise.all(clones.map(async ({ client }) => (await client.agent()).role))
    assert.deepEqual(roles, ['server', 'client'])
    await until('doctor is content', async () => /IPFS nodes respond and can reach/.test(await ipfsFindings()))
  })

  it('joins with the key of a lost peer, and starts as a member even when that peer is back', async () => {
    const [, client, , clone] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await Promise.all([client.stop('SIGKILL'), clone.stop()])
    await service(clone, 'init', '--new-identity', '-f')
    await cp(join(client.folder, KEY), join(clone.folder, KEY))
    await clone.start([...joining(), '--node', 'replacement']).ready()
    await client.start(joining()).ready()
    await until('doctor names the cause', async () =>
      /have the same key.*init --new-ipfs-key/s.test(await ipfsFindings())
    )
    await client.stop()
    assert.equal((await service(client, 'init', '--new-ipfs-key')).code, 0)
    await client.start(joining()).ready()
    await untilStatus([client], cid, 'pinned')
    assert.doesNotMatch(await ipfsFindings(), /same key/)
  })

  it('forms no cluster with another clone', async () => {
    const clones = await initPeers(2)
    const [original] = daemons as [Daemon]
    daemons = [...daemons, ...clones]
    for (const clone of clones) await cp(join(original.folder, KEY), join(clone.folder, KEY))
    const retry = ['--retry-join', `127.0.0.1:${clones[0]!.swarmPort}`, '--retry-interval', '500ms']
    for (const clone of clones) clone.start(['--server', '--bootstrap-expect', '2', ...retry])
    const refused = await until('one is refused', () => clones.find(({ log }) => /IPFS key of this peer/.test(log)))
    await Promise.all(clones.map((clone) => clone.stop()))
    await service(refused, 'init', '--new-ipfs-key')
    for (const clone of clones) clone.start(['--server', '--bootstrap-expect', '2', ...retry])
    for (const clone of clones) await clone.ready()
  })
})
