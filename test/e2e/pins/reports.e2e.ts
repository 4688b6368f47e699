/** No status, count, finding, backup or part of the web page claims content that the cluster lacks. One server and one client share all cases. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import type { AddOptions, GlobalPinInfo, TrackerStatus } from '@quorate/client'
import { cidFromBytes, cidToBytes } from '@quorate/client/api'
import type { Browser, Page } from 'playwright-core'
import { findChromium, openBrowser, openPage, problemsOf } from '../support/browser.ts'
import { absentCid } from '../support/content.ts'
import { cleanUp, Daemon, freePort, run, secret, until } from '../support/daemon.ts'

const chromium = findChromium()
const pinningPort = await freePort()
const [broken, lostShard] = [absentCid(), absentCid()]
let server: Daemon
let client: Daemon
let folder = ''
let browser: Browser | undefined
let page: Page | undefined

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-reports-'))
  const env = { CLUSTER_SECRET: secret() }
  const pinning = { CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinningPort}` }
  ;[server, client] = await Promise.all([
    Daemon.init({ name: 'server', env: { ...env, ...pinning } }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  ])
  const file = join(folder, 'pins.json')
  await writeFile(file, `${JSON.stringify({ cid: broken, name: 'film', type: 'meta-pin', reference: lostShard })}\n`)
  const imported = await run(server.programs.service, ['--config', server.folder, 'state', 'import', '--force', file])
  assert.equal(imported.code, 0, imported.stderr)
  await server.start().ready()
  await client.start(['--bootstrap', server.address]).ready()
  await until('both peers can get pins', async () => (await server.client.metrics('freespace')).length === 2)
})
after(async () => {
  await browser?.close()
  await cleanUp([server, client])
  await rm(folder, { recursive: true, force: true })
})

/** @returns the CIDs by path */
async function add(
  files: Record<string, string | Buffer>,
  options: Partial<AddOptions>
): Promise<Record<string, string>> {
  const entries = Object.entries(files).map(([path, content]) => ({ path, content }))
  const outputs = await Array.fromAsync(server.client.add(entries, options))
  return Object.fromEntries(outputs.flatMap(({ name, cid }) => (cid === undefined ? [] : [[name, cid]])))
}

const statusesOf = ({ peerMap }: GlobalPinInfo): string =>
  [...new Set(Object.values(peerMap).map(({ status }) => status))].join()

async function listed(at: Daemon, cid: string, ...filter: TrackerStatus[]): Promise<string | undefined> {
  const pins = await Array.fromAsync(at.client.statusAll(filter.length === 0 ? {} : { filter: new Set(filter) }))
  const found = pins.find((pin) => pin.cid === cid)
  return found && statusesOf(found)
}

/** Loads the overview again. Undefined without Chromium. */
async function overview(): Promise<Page | undefined> {
  if (chromium === undefined) return undefined
  browser ??= await openBrowser(chromium)
  if (page === undefined) page = await openPage(browser, `${server.api}/ui/`, { width: 1200 }, [])
  else await page.reload()
  return page
}

const onlyAtClient = (): Partial<AddOptions> => ({
  replicationFactorMin: 1,
  replicationFactorMax: 1,
  userAllocations: [client.id]
})

describe('sharded content without its shards', () => {
  let whole = ''
  before(async () => {
    whole = (await add({ whole: randomBytes(1_500_000) }, { shard: true, shardSizeBytes: 1 })).whole!
  })

  it('is an error in each status, list and count, while whole content is sharded', async () => {
    for (const at of [server, client]) {
      for (const local of [false, true]) {
        assert.equal(statusesOf(await at.client.status(whole, { local })), 'sharded')
        const status = await at.client.status(broken, { local })
        assert.equal(statusesOf(status), 'pin_error')
        assert.match(status.peerMap[at.id]!.error, new RegExp(`its shard ${lostShard} is not pinned`))
      }
      for (const filter of [[], ['pin_error'], ['pin_error', 'sharded']] as TrackerStatus[][])
        assert.equal(await listed(at, broken, ...filter), 'pin_error', `${at.name}, ${filter}`)
      assert.equal(await listed(at, broken, 'sharded'), undefined)
      assert.equal(await listed(at, whole, 'sharded'), 'sharded')
      assert.equal(await listed(at, whole, 'pin_error'), undefined)
      assert.equal((await at.client.statusCount()).copies.pin_error, 1)
    }
    const answer = await fetch(`http://127.0.0.1:${pinningPort}/pins/${broken}`)
    assert.equal(((await answer.json()) as { status: string }).status, 'failed')
  })

  it('fails doctor and a backup', async () => {
    const [doctor, backup] = await Promise.all([
      client.ctl('doctor'),
      server.ctl('backup', 'create', join(folder, 'backup'))
    ])
    assert.match(doctor.stdout, /PROBLEM pins +film .* the sharded content is incomplete/)
    assert.match(backup.stdout, /film.* its shard \w+ was not pinned/)
    assert.deepEqual([doctor.code === 0, backup.code === 0], [false, false])
  })

  it('is no error after its removal', async () => {
    await server.client.unpin(broken)
    await until('nothing fails', async () => (await client.client.statusCount()).copies.pin_error === 0)
  })
})

describe('a name', () => {
  let site: Record<string, string>
  const contents = async (at = server) =>
    Object.fromEntries((await at.client.names.list()).map(({ label, content }) => [label, content]))
  const states = async (at = server) =>
    Object.entries(await contents(at)).map(([label, content]) => `${label} ${content?.state}`)

  const untilStates = (at: Daemon, expected: readonly string[]) =>
    until('the names are checked', async () => {
      assert.deepEqual(await states(at), expected)
      return true
    })

  it('has its content if that is pinned in any spelling, inside of a pin, or behind another name', async () => {
    site = await add({ 'site/docs/index.html': 'docs', 'site/index.html': 'home' }, { name: 'site' })
    const { names } = server.client
    const { name } = await names.create('site')
    await names.publish('site', site.site!)
    const values = {
      alias: `/ipns/${name}/docs`,
      inner: site['site/docs']!,
      never: absentCid(),
      path: `/ipfs/${site.site}/docs`,
      v1: cidFromBytes(Uint8Array.of(1, 0x70, ...cidToBytes(site.site!)))
    }
    for (const [label, value] of Object.entries(values)) {
      await names.create(label)
      await names.publish(label, value)
    }
    await names.create('unused')
    const expected = [
      'alias kept',
      'inner kept',
      'never not-kept',
      'path kept',
      'site kept',
      'unused undefined',
      'v1 kept'
    ]
    for (const at of [server, client]) await untilStates(at, expected)
    await names.remove('never')
  })

  it('is reported with the remedy after the removal of its pin', async () => {
    await server.client.unpin(site.site!)
    const expected = [
      'alias not-kept',
      'inner not-kept',
      'path not-kept',
      'site not-kept',
      'unused undefined',
      'v1 not-kept'
    ]
    await untilStates(server, expected)
    const [list, doctor] = await Promise.all([client.ctl('name', 'ls'), server.ctl('doctor')])
    assert.match(list.stdout, new RegExp(`^v1 .*CONTENT NOT KEPT.*\n.*pin restore ${site.site}`, 'm'))
    assert.match(doctor.stdout, new RegExp(`PROBLEM names +site points to .*\n.*pin restore ${site.site}`))
    const shown = await overview()
    await shown?.getByRole('heading', { name: '5 names lead to content that the cluster does not keep.' }).waitFor()
    await shown?.getByText(`pin restore ${site.site}`).first().waitFor()
    assert.equal((await server.ctl('pin', 'restore', site.site!)).code, 0)
    await until('all have their content', async () =>
      (await states()).every((state) => /( kept|undefined)$/.test(state))
    )
  })

  it('is told to roll back after the removal of its current version', async () => {
    let current = ''
    for (const text of ['first', 'second']) {
      await mkdir(join(folder, text))
      await writeFile(join(folder, text, 'index.html'), text)
      const { code, stderr } = await server.ctl('publish', join(folder, text), '--name', 'unused')
      assert.equal(code, 0, stderr)
      current = (await server.client.names.list()).find(({ label }) => label === 'unused')!.published!.value
    }
    await server.client.unpin(current.slice('/ipfs/'.length))
    assert.match((await contents(client)).unused!.advice, /pin restore .* name rollback unused$/)
    assert.equal((await server.ctl('name', 'rollback', 'unused')).code, 0)
    await until('it has content', async () => (await contents()).unused?.state === 'kept')
  })
})

describe('the only holder', () => {
  let [plain, sharded] = ['', '']
  const pinningList = async (): Promise<string> =>
    await (await fetch(`http://127.0.0.1:${pinningPort}/pins?limit=100`)).text()
  before(async () => {
    plain = (await add({ plain: 'only at the client' }, onlyAtClient())).plain!
    sharded = (await add({ big: randomBytes(1_500_000) }, { ...onlyAtClient(), shard: true, shardSizeBytes: 1 })).big!
    await until('the pin is listed', async () => (await pinningList()).includes(plain))
  })

  it('confirms nothing while it is dead', async () => {
    await client.stop('SIGKILL')
    await until('it has failed', async () =>
      (await Array.fromAsync(server.client.members())).some(({ status }) => status === 'failed')
    )
    const shown = await overview()
    await shown?.getByText('The copies on client are unknown').waitFor()
    if (shown !== undefined)
      assert.deepEqual([await shown.locator('.copies .bar .warning').count(), await problemsOf(shown)], [1, []])
    const [status, list, error] = await Promise.all([
      server.client.status(sharded),
      pinningList(),
      listed(server, plain, 'cluster_error')
    ])
    assert.equal(error, 'cluster_error')
    assert.equal(statusesOf(status), 'cluster_error')
    assert.match(status.peerMap[server.id]!.error, /no peer confirms a copy of its shard/)
    assert.ok(!list.includes(plain))
  })

  it('counts no copy while its IPFS node cannot start', async () => {
    await rm(join(client.folder, 'ipfs'), { recursive: true })
    await writeFile(join(client.folder, 'ipfs'), 'not a folder')
    await client.start().ready()
    const { copies } = await client.client.statusCount({ local: true })
    assert.deepEqual([copies.pinned, (copies.cluster_error ?? 0) > 0], [0, true])
    assert.match((await server.ctl('doctor')).stdout, /PROBLEM pins +client cannot confirm \d+ copies/)
  })

  it('reports the loss when the node starts empty', async () => {
    await rm(join(client.folder, 'ipfs'))
    await until('the shards are lost', async () => statusesOf(await server.client.status(sharded)) === 'pin_error')
    assert.equal(await listed(server, sharded, 'pin_error'), 'pin_error')
  })
})
