/**
 * Makes an archive of a backup with the programs of a release, with everything that the release can save.
 * `backups.e2e.ts` restores it.
 *
 *   npx node --conditions=quorate-source test/e2e/folders/make-backup.ts <commit of the release> <its version>
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Daemon, freePort, run, until } from '../support/daemon.ts'
import { type BackupManifest, labelOf, OWNER_QUOTA_BYTES, textOf } from '../support/released-backups.ts'
import { archiveOf } from '../support/released-folders.ts'
import { KEEP_REMOVED } from '../support/released-trees.ts'
import { buildRelease } from '../support/releases.ts'

const [commit = '', version = ''] = process.argv.slice(2)
const isAtLeast = (other: string): boolean => version.localeCompare(other, 'en', { numeric: true }) >= 0
const label = labelOf(version)
await using parts = new AsyncDisposableStack()
const work = parts.use(await mkdtempDisposable(join(tmpdir(), 'quorate-backups-'))).path
for (const folder of ['release', 'site']) await mkdir(join(work, folder))
const programs = buildRelease(join(work, 'release'), commit)
const [consulPort, gatewayPort] = [await freePort(), await freePort()]
const env = {
  CLUSTER_KEEPREMOVED: KEEP_REMOVED,
  CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${consulPort}`,
  CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gatewayPort}`,
  CLUSTER_GATEWAY_PUBLICURL: `http://127.0.0.1:${gatewayPort}`
}
const peer = await Daemon.init({ name: 'peer1', programs, env })
parts.defer(() => peer.remove())
await peer.start().ready()

async function ctl(...words: string[]): Promise<string> {
  const env = { XDG_CACHE_HOME: join(work, 'cache') }
  const { code, stdout, stderr } = await run(programs.ctl, ['--host', peer.api, ...words], { env })
  assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
  return stdout.trim()
}
async function fileWith(purpose: string, path = join(work, 'file')): Promise<string> {
  await writeFile(path, textOf(version, purpose))
  return path
}
const add = async (purpose: string, ...options: string[]): Promise<string> =>
  ctl('add', '-Q', '--name', purpose, '--metadata', `release=${version}`, ...options, await fileWith(purpose))

await until('owners are on', () => ctl('owner', 'create', '--quota', `${OWNER_QUOTA_BYTES}`, label))
const pins = {
  plain: await add('plain', '--chunker', 'size-1024'),
  direct: await add('direct', '--no-pin'),
  sharded: await add('sharded', '--chunker', 'size-256', '--shard', '--shard-size', '1500'),
  protected: await add('protected'),
  owned: await add('owned', '--owner', label)
}
const options = ['--name', 'direct', '--metadata', `release=${version}`]
await ctl('pin', 'add', '--wait', '--mode', 'direct', ...options, pins.direct)
await ctl('pin', 'protect', pins.protected)
const [denied, erased] = [await add('denied'), await add('erased')]
await ctl('deny', 'add', '--reason', 'denied', denied)
await ctl('erase', '--yes', '--reason', 'erased', erased)

await ctl('name', 'create', label)
for (const purpose of ['first site', 'second site']) {
  await fileWith(purpose, join(work, 'site/index.html'))
  await ctl('publish', join(work, 'site'), '--name', label)
}
const name = /k51\w+/.exec(await ctl('name', 'ls'))![0]
await ctl('pin', 'add', '--follow', `/ipns/${name}`)
const token = await ctl('token', 'create', '--role', 'pin', '--owner', label)
const body = JSON.stringify({ name: label, port: 3000 })
assert.ok((await fetch(`http://127.0.0.1:${consulPort}/v1/agent/service/register`, { method: 'PUT', body })).ok)

const hasTrees = isAtLeast('0.16.1')
for (const tree of hasTrees ? [[], ['--owner', label]] : []) {
  const write = async (file: string, purpose: string): Promise<string> =>
    ctl(...tree, 'files', 'write', '--create', '--parents', '--truncate', `/${label}/${file}`, await fileWith(purpose))
  await write('kept', 'replaced')
  await write('kept', 'kept')
  await write('removed', 'removed')
  await ctl(...tree, 'files', 'rm', `/${label}/removed`)
}
const share = isAtLeast('0.21.1') ? /bafy\w+/.exec(await ctl('link', '--keep', `/${label}/kept`))![0] : undefined

execFileSync('age-keygen', ['-o', join(work, 'identity')], { stdio: 'ignore' })
const target = [join(work, 'target'), '--identity-file', join(work, 'identity')]
console.log(await ctl('backup', 'create', ...target, '--include', 'all'))
await ctl('backup', 'verify', ...target)
const manifest: BackupManifest = { pins, denied, erased, name, token, hasTrees, ...(share && { share }) }
await writeFile(join(work, 'manifest.json'), JSON.stringify(manifest))
const ownership = ['--owner=0', '--group=0', '--numeric-owner']
execFileSync('tar', [
  '-czf',
  archiveOf(`backup-${version}`),
  ...ownership,
  '-C',
  work,
  'manifest.json',
  'identity',
  'target'
])
