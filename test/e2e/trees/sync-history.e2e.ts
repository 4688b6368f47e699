/** The promises of `docs/start/sync.md` about history, on simulated clusters whose clocks move forward. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { createClient, createShare } from '@quorate/client'
import { Random } from '../../nemesis/random.ts'
import { simulate, suspendAll } from '../../platform/simulate.ts'
import { bootstrapCluster, Daemon, run, secret, until } from '../support/daemon.ts'
import { isFullSize } from '../support/tier.ts'

const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000]

/** A folder that is synced to `/m`. */
function mirrorAt({ client, programs, api }: Daemon) {
  const source = join(tmpdir(), 'source')
  const env = { XDG_CACHE_HOME: join(tmpdir(), 'cache') }
  const attempt = (...words: string[]) => run(programs.ctl, ['--host', api, ...words], { env })
  const contents = new Map<string, string>()
  async function ctl(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await attempt(...words)
    assert.equal(code, 0, `${words}: ${stdout}${stderr}`)
    return stdout.trim()
  }
  const read = async (path: string) => Buffer.concat(await Array.fromAsync(client.content.read(path))).toString()
  return {
    ...{ attempt, ctl, read, contents, source, files: client.files },
    set(path: string, text: string | undefined): void {
      fs.mkdirSync(dirname(join(source, path)), { recursive: true })
      if (text === undefined) fs.rmSync(join(source, path))
      else fs.writeFileSync(join(source, path), text)
      if (text === undefined) contents.delete(path)
      else contents.set(path, text)
    },
    async sync(...options: string[]) {
      return { cid: await ctl('sync', '-q', ...options, source, '/m'), atMs: Date.now(), contents: new Map(contents) }
    },
    versionsOf: (path: string) => Array.fromAsync(client.files.removed(path), ({ cid }) => read(`/ipfs/${cid}`)),
    async pass(ms: number): Promise<void> {
      suspendAll(ms)
      // A change waits for the one that deletes what has expired.
      await until('the tree can be changed', () => client.files.touch('/'))
    }
  }
}

const SYNCS = isFullSize ? 300 : 60

it(`keeps 30 days of ${SYNCS} syncs in 40 days, and stores about as much as has changed`, async (t) => {
  await simulate(1, async () => {
    const peers = await bootstrapCluster(2)
    const { set, sync, ctl, pass, read, versionsOf, files, contents } = mirrorAt(peers[1]!)
    await ctl('files', 'keep', '30d')
    const random = new Random(1)
    const fresh = () => randomBytes(10_000).toString('hex')
    const paths = Array.from({ length: 150 }, (_, at) => `d${at % 7}/f${at}`)
    for (const path of paths) set(path, fresh())
    const syncs = [await sync()]
    const replaced: { path: string; text: string; atMs: number }[] = []
    while (syncs.length < SYNCS) {
      await pass((40 * DAY_MS) / (SYNCS - 1))
      for (const path of new Set(Array.from({ length: 1 + random.below(3) }, () => random.pick(paths)))) {
        const text = contents.get(path)
        if (text !== undefined) replaced.push({ path, text, atMs: Date.now() })
        set(path, text !== undefined && random.below(4) === 0 ? undefined : fresh())
      }
      syncs.push(await sync())
    }
    const [keptMs, goneMs] = [Date.now() - 30 * DAY_MS, Date.now() - (30 + 30 / 8) * DAY_MS - HOUR_MS]
    const listed = (await Array.fromAsync(files.removed())).filter(({ path }) => path !== '/m')
    const texts = new Map(
      await Array.fromAsync(listed, async ({ cid, path }) => [await read(`/ipfs/${cid}`), path] as const)
    )
    for (const { path, text, atMs } of replaced)
      if (atMs >= keptMs) assert.equal(texts.get(text), `/m/${path}`)
      else if (atMs < goneMs) assert.equal(texts.get(text), undefined)
    for (const [at, { cid, atMs }] of syncs.entries())
      if ((syncs[at + 1]?.atMs ?? Infinity) > keptMs) assert.equal((await files.synced('/m', atMs + HOUR_MS)).cid, cid)
    await assert.rejects(files.synced('/m', syncs[0]!.atMs), /The earliest one is of/)

    const bytes = await until('the tree is measured', async () => (await files.status()).bytes)
    const contentBytes = 20_000 * (contents.size + texts.size)
    t.diagnostic(
      `${bytes} bytes stored for ${contentBytes} bytes in ${contents.size} files and ${texts.size} earlier versions`
    )
    assert.ok(bytes >= contentBytes && bytes < 1.1 * contentBytes)

    const { path } = replaced.at(-Math.min(100, 0.75 * SYNCS))!
    const own = replaced.filter((one) => one.path === path && texts.has(one.text)).map(({ text }) => text)
    assert.deepEqual(await versionsOf(`/m/${path}`), own.toReversed())
    await ctl('files', 'restore', '--force', `/m/${path}`)
    assert.equal(await ctl('cat', `/m/${path}`), own.at(-1))
    await files.rm(`/m/${path}`)
    await files.purge(`/m/${path}`)
    await ctl('ipfs', 'gc')
    const old = syncs.findLast(({ contents }) => contents.get(path) === own.at(-1))!
    const copy = join(tmpdir(), 'copy')
    await ctl('get', '--at', new Date(old.atMs).toJSON(), '/m', '-o', copy)
    old.contents.delete(path)
    const found = paths.filter((one) => fs.existsSync(join(copy, one)))
    assert.deepEqual(new Map(found.map((one) => [one, fs.readFileSync(join(copy, one), 'utf8')])), old.contents)
    for (const { cid } of listed.filter((one) => one.path === `/m/${path}`))
      await assert.rejects(
        Array.fromAsync(peers[0]!.client.content.read(`/ipfs/${cid}`, { signal: AbortSignal.timeout(3000) }))
      )
  })
})

it('limits the versions of each file, and reads only what a sync has stored', async () => {
  await simulate(2, async () => {
    const [peer] = await bootstrapCluster(1, { env: { CLUSTER_KEEPREMOVED: '720h' } })
    const { set, sync, ctl, attempt, pass, versionsOf, files, source } = mirrorAt(peer!)
    for (const name of ['once', 'damaged', 'busy']) set(name, 'good')
    await sync()
    for (let count = 0; count < 40; count++) {
      set('busy', String(count))
      if (count === 5) set('once', undefined)
      if (count === 9) set('damaged', 'bad')
      await sync()
    }
    const newest = Array.from({ length: 15 }, (_, at) => String(38 - at))
    assert.deepEqual(await versionsOf('/m/busy'), [...newest, '8', '4', 'good'])
    await files.restore('/m/once')
    await files.restore('/m/damaged', { force: true })
    assert.deepEqual([await ctl('cat', '/m/once'), await ctl('cat', '/m/damaged')], ['good', 'good'])
    const { stdout, stderr } = await attempt('cat', '--at', '0s', '/m/damaged')
    assert.deepEqual([stdout, /^Reading \/m as it was synced at /.test(stderr)], ['bad', true])

    // A version that has stood for longer than the period can still be read after the next sync.
    await sync('--overwrite-conflicts')
    await pass(40 * DAY_MS)
    await until('all has expired', async () => (await Array.fromAsync(files.removed())).length === 0)
    set('busy', 'last')
    await sync()
    assert.equal(await ctl('cat', '--at', '1d', '/m/busy'), '39')

    assert.match(await ctl('files', 'keep', '0'), /History: +none/)
    set('busy', undefined)
    assert.match((await attempt('sync', '-q', source, '/m')).stderr, /keeps no history.*unless a version from before/)
    assert.deepEqual(await versionsOf('/m/busy'), ['39'])
    assert.match(await ctl('files', 'keep', 'default'), /History: +30d/)
  })
})

it('lists hundreds of files that one sync has replaced, except those that are back', async () => {
  await simulate(4, async () => {
    const [peer] = await bootstrapCluster(1, { env: { CLUSTER_KEEPREMOVED: '720h' } })
    const { set, sync, files } = mirrorAt(peer!)
    // More than one batch of look-ups, with a file that is back in each.
    const names = Array.from({ length: 210 }, (_, at) => String(1000 + at))
    const back = ['1003', '1207']
    for (const version of ['old', 'new']) {
      for (const name of names) set(name, `${version} ${name}`)
      await sync('--preserve=false')
    }
    for (const name of back) set(name, `old ${name}`)
    // With a new time, a file would not get its old CID back.
    await sync('--preserve=false')
    const listed = await Array.fromAsync(files.removed(), ({ path }) => path)
    // Of the files that are back, only the version in between is listed.
    assert.deepEqual(
      listed.filter((path) => path !== '/m').sort(),
      names.map((name) => `/m/${name}`)
    )
  })
})

it('tells an owner where purged content stays, at a client that stores nothing', async () => {
  await simulate(5, async () => {
    const env = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '720h' }
    const [server] = (await bootstrapCluster(1, { env })) as [Daemon]
    const client = await Daemon.init({
      name: 'client',
      env: { ...env, CLUSTER_ROLE: 'client', CLUSTER_PINCONTENT: 'false' }
    })
    await client.start(['--bootstrap', server.address]).ready()
    await server.client.ownerCreate('ann', {})
    const ann = createClient({ baseUrl: server.api, owner: 'ann' })
    await ann.files.write('/d/a', 'secret', { create: true, parents: true })
    await ann.files.cp('/d/a', '/copy')
    const { cid } = await ann.files.stat('/d')
    const { id } = await createShare(ann, { cid, path: '/d/' })
    await createShare(server.client, { cid, path: '/of the operators/' })
    await ann.files.rm('/d/a')
    const { stdout, stderr } = await client.ctl('--owner', 'ann', 'files', 'purge', '/d/a')
    assert.deepEqual(
      [stdout, stderr],
      [
        '1 removed file purged\n',
        `warning: the same content stays in:\n    the tree, at /copy\n    the share ${id}, at /d/a\n`
      ]
    )

    // The client passes the job of a sync to the server, and reads the record from it.
    const { set, sync, attempt, source } = mirrorAt(client)
    for (const text of ['one', 'two']) {
      set('file', text)
      fs.rmSync(join(tmpdir(), 'cache'), { recursive: true, force: true })
      await sync('--owner', 'ann', '--job', 'nightly')
    }
    set('file', 'three')
    assert.match((await attempt('sync', '--owner', 'ann', source, '/m')).stderr, /came from job nightly/)
  })
})

it('lets only an admin set the period of a tree, keeps it in backups, and reports unequal settings', async () => {
  await simulate(3, async () => {
    const [first, second] = (await bootstrapCluster(2)) as [Daemon, Daemon]
    const { ctl, attempt } = mirrorAt(second)
    await ctl('owner', 'create', 'ann')
    await ctl('files', 'keep', '--owner', 'ann', '7d')
    await ctl('--owner', 'ann', 'files', 'mkdir', '/a')
    for (const owner of [{}, { owner: 'ann' }]) {
      const { token } = await second.client.tokenCreate({ role: 'pin', ...owner })
      assert.match((await attempt('--token', token, 'files', 'keep', '0')).stdout, /Code: 403/)
    }
    assert.match((await attempt('files', 'keep', '30')).stderr, /retention period.*"30"/)
    assert.doesNotMatch((await attempt('doctor')).stdout, /disagree/)
    await second.stop('SIGKILL')
    await second.start([], { CLUSTER_KEEPREMOVED: '1h' }).ready()
    assert.match(await ctl('--owner', 'ann', 'files', 'status'), /History: +7d/)
    assert.match((await first.ctl('doctor')).stdout, /warning +settings .*keep_removed: 0s on peer1; 1h\S* on peer2/)

    const nightly = mirrorAt(first)
    nightly.set('file', 'saved')
    await nightly.sync('--job', 'nightly')
    await ctl('backup', 'create', join(tmpdir(), 'backup'))
    const other = mirrorAt((await bootstrapCluster(1))[0]!)
    await other.ctl('backup', 'restore', '--omit=shares', join(tmpdir(), 'backup'))
    assert.match(await other.ctl('--owner', 'ann', 'files', 'status'), /History: +7d/)

    // The backup has no record of the job, so the job must not overwrite a restored file unasked.
    other.set('file', 'newer')
    for (const hasCache of [true, false]) {
      if (!hasCache) fs.rmSync(join(tmpdir(), 'cache'), { recursive: true })
      const { code, stderr } = await other.attempt('sync', '--job', 'nightly', other.source, '/m')
      assert.match(`${code} ${stderr}`, /^1 .*no record that this job.*run once with --overwrite-conflicts/)
      assert.equal(await other.ctl('cat', '/m/file'), 'saved')
    }
    await other.sync('--job', 'nightly', '--overwrite-conflicts')
    other.set('file', 'newest')
    await other.sync('--job', 'nightly')
  })
})
