/** `sync` and `publish` by difference, on three servers of which two hold the content. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { chmod, mkdir, mkdtemp, readdir, rename, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { syncReportCodec, textFrame } from '@quorate/client'
import { CID } from 'multiformats/cid'
import { bootstrapCluster, cleanUp, type Daemon, defaultPrograms, run, secret, until } from '../support/daemon.ts'

const folder = await mkdtemp(join(tmpdir(), 'quorate-sync-'))
const source = join(folder, 'source')
const env = { XDG_CACHE_HOME: join(folder, 'cache') }
let peers: readonly Daemon[] = []
before(async () => {
  const copies = { CLUSTER_REPLICATIONFACTORMIN: '2', CLUSTER_REPLICATIONFACTORMAX: '2' }
  peers = await bootstrapCluster(3, { env: { CLUSTER_SECRET: secret(), ...copies } })
  await until('two peers can hold the tree', () => peers[0]!.client.files.mkdir('/other'))
})
after(async () => {
  await cleanUp(peers)
  await rm(folder, { recursive: true })
})

const commandAt = (at: number): string[] => [...defaultPrograms.ctl, '--host', peers[at]!.api]

async function ctl(at: number, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(commandAt(at), args, { env })
  assert.equal(code, 0, stdout + stderr)
  return stdout.trim()
}

const sync = async (at: number, ...args: string[]) =>
  syncReportCodec.decode(JSON.parse(await ctl(at, '--enc', 'json', 'sync', ...args)))
const hashOf = (path: string, ...args: string[]) => ctl(0, 'add', '-rHQ', '--only-hash', ...args, path)
const pinCount = async () =>
  (await Array.fromAsync(peers[0]!.client.allocations({ consistency: 'linearizable' }))).length

it('continues a killed sync, and then sends only what has changed', async () => {
  const huge = randomBytes(80e6)
  await mkdir(join(source, 'sub'), { recursive: true })
  await writeFile(join(source, 'huge'), huge)
  await writeFile(join(source, 'sub/.hidden'), 'one')
  await symlink(source, join(folder, 'link'))
  const [program, ...words] = [...commandAt(0), '--debug', 'sync', source, '/a/mirror']
  const child = spawn(program!, words, { env: { ...process.env, ...env }, stdio: ['ignore', 'ignore', 'pipe'] })
  let log = ''
  child.stderr.on('data', (text) => {
    log += text
    if (/\/sync\/part\S*: 200/.test(log)) child.kill('SIGKILL')
  })
  assert.deepEqual(await once(child, 'exit'), [null, 'SIGKILL'], log)
  await assert.rejects(peers[1]!.client.files.stat('/a'), { code: 'content-not-found' })

  const continued = await sync(1, join(folder, 'link'), '/a/mirror')
  assert.ok(continued.sentBytes < 64e6, String(continued.sentBytes))
  assert.equal(continued.cid, await hashOf(source, '-a'))
  // The tree and its history are pinned, and no part is.
  assert.deepEqual([await pinCount(), (await readdir(join(folder, 'cache/quorate/sync'))).length], [2, 3])

  await rename(join(source, 'huge'), join(source, 'sub/moved'))
  await writeFile(join(source, 'sub/.hidden'), 'two')
  const changed = await sync(2, '--checksum', source, '/a/mirror/')
  assert.deepEqual([changed.sentBlocks, changed.cid], [3, (await peers[0]!.client.files.stat('/a/mirror')).cid])
  assert.equal(await ctl(1, 'cat', `${changed.cid}/sub/.hidden`), 'two')
  const refused = await run(commandAt(0), ['sync', source, '/a/mirror/sub/.hidden/below'], { env })
  assert.match(refused.stdout + refused.stderr, /\.hidden.* not a (directory|folder)/)
  await peers[0]!.client.files.stat('/other')
})

it('keeps modes and times by default, also after a sync without them', async () => {
  const [keys, copy] = [join(folder, 'keys'), join(folder, 'keys-copy')]
  await mkdir(keys)
  await writeFile(join(keys, 'private'), 'private', { mode: 0o600 })
  await writeFile(join(keys, 'data'), randomBytes(100_000))
  await chmod(join(keys, 'data'), 0o644)
  await utimes(join(keys, 'private'), 1e9, 1e9)
  assert.equal((await sync(0, '--preserve=false', keys, '/keys')).cid, await hashOf(keys))
  assert.ok((await sync(0, keys, '/keys')).sentBytes < 1000)
  await ctl(0, 'get', '/keys', '--output', copy)
  const { mode, mtimeMs } = await stat(join(copy, 'private'))
  assert.deepEqual([mode & 0o777, mtimeMs], [0o600, 1e12])
})

it('stores no content inside a CID, from where no erasure could remove it', async () => {
  const tiny = join(folder, 'tiny')
  await mkdir(tiny)
  await writeFile(join(tiny, 'note'), 'secret')
  for (const words of [
    ['sync', '--inline', tiny, '/tiny'],
    ['add', '--inline', '--no-pin', '--to-files', '/tiny', join(tiny, 'note')]
  ]) {
    const { code, stdout, stderr } = await run(commandAt(0), words, { env })
    assert.notEqual(code, 0, words[0])
    assert.match(stdout + stderr, /inline .* a tree/)
  }
  // The identity CID of the text "secret", as another client could send it.
  const root = CID.parse('bafkqabttmvrxezlu')
  const frames = [{ cid: root.bytes, bytes: root.multihash.digest }, textFrame(JSON.stringify({ root: `${root}` }))]
  const target = { path: '/tiny', base: undefined, check: false }
  await assert.rejects(peers[0]!.client.differences.send(target, frames), /has inlined content/)
  await assert.rejects(peers[0]!.client.files.stat('/tiny'), { code: 'content-not-found' })
})

it('stores the times of files that are written or added, unless an option decides the CID', async () => {
  const file = join(folder, 'dated')
  await writeFile(file, 'dated')
  await utimes(file, 1e9, 1e9)
  const { files } = peers[0]!.client
  const add = ['add', '--no-pin', '--to-files']
  await ctl(0, ...add, '/times/added', file)
  assert.equal((await files.stat('/times/added')).mtime, 1e9)
  await ctl(0, ...add, '/times/plain', '--preserve=false', file)
  assert.equal((await files.stat('/times/plain')).cid, await hashOf(file))
  const piped = await run(
    ['sh', '-c', 'echo piped | "$@"', 'sh', ...commandAt(0)],
    [...add, '/times/piped', '/dev/stdin']
  )
  assert.equal(piped.code, 0, piped.stdout + piped.stderr)
  await ctl(0, 'files', 'write', '--create', '/times/written', file)
  for (const path of ['/times/piped', '/times/written']) assert.ok((await files.stat(path)).mtime! > 1e9, path)
  await ctl(0, 'files', 'write', '--create', '--touch=false', '/times/untouched', file)
  await files.write('/times/api', 'dated', { create: true })
  assert.equal(await files.flush('/times/untouched'), await files.flush('/times/api'))
  assert.equal((await files.stat('/times/api')).mtime, undefined)
})

it('knows its own version at every peer and for each owner, and sends nothing of a restored folder', async () => {
  const [mine, restored] = [join(folder, 'mine'), join(folder, 'restored')]
  await mkdir(join(mine, 'sub'), { recursive: true })
  await ctl(0, 'owner', 'create', 'cat')
  for (const at of [0, 1]) {
    await writeFile(join(mine, 'sub/file'), `version ${at}`)
    await sync(at, '-a', mine, '/team')
    await sync(at, '--owner', 'cat', '--fail-on-conflict', mine, '/team')
  }
  await ctl(2, 'get', '/team', '--output', restored)
  const laptop = (...args: string[]) =>
    run(commandAt(2), ['sync', '-a', '--job', 'laptop', ...args, restored, '/team'], {
      env: { XDG_CACHE_HOME: join(folder, 'other') }
    })
  assert.match((await laptop()).stderr, /sent 0 B.*\nFiles: 0 added, 0 changed, 0 deleted\./)
  await rename(join(restored, 'sub'), join(restored, 'new'))
  assert.match((await laptop('--dry-run')).stdout, /^moved sub\/file -> new\/file$/m)
  assert.match((await laptop('--max-delete', '0')).stderr, /0 added, 0 changed, 0 deleted, 1 moved/)
  const { code, stdout, stderr } = await run(commandAt(2), ['sync', '-a', mine, '/team'], { env })
  assert.match(`${code} ${stdout}${stderr}`, /^1 [\s\S]*somebody else .* 2 files: new\/file, sub\/file/)

  // Without any cache, only the cluster's record tells the jobs apart, and each tree has its own.
  for (const cache of ['cache', 'other']) await rm(join(folder, cache), { recursive: true })
  await writeFile(join(restored, 'new/file'), 'edited')
  assert.match((await laptop()).stderr, /1 changed/)
  for (const _ of [1, 2]) {
    const refused = await run(commandAt(1), ['sync', '--max-delete', '9', mine, '/team/'], { env })
    assert.match(`${refused.code} ${refused.stdout}${refused.stderr}`, /^1 [\s\S]*came from job laptop/)
  }
  await writeFile(join(mine, 'sub/file'), 'again')
  assert.equal((await sync(2, '--owner', 'cat', mine, '/team')).changed, 1)
  // A run that changes nothing is recorded if the destination has no record yet.
  await ctl(0, 'files', 'cp', '/team', '/copy')
  await sync(1, '-a', '--job', 'copy', restored, '/copy')
  assert.deepEqual((await peers[2]!.client.differences.base('/copy', [])).lastSync, {
    job: 'job copy',
    isUnchanged: true
  })
})

it('publishes only the changes with a token that is limited to the name', async () => {
  const site = join(folder, 'site')
  const { client } = peers[0]!
  await client.names.create('www')
  const { token } = await client.tokenCreate({ role: 'pin', names: ['www'] })
  await mkdir(site)
  await writeFile(join(site, 'video'), randomBytes(1e6))
  for (const at of [0, 1, 2]) {
    await writeFile(join(site, 'index.html'), `version ${at}`)
    const args = ['--token', token, '--debug', 'publish', '-q', '--keep', '1', '--name', 'www', site]
    const { stdout, stderr } = await run(commandAt(at), args)
    assert.equal(stdout.trim(), await hashOf(site, '--cid-version', '1'), stderr)
    assert.deepEqual([stderr.includes('/www/upload'), stderr.includes('/difference/upload')], [false, true])
  }
  const refused = await run(commandAt(0), ['--token', token, 'sync', '--dry-run', site, '/a/mirror'], { env })
  assert.match(refused.stdout + refused.stderr, /may only/)
})

it('judges the quota of an owner after the replacement', async () => {
  const own = join(folder, 'own')
  await ctl(0, 'owner', 'create', 'ann', '--quota', '8MB')
  await mkdir(own)
  for (const at of [0, 1]) {
    await writeFile(join(own, 'data'), randomBytes(7e6))
    await ctl(at, '--owner', 'ann', 'sync', own, '/')
  }
  await writeFile(join(own, 'more'), randomBytes(2e6))
  const refused = await run(commandAt(0), ['--owner', 'ann', 'sync', own, '/'], { env })
  assert.match(refused.stdout + refused.stderr, /quota/)
})

it("charges an owner's versions of a large site exactly, at holders and at other peers", async () => {
  const site = join(folder, 'large')
  await ctl(0, 'owner', 'create', 'bob', '--quota', '8MB')
  await ctl(0, '--owner', 'bob', 'name', 'create', 'www')
  await mkdir(join(site, 'pages'), { recursive: true })
  for (let at = 0; at < 600; at++) await writeFile(join(site, `pages/${at}`), `page ${at}`)
  const usage = async () => (await Array.fromAsync(peers[0]!.client.owners())).find(({ name }) => name === 'bob')!.bytes
  const sizes: number[] = []
  for (const at of [0, 1, 2, 3, 4]) {
    await writeFile(join(site, 'index.html'), 'x'.repeat(200 + at))
    const before = await usage()
    await ctl(at % 3, '--owner', 'bob', 'publish', '-q', '--keep', '9', '--name', 'www', site)
    sizes.push((await usage()) - before)
  }
  // The first version is walked whole, and each of the others is one byte larger.
  assert.deepEqual(
    sizes.map((size) => size - sizes[0]!),
    [0, 1, 2, 3, 4]
  )
})
