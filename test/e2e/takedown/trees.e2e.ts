/** Takedowns in trees of files, on simulated clusters: by a path with all its versions, and with a holder that lags. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { simulate } from '../../platform/simulate.ts'
import { rawCid } from '../support/content.ts'
import { bootstrapCluster, type Daemon, run, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

const replace = { create: true, truncate: true, parents: true, rawLeaves: true }

const has = async (peer: Daemon, bytes: Uint8Array): Promise<boolean> => {
  const packs = join(peer.folder, 'ipfs', 'packs')
  return fs.readdirSync(packs).some((name) => fs.readFileSync(join(packs, name)).includes(Buffer.from(bytes)))
}

it('keeps a holder outstanding until it has given up an older version with parts of the file', async () => {
  await simulate(1, async () => {
    const peers = await bootstrapCluster(3)
    const [first, , behind] = peers as [Daemon, Daemon, Daemon]
    const { files } = first.client
    const [lines, unrelated] = [randomBytes(10_000), randomBytes(1000)]
    await files.write('/log', lines, replace)
    await files.write('/unrelated', unrelated, replace)
    const { root } = await files.status()
    await until('all have it', async () => (await behind.client.status(root)).peerMap[behind.id]!.status === 'pinned')
    await behind.stop('SIGKILL')
    await until('the file grows', () => files.write('/log', 'the last line', { offset: lines.length }))
    await files.write('/video', randomBytes(1_500_000), replace)
    // It has no room for the video, so it lags for as long as the tree has that.
    const small = { CLUSTER_EMBEDDED_STORAGEMAX: '1MB' }
    await behind.start([], small).ready()

    async function erase(path: string): Promise<string> {
      const { code, stdout, stderr } = await first.ctl('erase', '--yes', '--reason', 'test', path)
      assert.equal(code, stdout.includes('Outstanding') ? 4 : 0, stderr)
      return stdout
    }
    assert.match(await erase('/unrelated'), /Erased on 3 of 3 peers/)
    assert.match(await erase('/log'), /Erased on 2 of 3 peers.*\nOutstanding: peer3: its older version of a tree/)
    await behind.stop('SIGKILL')
    await behind.start([], small).ready()
    assert.match(await erase('/log'), /Erased on 2 of 3 peers/)
    assert.deepEqual([await has(behind, lines), await has(behind, unrelated)], [true, false])

    await files.rm('/video')
    await until('the holder has erased it by itself', async () => !(await has(behind, lines)))
    assert.match(await erase('/log'), /Erased on 3 of 3 peers/)
  })
})

it('denies and erases all versions of a secret that was synced, by its path', async () => {
  await simulate(2, async () => {
    const [peer] = (await bootstrapCluster(1, { env: { CLUSTER_KEEPREMOVED: '720h' } })) as [Daemon]
    const source = join(tmpdir(), 'source')
    const env = { XDG_CACHE_HOME: join(tmpdir(), 'cache') }
    const attempt = (...words: string[]) => run(peer.programs.ctl, ['--host', peer.api, ...words], { env })
    const ctl = async (...words: string[]) => (await succeed({ ctl: attempt } as Daemon, ...words)).stdout
    await ctl('owner', 'create', 'ann')
    fs.mkdirSync(source)
    const keys = ['', randomBytes(20).toString('hex'), randomBytes(20).toString('hex')]
    for (const [name, text] of [['empty', ''], ['notes', 'notes'], ...keys.map((key) => ['.env', key])]) {
      fs.writeFileSync(join(source, name!), text!)
      await ctl('sync', '-a', source, '/data')
    }
    const ofAnn = randomBytes(20)
    await peer.ctl('--owner', 'ann', 'files', 'mkdir', '/data')
    fs.writeFileSync(join(tmpdir(), 'key'), ofAnn)
    await ctl('--owner', 'ann', 'files', 'write', '--create', '--raw-leaves', '/data/.env', join(tmpdir(), 'key'))

    const why = await ctl('pin', 'why', '/data//.env')
    assert.match(why, /is the current version of \/data\/.env\n.*\n +> the tree of files.*\n\w+ was \/data\/.env until/)
    assert.match(
      await ctl('--owner', 'ann', 'pin', 'why', '/data/.env'),
      new RegExp(`^${rawCid(ofAnn)} is the current`)
    )
    assert.match(await ctl('pin', 'search', '--contains', '/data/.env'), /older version/)
    assert.equal(
      (await ctl('deny', 'add', '--reason', 'leak', '/data/.env')).match(/Path: tree:\/data\/.env/g)?.length,
      2
    )
    assert.match((await attempt('cat', '/data/.env')).stderr, /denied/)
    assert.equal((await ctl('deny', 'rm', '/data/.env')).match(/allowed again/g)?.length, 2)
    assert.equal(await ctl('cat', '/data/.env'), keys[2])

    for (const [words, refusal] of [
      [['/'], /is the whole tree/],
      [['/data/..'], /is the whole tree/],
      [['/data/typo'], /neither the tree nor its removed files have any content at \/data\/typo/],
      [['/data/empty'], /any content at/],
      [['--owner', 'ann', rawCid(ofAnn)], /--owner needs a path/]
    ] as const)
      assert.match((await attempt('erase', '--yes', '--reason', 'leak', ...words)).stderr, refusal)

    // The file is no longer in the tree, but the saved syncs have it.
    fs.rmSync(join(source, '.env'))
    await ctl('sync', '-a', source, '/data')
    for (let count = 0; count < 2; count++)
      assert.match(await ctl('erase', '--yes', '--reason', 'leak', '/data/.env'), /are denied.*Erased on 1 of 1/s)
    const left = () => Promise.all([keys[1]!, keys[2]!, ofAnn].map((key) => has(peer, Buffer.from(key))))
    assert.deepEqual(await left(), [false, false, true])
    assert.equal(await ctl('ls', '/data').then((text) => text.trim().split('\n').length), 2)
    await ctl('erase', '--yes', '--reason', 'leak', '--owner', 'ann', '/data/.env')
    assert.deepEqual(await left(), [false, false, false])

    // A time does not hide a file that only a snapshot still has.
    const [snapped, secret] = [join(source, 'snapped'), randomBytes(1000)]
    fs.writeFileSync(snapped, secret)
    await ctl('pin', 'add', '--wait', (await ctl('sync', '-q', source, '/snap')).trim())
    await ctl('files', 'rm', '-r', '/snap')
    await ctl('files', 'purge', '/snap')
    await ctl('erase', '--yes', '--reason', 'leak', (await ctl('add', '-Q', snapped)).trim())
    assert.equal(await has(peer, secret.subarray(0, 20)), false)
    fs.rmSync(snapped)

    // A time neither hides a file from an erasure, nor lets it back in.
    for (const bytes of [1000, 300_000]) {
      const [file, content] = [join(source, 'timed'), randomBytes(bytes)]
      fs.writeFileSync(file, content)
      const uploads = [
        ['sync', '-a', '--overwrite-conflicts', source, '/data'],
        ['add', '-a', '--no-pin', '--to-files', '/added', file]
      ]
      for (const words of uploads) await ctl(...words)
      await ctl('erase', '--yes', '--reason', 'leak', (await ctl('add', '-Q', file)).trim())
      assert.equal(await has(peer, content.subarray(0, 20)), false)
      fs.utimesSync(file, 1e9, 1e9)
      for (const words of uploads) {
        const { code, stdout, stderr } = await attempt(...words)
        assert.match(`${code} ${stdout}${stderr}`, /^[1-9].*denied/s, words[0])
      }
    }
  })
})

it('leaves no version of a secret on any disk after the steps of the manual', async () => {
  await simulate(3, async () => {
    const peers = await bootstrapCluster(3)
    const first = peers[0]!
    const source = join(tmpdir(), 'source')
    const env = { XDG_CACHE_HOME: join(tmpdir(), 'cache') }
    const attempt = (...words: string[]) => run(first.programs.ctl, ['--host', first.api, ...words], { env })
    const ctl = async (...words: string[]) => (await succeed({ ctl: attempt } as Daemon, ...words)).stdout
    const having = (key: string): string[] =>
      peers.flatMap(({ folder }) =>
        fs
          .readdirSync(folder, { recursive: true, withFileTypes: true })
          .filter((entry) => entry.isFile() && !entry.name.startsWith('ballast'))
          .map(({ parentPath, name }) => join(parentPath, name))
          .filter((path) => fs.readFileSync(path).includes(key))
      )
    await first.client.files.setCopies(2, 2)
    await ctl('files', 'keep', '0')
    fs.mkdirSync(source)
    // This keeps the garbage in each pack far below a fifth.
    fs.writeFileSync(join(source, 'photo'), randomBytes(200_000))
    const keys = Array.from({ length: 3 }, () => randomBytes(12).toString('hex'))
    for (const [at, key] of keys.entries()) {
      // The tree forgets the first version.
      if (at === 2) await ctl('files', 'keep', '30d')
      fs.writeFileSync(join(source, '.env'), key)
      await ctl('sync', source, '/data')
      // The peer that is no holder keeps what it has read.
      for (const { client } of peers) assert.equal(await text(client.files.read('/data/.env')), key)
    }
    assert.notDeepEqual(having(keys[0]!), [])

    await ctl('deny', 'add', '--reason', 'synced by mistake', '/data/.env')
    await ctl('erase', '--yes', '/data/.env')
    await ctl('ipfs', 'gc')
    assert.deepEqual(keys.map(having), [[], [], []])
    assert.equal((await first.client.files.stat('/data/photo')).size, 200_000)
  })
})
