/**
 * A stream of small uploads, sent in turn to four peers that have just started. Each repetition measures Quorate, then
 * IPFS Cluster with Kubo, and then plain Node.js (`floor.ts`). Called by `../run.ts`.
 *
 * `small-uploads` sends 1,500 files of 10 KB, 16 at a time, and the peers keep two copies. `single-uploads` sends one
 * file at a time. The clock stops when every holder reports its copies as pinned. `--files`, `--bytes`, `--at-once`,
 * `--copies` and `--owner` change the load.
 *
 * The goals of `small-uploads` are 3 times the rate of IPFS Cluster, and that the fullest peer has at most 1.2 times
 * its share.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { json } from 'node:stream/consumers'
import { createClient } from '@quorate/client'
import { until } from '../../e2e/support/daemon.ts'
import { startIpfsCluster } from '../cluster/ipfs-cluster.ts'
import type { Peers } from '../cluster/peers.ts'
import { startQuorate } from '../cluster/quorate.ts'
import { addFile, inParallel, read, uploadOf } from '../cluster/requests.ts'
import { printCell, printRow, textOf, verdict } from '../cluster/rows.ts'
import { contentOf } from '../cold/inputs.ts'
import { download } from '../cold/load.ts'
import { settle } from '../cold/scenario.ts'
import { printMachine } from '../support/machine.ts'
import { cpuMsOf } from '../support/process.ts'
import { median, withSpread } from '../support/statistics.ts'
import {
  allocatedTo,
  FILE_BYTES,
  idsOf,
  PATIENCE_MS,
  PEER_COUNT,
  queryOf,
  type UploadsInit,
  untilHeld
} from './copies.ts'
import { startFloor } from './floor.ts'

const GOAL = 3
const SHARE_GOAL = 1.2
const READ_BACK = 50

interface Load {
  readonly contents: readonly Buffer[]
  readonly atOnce: number
  readonly copies: number
  readonly asOwner: boolean
}

interface Result {
  readonly rate: number
  /** The processor time of all processes of the cluster, for each upload. */
  readonly cpuMs: number
  /** The copies of the fullest peer, divided by the average. */
  readonly share: number
}

function send(apis: readonly string[], uploads: readonly Buffer[], load: Load, token?: string): Promise<string[]> {
  const query = token === undefined ? queryOf(load.copies) : ''
  return inParallel(uploads.length, load.atOnce, (at) =>
    addFile(apis[at % apis.length]!, uploads[at]!, query, 1, token)
  )
}

export async function ownerToken({ apis }: Peers, copies: number): Promise<string> {
  const client = createClient({ baseUrl: apis[0]! })
  await client.ownerCreate('tenant', { maxCopies: copies })
  return (await client.tokenCreate({ role: 'pin', owner: 'tenant' })).token
}

/** A peer can give pins only to the peers whose metrics it has received. */
export async function untilAllocating({ apis }: Peers): Promise<void> {
  for (const api of apis) {
    for (const metric of ['freespace', 'tag:group']) {
      const hasAll = async () =>
        ((await json(await read(`${api}/monitor/metrics/${metric}`))) as unknown[]).length === apis.length
      await until(`${api} has the metric ${metric} of all peers`, hasAll, PATIENCE_MS)
    }
  }
}

async function measure(peers: Peers, uploads: readonly Buffer[], load: Load): Promise<Result> {
  const token = load.asOwner && peers.quoratePids().length > 0 ? await ownerToken(peers, load.copies) : undefined
  const ids = await idsOf(peers)
  await untilAllocating(peers)
  await settle(peers)
  const [startCpuMs, startMs] = [await cpuMsOf(peers.pids()), performance.now()]
  const cids = await send(peers.apis, uploads, load, token)
  // This is an upper limit for the result, and it is known even if some copies never appear.
  console.log(`  ${peers.name} acknowledged ${textOf([(1000 * cids.length) / (performance.now() - startMs)], '/s')}`)
  const held = await allocatedTo(peers, ids)
  await untilHeld(peers, held)
  const rate = (1000 * cids.length) / (performance.now() - startMs)
  const cpuMs = ((await cpuMsOf(peers.pids())) - startCpuMs) / cids.length
  assert.equal(held.flat().length, load.copies * cids.length, 'the number of copies')
  for (const [at, cid] of cids.slice(-READ_BACK).entries()) {
    const gateway = peers.gateways[held.findLastIndex((some) => some.includes(cid))]!
    await download(gateway, { path: `/ipfs/${cid}`, content: contentOf(load.contents.slice(-READ_BACK)[at]!) })
  }
  return { rate, cpuMs, share: (PEER_COUNT * Math.max(...held.map(({ length }) => length))) / held.flat().length }
}

async function measureFloor(uploads: readonly Buffer[], load: Load): Promise<number> {
  await using floor = await startFloor(PEER_COUNT, load.copies)
  const startMs = performance.now()
  await send(floor.apis, uploads, load)
  return (1000 * uploads.length) / (performance.now() - startMs)
}

export async function runUploadsBench(init: UploadsInit): Promise<void> {
  const { short, runs = short ? 1 : 3, files = short ? 40 : 1500, bytes = FILE_BYTES, atOnce = 16, copies = 2 } = init
  console.log(
    `uploads: ${files} files of ${bytes} bytes, ${atOnce} at a time, ${copies} copies on ${PEER_COUNT} fresh peers`
  )
  await printMachine(tmpdir())
  const results = new Map<string, Result[]>()
  const floors: number[] = []
  for (let run = 1; run <= runs; run++) {
    const load = {
      contents: Array.from({ length: files }, () => randomBytes(bytes)),
      atOnce,
      copies,
      asOwner: init.asOwner
    }
    const uploads = load.contents.map((content) => uploadOf(content))
    for (const start of [startQuorate, startIpfsCluster]) {
      const peers = await start({ count: PEER_COUNT, profileFolder: init.profileFolder })
      if (peers === undefined) continue
      // A failure of one system leaves the figures of the other.
      const result = await measure(peers, uploads, load).catch((error: unknown) => {
        console.error(`  ${peers.name} failed: ${String(error)}`)
        process.exitCode = 1
        return { rate: Number.NaN, cpuMs: Number.NaN, share: Number.NaN }
      })
      await peers.stop()
      results.set(peers.name, [...(results.get(peers.name) ?? []), result])
      const figures = `${textOf([result.rate], '/s')}, ${result.cpuMs.toFixed(1)} ms of processor time each`
      console.log(`  run ${run} of ${runs}, ${peers.name}: ${figures}, share ${result.share.toFixed(2)}`)
    }
    floors.push(await measureFloor(uploads, load))
  }
  const columns = (of: (result: Result) => number) => [...results].map(([name, all]) => ({ name, values: all.map(of) }))
  if (atOnce === 1)
    printRow(
      'one upload',
      'ms',
      columns(({ rate }) => 1000 / rate)
    )
  else
    printRow(
      'until all copies exist',
      '/s',
      columns(({ rate }) => rate),
      short ? undefined : { ratio: GOAL }
    )
  printCell(
    'floor: plain Node.js',
    atOnce === 1
      ? textOf(
          floors.map((rate) => 1000 / rate),
          'ms'
        )
      : textOf(floors, '/s')
  )
  printRow(
    'processor time for each upload',
    'ms',
    columns(({ cpuMs }) => cpuMs)
  )
  console.log('  copies of the fullest peer, as a multiple of its share')
  const shares = columns(({ share }) => share)
  for (const { name, values } of shares) printCell(name, withSpread(values, 2))
  if (!short) printCell('goal', `${SHARE_GOAL}: ${verdict(median(shares[0]!.values) <= SHARE_GOAL)}`)
}
