/**
 * `npm run bench` runs all benchmarks one after the other, so that they do not affect each other. `docs/benchmarks.md` explains them.
 *
 *   npm run bench -- [--only=NAME,NAME] [--short] [--runs=N] [--profile=FOLDER] [--tree=FOLDER] [--file=FILE] [--files=N] [--cid-version=0|1]
 *                    [--blocks=N,N] [--kubo-blocks=N,N] [--part-blocks=N] [--packs=N] [--pins=N] [--rules=N]
 *                    [--bytes=N] [--at-once=N] [--copies=N] [--owner] [--idle-minutes=N] [--replace-seconds=N]
 *   npm run bench -- --write-table [--runs=N]
 *
 * `--short` makes each benchmark as small as possible, to check that it runs. Its figures are meaningless.
 */

import { realpathSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { errorMessage } from '@quorate/base'
import { HOUR_NAME, labNames, runLabBench } from '../lab/bench/run.ts'
import { buildPrograms } from '../tools/build-programs.ts'
import { runAwkwardBench, runNeighboursBench } from './awkward/run.ts'
import { runBackupBench } from './backup.ts'
import { runClientsBench, shortClients } from './clients/run.ts'
import { measureNames, runClusterBench } from './cluster/run.ts'
import { measureMainTable } from './cold/main-table.ts'
import { coldNames, runColdBench } from './cold/run.ts'
import { runCopyCpuBench } from './copy-cpu.ts'
import { runCtlStartBench } from './ctl-start.ts'
import { runDatacentersBench } from './datacenters/run.ts'
import { runDenylistBench } from './denylist.ts'
import { runDnsBench } from './dns.ts'
import { runGetBench } from './get.ts'
import { runImportBench } from './import.ts'
import { runInstallBench, shortInstall } from './install.ts'
import { runLongUploadsBench } from './long-uploads.ts'
import { runMembershipBench, shortMembership } from './membership/run.ts'
import { runOwnersBench } from './owners.ts'
import { runPageBench } from './page.ts'
import { runFailoverBench, shortFailover } from './peers/failover.ts'
import { runSnapshotBench, shortSnapshot } from './peers/snapshot.ts'
import { runCommitsBench, shortCommits } from './raft/commits.ts'
import { runReadsBench, shortReads } from './raft/reads.ts'
import { runScaleBench, scaleNames } from './scale.ts'
import { runStoreBench, storeNames } from './store/run.ts'
import { runSyncBench } from './sync.ts'
import { runTreeWritesBench } from './tree-writes.ts'
import { HELD_PINS_NAME, runHeldPinsBench } from './uploads/held-pins.ts'
import { runIdleBench } from './uploads/idle.ts'
import { runReplaceBench } from './uploads/replace.ts'
import { runUploadsBench } from './uploads/run.ts'
import { runWebdavBench } from './webdav.ts'
import { runFarWritesBench, runUplinkBench } from './writes/links.ts'
import { runFirstSyncBench, runSmallWritesBench, runWarmUploadsBench } from './writes/loopback.ts'

const benchmarks: Readonly<Record<string, (short: boolean) => Promise<unknown>>> = {
  commits: (short) => runCommitsBench(short ? shortCommits : {}),
  reads: (short) => runReadsBench(short ? shortReads : {}),
  failover: (short) => runFailoverBench(short ? shortFailover : {}),
  snapshot: (short) => runSnapshotBench(short ? shortSnapshot : {}),
  import: (short) => runImportBench(short ? 10_000 : undefined),
  owners: (short) => (short ? runOwnersBench(100, 10) : runOwnersBench()),
  awkward: (short) => runAwkwardBench(short),
  neighbours: runNeighboursBench,
  'tree-writes': (short) => (short ? runTreeWritesBench(3_000, 3) : runTreeWritesBench(init.files)),
  'small-writes': () => runSmallWritesBench(init),
  'far-writes': () => runFarWritesBench(init),
  uplink: () => runUplinkBench(init),
  'first-sync': () => runFirstSyncBench(init),
  'warm-uploads': () => runWarmUploadsBench(init),
  'small-uploads': () => runUploadsBench(init),
  'single-uploads': () => runUploadsBench({ ...init, atOnce: 1 }),
  replace: () => runReplaceBench(init),
  idle: () => runIdleBench(init),
  sync: () => runSyncBench(init),
  'sync-large': () => runSyncBench(init, 200_000),
  webdav: () => runWebdavBench(init),
  membership: (short) => runMembershipBench(short ? shortMembership : {}),
  'ctl-start': async (short) => runCtlStartBench(short ? 3 : undefined),
  clients: (short) => runClientsBench(short ? shortClients : {}),
  datacenters: (short) => runDatacentersBench(short),
  backup: (short) => runBackupBench(short, init.runs),
  get: () => runGetBench(init),
  denylist: (short) => (short ? runDenylistBench(10_000, 1) : runDenylistBench(numberOf('rules'))),
  'copy-cpu': (short) => runCopyCpuBench(short, init.runs, init.file),
  'long-uploads': (short) => runLongUploadsBench(short ? 0.2 : 40),
  dns: (short) => runDnsBench(short ? 1 : undefined),
  page: (short) => (short ? runPageBench(1_000, 1_000) : runPageBench()),
  install: (short) => runInstallBench(short ? shortInstall : {})
}

function refuse(message: string): never {
  console.error(message)
  process.exit(1)
}

const text = { type: 'string' } as const
const { values } = parseArgs({
  options: {
    only: text,
    short: { type: 'boolean' },
    runs: text,
    profile: text,
    tree: text,
    file: text,
    files: text,
    'cid-version': text,
    blocks: text,
    'kubo-blocks': text,
    'part-blocks': text,
    pins: text,
    packs: text,
    rules: text,
    bytes: text,
    'at-once': text,
    copies: text,
    'idle-minutes': text,
    'replace-seconds': text,
    owner: { type: 'boolean' },
    'write-table': { type: 'boolean' }
  }
})

function numberOf(
  flag: Exclude<keyof typeof values, 'short' | 'owner' | 'write-table'>,
  form = /^[1-9]\d*$/,
  wanted = 'a whole number, 1 or more'
): number | undefined {
  const value = values[flag]
  if (value === undefined) return undefined
  return form.test(value) ? Number(value) : refuse(`--${flag} must be ${wanted}, not ${value}`)
}

/** An empty value is an empty list. */
function numbersOf(flag: 'blocks' | 'kubo-blocks'): number[] | undefined {
  const value = values[flag]
  if (value === undefined) return undefined
  if (!/^(?:[1-9]\d*(?:,[1-9]\d*)*)?$/.test(value)) refuse(`--${flag} must be whole numbers with commas, not ${value}`)
  return value === '' ? [] : value.split(',').map(Number)
}

function pathOf(flag: 'tree' | 'file'): string | undefined {
  const value = values[flag]
  if (value === undefined) return undefined
  // npm runs scripts in the root of the checkout.
  const path = resolve(process.env.INIT_CWD ?? '', value)
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory()
  return isFolder === (flag === 'tree')
    ? realpathSync(path)
    : refuse(`--${flag}: ${path} is not a ${flag === 'tree' ? 'folder' : 'file'}`)
}

const init = {
  short: values.short === true,
  runs: numberOf('runs'),
  profileFolder: values.profile,
  tree: pathOf('tree'),
  file: pathOf('file'),
  files: numberOf('files'),
  cidVersion: numberOf('cid-version', /^[01]$/, '0 or 1'),
  blocks: numbersOf('blocks'),
  kuboBlocks: numbersOf('kubo-blocks'),
  partBlocks: numberOf('part-blocks'),
  pins: numberOf('pins'),
  packs: numberOf('packs'),
  bytes: numberOf('bytes'),
  atOnce: numberOf('at-once'),
  copies: numberOf('copies', /^[1-4]$/, 'from 1 to 4'),
  idleMinutes: numberOf('idle-minutes'),
  replaceSeconds: numberOf('replace-seconds'),
  asOwner: values.owner === true
}
if (values['write-table']) {
  const other = Object.keys(values).find((flag) => flag !== 'write-table' && flag !== 'runs')
  if (other !== undefined) refuse(`--write-table measures fixed rows with fixed inputs, so it does not take --${other}`)
  await measureMainTable(init).catch((error: unknown) => refuse(`The table was not written: ${errorMessage(error)}`))
  process.exit()
}
const known = [...coldNames, ...Object.keys(benchmarks), ...storeNames, ...labNames, ...measureNames]
const groups = new Map<string, readonly string[]>([
  ['cold', coldNames],
  ['store', storeNames],
  ['lab', labNames]
])
const names = values.only?.split(',').flatMap((name) => groups.get(name) ?? name) ?? known
/** These take very long or need much memory, so they run only if they are named. */
const long = [HOUR_NAME, HELD_PINS_NAME, ...scaleNames]
const unknown = names.find((name) => !long.includes(name) && !known.includes(name))
if (unknown !== undefined)
  refuse(`There is no benchmark ${unknown}. Choose from cold, store, lab, ${[...long, ...known].join(', ')}`)
buildPrograms()
await runColdBench(names, init)
for (const [name, run] of Object.entries(benchmarks)) if (names.includes(name)) await run(init.short)
if (names.includes(HELD_PINS_NAME)) await runHeldPinsBench(init)
await runScaleBench(names, init.short)
await runStoreBench(names, init)
await runLabBench(names, init)
// These share their peers.
const measured = measureNames.filter((name) => names.includes(name))
if (measured.length > 0) await runClusterBench(measured, init)
