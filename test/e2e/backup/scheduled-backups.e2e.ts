/** Two of three servers have the section `backup`, each with a folder of its own. The third has none. */

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { listBackups, openTarget } from '@quorate/backup'
import { backupScheduleIn, backupsMetric } from '@quorate/client'
import { findChromium, openBrowser, openPage } from '../support/browser.ts'
import { cleanUp, type Daemon, freePort, initPeers, until } from '../support/daemon.ts'

const chromium = findChromium()
const PASSWORD = 'correct-horse-battery'
/** Of content that no peer has. */
const ABSENT = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'

describe('backups on a schedule', () => {
  let daemons: readonly Daemon[] = []
  let [plain, first, second] = daemons as [Daemon, Daemon, Daemon]
  let root = ''
  let metricsPort = 0
  const folderOf = ({ name }: Daemon): string => join(root, name)
  const start = (daemon: Daemon, more: NodeJS.ProcessEnv = {}): Promise<Daemon> =>
    daemon
      .start(['--bootstrap', plain.address], {
        CLUSTER_BACKUP_TARGET: folderOf(daemon),
        CLUSTER_BACKUP_INTERVAL: '1h',
        ...more
      })
      .ready()
  const schedule = async () => backupScheduleIn(await plain.client.metrics(backupsMetric), Date.now())
  const alert = (cause: RegExp) =>
    until(`an alert says ${cause}`, async () =>
      (await plain.client.healthAlerts()).find(({ name, value }) => name === 'backup' && cause.test(value))
    )
  const logs = (): string => daemons.map(({ log }) => log).join()

  before(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-vault-'))
    metricsPort = await freePort()
    daemons = await initPeers(3)
    ;[plain, first, second] = daemons as [Daemon, Daemon, Daemon]
    await plain.start(['--stats'], { CLUSTER_METRICS_PROMETHEUSENDPOINT: `/ip4/127.0.0.1/tcp/${metricsPort}` }).ready()
    for await (const _added of plain.client.add([{ path: 'file', content: Buffer.from('some content') }]));
  })
  after(async () => {
    await cleanUp(daemons)
    await rm(root, { recursive: true, force: true })
  })

  it('report a folder that is missing at any peer, without its name', async () => {
    await start(first, { CLUSTER_BACKUP_PASSWORD: PASSWORD })
    const { value } = await alert(/no good backup yet; the last run failed on peer2: .*does not exist/)
    const { code, stdout } = await plain.ctl('doctor')
    assert.match(stdout, /^PROBLEM backups .*<target> does not exist/m)
    assert.equal(code, 1)
    const scraped = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text()
    assert.match(scraped, /^quorate_backup_failing\{cause="target"\} 1$/m)
    const answers = await Promise.all(
      ['workers', 'agent', 'monitor/metrics/backups'].map(async (path) => (await fetch(`${first.api}/${path}`)).text())
    )
    for (const secret of [root, PASSWORD])
      assert.ok(![value, stdout, scraped, logs(), ...answers].join().includes(secret))
    assert.deepEqual(await readdir(root), [])
  })

  it('are made by another server, whose time survives kill -9', async () => {
    await first.stop()
    await mkdir(folderOf(second))
    await start(first, { CLUSTER_BACKUP_INTERVAL: '4s' })
    await start(second)
    await until('the second has made one', async () => (await schedule())?.good?.peer === second.id)
    await first.stop()
    await mkdir(folderOf(first))
    await start(first)
    const { good } = await until('the servers rest', async () => {
      const now = await schedule()
      return now?.intervalMs === 3_600_000 && now.running === undefined && now.failures.length === 0 && now
    })
    await second.stop('SIGKILL')
    await first.stop('SIGKILL')
    await start(first)
    await until('the first knows of the backup', async () => {
      const worker = (await Array.fromAsync(first.client.workers())).find(({ name }) => name === 'backup')
      return /the last good backup is \d+ s old, made by /.test(worker?.detail ?? '')
    })
    await until('the third knows of it', async () => ((await schedule())?.good?.atMs ?? 0) >= good!.atMs)
  })

  it('go on while that server is down, and are pruned', async () => {
    await first.stop()
    await start(first, { CLUSTER_BACKUP_INTERVAL: '1s', CLUSTER_BACKUP_KEEPLAST: '1' })
    const [, oldest] = await until(
      'the first has made one',
      () => /made a backup.*?\bid\W+([\w-]+)/.exec(first.log) ?? undefined
    )
    await using target = await openTarget(folderOf(first))
    await until('it is removed', async () => {
      const { backups } = await listBackups(target, AbortSignal.timeout(60_000))
      return backups.length > 0 && backups.every(({ id }) => id !== oldest)
    })
  })

  it('raise an alert for damage, and remove no backup until it is repaired', async () => {
    const content = Buffer.from('content that only the backups will have')
    const add = async () => (await Array.fromAsync(first.client.add([{ path: 'old', content }]))).at(-1)!.cid!
    const cid = await add()
    const blocks = join(folderOf(first), 'blocks')
    const file = await until('a backup has the content', async () => {
      for (const name of await readdir(blocks))
        if (name.endsWith('.car') && (await readFile(join(blocks, name))).includes(content)) return join(blocks, name)
      return undefined
    })
    const addedMs = Date.now()
    await until('that backup has ended', async () => (await schedule())!.good!.atMs > addedMs)
    await first.stop()
    await start(first)
    await plain.client.unpin(cid)
    await first.stop()
    const bytes = await readFile(file)
    bytes[bytes.indexOf(content)]! ^= 1
    await writeFile(file, bytes)
    await using target = await openTarget(folderOf(first))
    const ids = async () => (await listBackups(target, AbortSignal.timeout(60_000))).backups.map(({ id }) => id)
    const before = await ids()
    await start(first, {
      CLUSTER_BACKUP_INTERVAL: '1s',
      CLUSTER_BACKUP_KEEPLAST: '1',
      CLUSTER_BACKUP_VERIFYWITHIN: '2s'
    })
    await alert(/peer2 has found 1 damaged file in its target, and 1 pin/)
    await until('two further backups exist', async () => (await ids()).length > before.length + 2)
    assert.deepEqual((await ids()).slice(0, before.length), before)
    assert.match((await plain.ctl('doctor')).stdout, /^PROBLEM backups .*1 damaged file/m)
    assert.match(await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text(), /^quorate_backup_damaged 1$/m)

    await add()
    await until('the alert is cleared', async () =>
      (await plain.client.healthAlerts()).every(({ name }) => name !== 'backup')
    )
    await until('the damaged file is removed', async () =>
      (await readdir(blocks)).every((name) => !file.endsWith(name))
    )
  })

  it('make doctor report the names and tokens that they leave out', async () => {
    await plain.client.names.create('www')
    await plain.client.tokenCreate({ role: 'read' })
    await until('the servers know it', async () =>
      (await schedule())?.leftOut?.some(({ peer, kinds }) => peer === first.id && kinds.length === 2)
    )
    assert.match(
      (await plain.ctl('doctor')).stdout,
      /^PROBLEM backups .*peer2 leave out the names with their keys and the access tokens/m
    )
  })

  it('make the web page report that too', { skip: chromium === undefined && 'Chromium is not installed' }, async () => {
    await using browser = await openBrowser(chromium!)
    const page = await openPage(browser, `${plain.api}/ui/`, { width: 1440 }, [])
    const region = page.getByRole('region', { name: 'Backups' })
    await region.getByText('peer2 leave out the names').waitFor()
    assert.equal(await region.locator('.mark.warning').count(), 1)
  })

  it('report a shortened file, although the same run saves it again', async () => {
    await plain.client.names.remove('www')
    const blocks = join(folderOf(first), 'blocks')
    const logged = first.log.length
    for (const name of await readdir(blocks)) await truncate(join(blocks, name))
    await until('a run reports it', () =>
      /cannot remove old backups.*the target is damaged/.test(first.log.slice(logged))
    )
    await until('a run finds no damage', async () => (await schedule())?.failures.length === 0)
  })

  it('forget a server that is removed while it is down, as gossip does', async () => {
    await first.client.pin(ABSENT)
    assert.match((await plain.ctl('peers', 'rm', second.name)).stdout, new RegExp(`a copy of 1 pin: ${ABSENT}`))
    const { code, stderr } = await plain.ctl('peers', 'rm', '--allow-loss', second.name)
    assert.equal(code, 0, stderr)
    for (const daemon of [plain, first])
      await until(
        `${daemon.name} lists two members`,
        async () => (await Array.fromAsync(daemon.client.members())).length === 2
      )
    await until('one server has a schedule', async () => (await schedule())?.servers.length === 1)
  })

  it('are not good if content is missing, or if the disk is not mounted', async () => {
    await alert(new RegExp(`lacks content of 1 pin, such as ${ABSENT}`))
    await first.stop()
    await rename(folderOf(first), join(root, 'unmounted'))
    await mkdir(folderOf(first))
    await start(first, { CLUSTER_BACKUP_INTERVAL: '2s' })
    await alert(/<target> is empty/)
    assert.deepEqual(await readdir(folderOf(first)), [])
  })
})
