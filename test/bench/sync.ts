/**
 * How long it takes to bring one changed file of a large folder to three peers: with `quorate-ctl sync`, by adding the
 * folder again to IPFS Cluster, and with rsync as the floor.
 *
 *   npm run bench -- --only=sync,sync-large [--files=N] [--tree=FOLDER] [--runs=N]
 *
 * `sync` makes a folder of 20,000 files and 400 MB in the shape of a source tree, with twelve files in each subfolder.
 * `sync-large` has 200,000 files of the same total size. `--files` sets another number, and `--tree` copies a folder of
 * yours instead. Three peers of Quorate get the folder with `quorate-ctl sync`, three peers of IPFS Cluster with
 * `ipfs-cluster-ctl add -r`, and a second folder on the same disk with `rsync -a --delete`. These first copies are
 * printed, and are not compared.
 *
 * Each run changes two bytes in another file, and then times each of the three commands again, from the start of its
 * process until all three peers hold the new version. The clusters take turns, and each command waits until both are
 * idle. The benchmark checks that both clusters report the same CID, and reads the changed file back from the third
 * peer. The source is in the page cache. There are three runs by default, and none is left out as a warm-up.
 * `sync-large` runs IPFS Cluster only if `--runs` is given, because that takes many minutes.
 *
 * The goal for 20,000 files is that `sync` is at least 20 times as fast. rsync also examines every file, but computes
 * no CID and makes a single copy without waiting for the disk.
 */

import assert from 'node:assert/strict'
import { closeSync, cpSync, openSync, readFileSync, writeSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createClient } from '@quorate/client'
import { run } from '../e2e/support/daemon.ts'
import { startIpfsCluster } from './cluster/ipfs-cluster.ts'
import { pinnedEverywhere, secondsOf } from './cluster/measures.ts'
import type { Peers } from './cluster/peers.ts'
import { startQuorate } from './cluster/quorate.ts'
import { printCell, printRow, textOf } from './cluster/rows.ts'
import { untilQuiet } from './cluster/turns.ts'
import { filesIn, makeTree, scattered } from './cold/inputs.ts'
import { printMachine } from './support/machine.ts'

const GOAL_FILES = 20_000
const PATIENCE_MS = 3_600_000

interface SyncInit {
  readonly short: boolean
  readonly runs: number | undefined
  readonly files: number | undefined
  readonly tree: string | undefined
  readonly profileFolder: string | undefined
}

export async function runSyncBench(init: SyncInit, usualFiles = GOAL_FILES): Promise<void> {
  const { short, runs = short ? 1 : 3 } = init
  const count = init.files ?? (short ? 100 : usualFiles)
  await using cleanUp = new AsyncDisposableStack()
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-bench-sync-'))
  cleanUp.defer(() => rm(scratch, { recursive: true, force: true }))
  const source = join(scratch, 'source')
  if (init.tree === undefined) makeTree(source, count, Math.min(400e6, count * 20_000))
  else cpSync(init.tree, source, { recursive: true, verbatimSymlinks: true })
  const files = filesIn(source)
  console.log(`sync: one changed file of ${files.length.toLocaleString('en')}, until three peers hold the new version`)
  await printMachine(scratch)
  const ours = cleanUp.adopt(await startQuorate(init), (peers) => peers.stop())
  const theirs = usualFiles === GOAL_FILES || init.runs !== undefined ? await startIpfsCluster({}) : undefined
  cleanUp.defer(() => theirs?.stop())

  async function must(command: readonly string[], args: readonly string[]): Promise<string> {
    const env = { XDG_CACHE_HOME: join(scratch, 'cache') }
    const { code, stdout, stderr } = await run(command, args, { env, timeoutMs: PATIENCE_MS })
    if (code !== 0) throw new Error(`${command.join(' ')} ended with ${code}: ${stderr}`)
    return stdout.trim()
  }
  const cids = new Map<Peers, string>()
  const client = createClient({ baseUrl: ours.apis[0]! })
  const ways = new Map<string, () => Promise<unknown>>()
  ways.set(ours.name, async () => {
    cids.set(ours, await must(ours.ctl, ['sync', '-q', '--preserve=false', source, '/mirror']))
    await pinnedEverywhere(ours.apis, [(await client.files.stat('/')).cid], PATIENCE_MS)
  })
  if (theirs !== undefined) {
    ways.set(theirs.name, async () => {
      cids.set(theirs, await must(theirs.ctl, ['add', '-r', '--hidden', '-Q', source]))
      await pinnedEverywhere(theirs.apis, [cids.get(theirs)!], PATIENCE_MS)
    })
  }
  const hasRsync = await must(['rsync'], ['--version']).then(Boolean, () => false)
  if (hasRsync) ways.set('rsync', () => must(['rsync'], ['-a', '--delete', `${source}/`, join(scratch, 'copy')]))
  else console.log('  without rsync: it is not installed')

  const columns = Array.from(ways.keys(), (name) => ({ name, values: [] as number[] }))
  for (let round = 0; round <= runs; round++) {
    const file = files[scattered(round, files.length)]!
    if (round > 0) changeTwoBytes(join(source, file))
    for (const { name, values } of columns) {
      await untilQuiet([...ours.pids(), ...(theirs?.pids() ?? [])])
      values.push(await secondsOf(ways.get(name)!))
    }
    assert.equal(new Set(cids.values()).size, 1, 'the clusters have different CIDs')
    const path = file.split('/').map(encodeURIComponent).join('/')
    const response = await fetch(`${ours.gateways[2]}/ipfs/${cids.get(ours)}/${path}`)
    assert.ok(readFileSync(join(source, file)).equals(await response.bytes()), `${file} was not stored`)
    if (round > 0) continue
    console.log('  the first copy')
    for (const { name, values } of columns) printCell(name, textOf(values.splice(0), 's'))
  }
  const goal = files.length === GOAL_FILES ? { ratio: 20 } : undefined
  printRow(
    'one changed file',
    's',
    columns.filter(({ name }) => name !== 'rsync'),
    goal
  )
  if (hasRsync) printCell('rsync', textOf(columns.at(-1)!.values, 's'))
}

function changeTwoBytes(path: string): void {
  const [first = 0, second = 0] = readFileSync(path)
  const file = openSync(path, 'r+')
  writeSync(file, Uint8Array.of(first + 1, second + 1))
  closeSync(file)
}
