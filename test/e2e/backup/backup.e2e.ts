/** Backs up three peers to a folder and to a real S3 server, destroys them, and restores. The tests build on each other. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createBackup } from '../../../packages/backup/src/create/create-backup.ts'
import { readCar } from '../../../packages/backup/src/format/car-file.ts'
import type { Target } from '../../../packages/backup/src/ports.ts'
import { openTarget } from '../../../packages/backup/src/targets/open-target.ts'
import { generateIdentity } from '../../../packages/backup/test/support/identity.ts'
import { MemorySource } from '../../../packages/backup/test/support/memory-source.ts'
import { targetSuite } from '../../../packages/backup/test/targets/target-suite.ts'
import { whyNoNamespaces } from '../../nemesis/sandbox.ts'
import { absentCid, readContent } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, defaultPrograms, freePort, run, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { S3Server, withoutS3 } from '../support/s3.ts'

const MB = 1_000_000
const [age, ageKeygen] = [outsideProgram('age'), outsideProgram('age-keygen')]
const withoutNamespaces = (await whyNoNamespaces()) ?? false

/** Makes two backups. Only the first needs 3.5 MB, of which a part shares its file with a needed block if `isShared`. */
async function fillForPrune(target: Target, { isShared = true } = {}): Promise<void> {
  const source = new MemorySource()
  const create = () => createBackup({ source, target }, { carBytes: MB }, new AbortController().signal)
  for (const letter of 'abcdefg') source.pin(source.leaf(letter.repeat(MB / 2)))
  const kept = source.leaf('kept')
  if (isShared) source.pin(kept)
  await create()
  source.pins.clear()
  source.pin(kept)
  await create()
}

describe('backups', { skip: withoutS3 }, () => {
  const content = new Map<string, Buffer>()
  const password = { QUORATE_BACKUP_PASSWORD: 'a long password' }
  let peers: readonly Daemon[] = []
  let s3: S3Server
  let scratch: string
  let folder: string
  let pins: unknown[]

  /** @returns the output of both streams */
  async function backup(code: number, words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
    const host = peers.length === 0 ? [] : ['--host', peers[0]!.api]
    const ended = await run(defaultPrograms.ctl, [...host, 'backup', ...words], { env: { ...s3.env, ...env } })
    const output = ended.stdout + ended.stderr
    assert.equal(ended.code, code, `${words.join(' ')}: ${output}`)
    assert.ok(!output.includes(s3.env.AWS_SECRET_ACCESS_KEY))
    return output
  }

  /** Runs a command through a connection that stops after 25 MB, so that it cannot end before the signal. @returns its exit code */
  async function interrupt(signal: NodeJS.Signals, words: string[], isDue = async () => true): Promise<number | null> {
    let left = 25 * MB
    await using proxy = createServer((caller) => {
      const peer = connect(peers[0]!.apiPort, '127.0.0.1')
      for (const [from, to] of [
        [caller, peer],
        [peer, caller]
      ] as const) {
        from.on('data', (chunk: Buffer) => {
          left -= chunk.length
          if (left > 0) to.write(chunk)
        })
        from.on('error', () => undefined).on('close', () => to.destroy())
      }
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const [program, ...rest] = defaultPrograms.ctl
    const host = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    const child = spawn(program!, [...rest, '--host', host, 'backup', ...words], {
      stdio: ['ignore', 'ignore', 'inherit']
    })
    const exited = once(child, 'exit')
    try {
      await until('the command is stuck', async () => left <= 0 && (await isDue()))
    } finally {
      child.kill(signal)
      await exited
    }
    return child.exitCode
  }

  const cars = async (): Promise<string[]> =>
    (await readdir(join(folder, 'blocks'))).map((name) => join(folder, 'blocks', name))

  async function pinsOf(peer: Daemon): Promise<unknown[]> {
    const all = await Array.fromAsync(peer.client.allocations({ consistency: 'linearizable' }))
    return all
      .sort((a, b) => a.cid.localeCompare(b.cid))
      .map((pin) => ({ ...pin, allocations: pin.allocations.length, timestampMs: 0 }))
  }

  async function startCluster(count: number): Promise<void> {
    peers = await bootstrapCluster(count)
    for (const { client } of peers)
      await until('pins can be allocated to all', async () => (await client.metrics('freespace')).length === count)
  }

  before(async () => {
    scratch = await mkdtemp(join(tmpdir(), 'quorate-e2e-backup-'))
    folder = join(scratch, 'target')
    s3 = await S3Server.start()
    await startCluster(3)
    for (const [at, bytes] of [30 * MB, 300_000, 10].entries()) {
      const [file, data] = [join(scratch, 'file'), randomBytes(bytes)]
      await writeFile(file, data)
      const options = ['--name', `file-${at}`, '--metadata', 'owner=é', '--expire-in', '1000h', '--rmin=2', '--rmax=2']
      // The peer that the commands ask holds none of it.
      const added = await peers[1]!.ctl(
        'add',
        '-Q',
        ...options,
        '--allocations',
        `${peers[1]!.id},${peers[2]!.id}`,
        file
      )
      assert.equal(added.code, 0, added.stderr)
      content.set(added.stdout.trim(), data)
    }
    pins = await pinsOf(peers[0]!)
  })
  after(async () => {
    await Promise.all([cleanUp(peers), s3?.[Symbol.asyncDispose]()])
    await rm(scratch, { recursive: true, force: true })
  })

  describe('in a bucket, whose region the server names', () => {
    const open = () =>
      openTarget(s3.target(`é +${randomBytes(4).toString('hex')}`), {
        create: true,
        unencrypted: true,
        env: { ...s3.env, AWS_REGION: '' }
      })
    targetSuite(open)
  })

  it('continue after kill -9, and are listed only when they have finished', async () => {
    await interrupt('SIGKILL', ['create', folder], async () => (await cars()).length > 0)
    assert.equal(await backup(0, ['ls', folder, '--enc', 'json']), '')
    const first = JSON.parse((await backup(0, ['create', folder, '--enc', 'json'])).replace(/(?<=^}).*/ms, ''))
    // At least one CAR file of 8 MiB is not written again.
    assert.ok(first.complete && first.bytes > 30 * MB && first.new_bytes < 23 * MB, JSON.stringify(first))
    assert.match(await backup(0, ['create', folder]), /3 pins, 30 MB, of which 0 B are new/)
  })

  it('end at Ctrl-C, and leave no lock', async () => {
    const target = join(scratch, 'cancelled')
    assert.equal(await interrupt('SIGINT', ['create', target]), 125)
    assert.deepEqual(await readdir(join(target, 'locks')), [])
  })

  it('explain a full folder', { skip: withoutNamespaces }, async () => {
    const small = join(scratch, 'small')
    await mkdir(small)
    const onSmallDisk = ['unshare', '-rm', 'sh', '-c', 'mount -t tmpfs -o size=1m small "$0" && exec "$@"', small]
    const { code, stderr } = await run(
      [...onSmallDisk, ...defaultPrograms.ctl],
      ['--host', peers[0]!.api, 'backup', 'create', small]
    )
    assert.match(stderr, /error backing up: cannot write blocks\/.*: the disk is full/)
    assert.equal(code, 1)
  })

  it('explain a bucket that is full, unreachable, overloaded or missing, and wrong credentials', async () => {
    const create = ['create', s3.target('encrypted')]
    await s3.garage('bucket', 'set-quotas', '--max-size', '5MB', s3.bucket)
    assert.match(await backup(1, create, password), /the bucket is full/)
    await s3.garage('bucket', 'set-quotas', '--max-size', 'none', s3.bucket)
    await using overloaded = createHttpServer((_, response) => response.writeHead(503).end())
    await once(overloaded.listen(0, '127.0.0.1'), 'listening')
    const at = (port: number): string[] => ['create', `s3:http://127.0.0.1:${port}/b`, '--s3-retry-for', '300ms']
    assert.match(
      await backup(1, at((overloaded.address() as AddressInfo).port)),
      /out of service \(503\). It was tried \d+ times/
    )
    assert.match(await backup(1, at(await freePort())), /is unreachable: it refuses the connection/)
    assert.match(await backup(1, ['ls', `s3:${s3.endpoint}/other`]), /the bucket does not exist/)
    assert.match(await backup(1, create, { AWS_SECRET_ACCESS_KEY: 'mistyped' }), /refuses the credentials/)
    assert.match(await backup(1, create, { AWS_REGION: 'eu-west-1' }), /in the region garage, not eu-west-1/)
  })

  it('are pruned on a disk without a free byte', { skip: withoutNamespaces }, async () => {
    const [full, small] = [join(scratch, 'full'), join(scratch, 'small')]
    const key = join(scratch, 'key')
    await writeFile(key, await generateIdentity())
    await using target = await openTarget(full, { create: true, identityFile: key })
    await fillForPrune(target)
    const script = `mount -t tmpfs -o size=8m small "$0" && cp -r "${full}" "$0/t" && { cat /dev/zero >"$0/rest"; exec "$@"; }`
    const { code, stdout, stderr } = await run(
      ['unshare', '-rm', 'sh', '-c', script, small, ...defaultPrograms.ctl],
      ['backup', 'prune', join(small, 't'), '--keep-last', '1', '--identity-file', key]
    )
    assert.match(stdout, /removed 1 of 2 backups, and freed 3\.\d MB/, stderr)
    assert.equal(code, 0)
  })

  it('are pruned in a bucket that is over its quota', async (t) => {
    await using target = await openTarget(s3.target('full'), { create: true, unencrypted: true, env: s3.env })
    await fillForPrune(target, { isShared: false })
    await s3.garage('bucket', 'set-quotas', '--max-size', '1MB', s3.bucket)
    t.after(() => s3.garage('bucket', 'set-quotas', '--max-size', 'none', s3.bucket))
    assert.match(await backup(0, ['prune', s3.target('full'), '--keep-last', '1']), /removed 1 of 2 .* freed 3\.\d MB/)
  })

  it('go to a bucket with a password, and refuse another', async () => {
    assert.match(await backup(1, ['create', s3.target('new')]), /needs a key.*--password-file.*--unencrypted/)
    assert.match(await backup(0, ['create', s3.target('encrypted')], password), /3 pins, 30 MB/)
    assert.match(
      await backup(1, ['create', s3.target('encrypted')], { QUORATE_BACKUP_PASSWORD: 'other' }),
      /password .* is wrong/
    )
    assert.match(await backup(1, ['ls', s3.target('encrypted')]), /is encrypted.*--password-file/)
  })

  it('are encrypted as the library does it, and show a flipped byte', async () => {
    const root = join(scratch, 'encrypted')
    await backup(0, ['create', root], password)
    await using target = await openTarget(root, { env: password })
    const [name = ''] = await readdir(join(root, 'blocks'))
    const read = await readCar(target, `blocks/${name.replace(/\.age$/, '')}`, new AbortController().signal)
    assert.deepEqual([read.damage, read.blocks.length > 0], [undefined, true])
    const bytes = await readFile(join(root, 'blocks', name))
    bytes[bytes.length - 1]! ^= 1
    await writeFile(join(root, 'blocks', name), bytes)
    assert.match(await backup(5, ['verify', root], password), /does not decrypt/)
  })

  it('name the content that the cluster lacks', async () => {
    const cid = absentCid()
    await peers[0]!.client.pin(cid, { name: 'lost' })
    assert.match(await backup(4, ['create', folder]), new RegExp(`missing: ${cid} \\(lost\\)`))
    const [, id = ''] = /^(\S+) .* lacks content of 1 pin$/m.exec(await backup(0, ['ls', folder])) ?? []
    assert.match(await backup(0, ['prune', folder, '--keep-last', '1', '--remove', id]), /removed 2 of 3 backups/)
  })

  it('give a new cluster every byte and option, also after kill -9', async () => {
    await cleanUp(peers)
    await startCluster(2)
    await backup(0, ['create', folder])
    const clusters = (await backup(0, ['ls', folder])).match(/ [\da-f]{32}\S* /g)
    assert.deepEqual([clusters?.length, new Set(clusters).size], [2, 2])
    assert.match(await backup(0, ['restore', folder, 'file-2']), /has no pins\nrestored 1 pin /)
    await interrupt('SIGKILL', ['restore', folder])
    await backup(0, ['restore', s3.target('encrypted')], password)
    assert.deepEqual(await pinsOf(peers[0]!), pins)
    for (const [cid, data] of content) assert.ok(data.equals(await readContent(peers[1]!, cid)), cid)
    assert.match(await backup(1, ['create', folder, '--include', 'all']), /cannot hold the keys of names/)
    await cleanUp(peers)
    peers = []
  })

  it('give a bare Kubo the content', { skip: withoutKubo }, async (t) => {
    const kubo = await Kubo.init()
    t.after(() => kubo.remove())
    await kubo.ipfs('dag', 'import', '--pin-roots=false', ...(await cars()))
    for (const [cid, data] of content) {
      await kubo.ipfs('pin', 'add', cid)
      await kubo.ipfs('get', '-o', join(scratch, cid), cid)
      assert.ok(data.equals(await readFile(join(scratch, cid))), cid)
    }
  })

  it('can be decrypted by age', { skip: age.skip || ageKeygen.skip }, async () => {
    const [identityFile, root] = [join(scratch, 'identity'), join(scratch, 'for-age')]
    await run(ageKeygen.command, ['-o', identityFile])
    await using target = await openTarget(root, { create: true, identityFile })
    const text = randomBytes(100_000).toString('hex')
    await target.put('a', [Buffer.from(text)], new AbortController().signal)
    assert.equal((await run(age.command, ['-d', '-i', identityFile, join(root, 'a.age')])).stdout, text)
  })

  it('show a flipped byte to verify, without a peer', async () => {
    assert.match(await backup(0, ['verify', folder]), /no damage/)
    const [car = ''] = await cars()
    const bytes = await readFile(car)
    bytes[bytes.length >> 1]! ^= 1
    await writeFile(car, bytes)
    assert.ok((await backup(5, ['verify', folder])).includes(`damaged: ${car.slice(folder.length + 1)}`))
  })
})
