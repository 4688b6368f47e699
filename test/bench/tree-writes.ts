/**
 * Whether the size of a tree slows a small write down. One cluster of three peers has a tree of a thousand files, and
 * another has a million. They take turns, so that any other load on the machine hits both alike. Called by `run.ts`.
 *
 * `--files` sets the size of the large tree. Each folder has a thousand files, and no two files have the same content.
 * The files are added as one CAR file, which is then copied into the tree and unpinned. Every peer stores all of them.
 *
 * There are 100 rounds, after 10 rounds to warm up. A round overwrites one file with 100 random bytes, each time in
 * another folder and through the next peer, and measures the time until the write is acknowledged. It then waits until
 * all three peers have the new version, and reads the file back through another peer. The benchmark also prints the
 * time of the very first write, the processor time of the three peers for each write, and the peak resident memory of
 * each peer since its start. The peer that receives the million blocks reaches its peak during that upload.
 *
 * The goal is that a write into the large tree takes at most twice as long.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { loadavg, tmpdir } from 'node:os'
import { createClient } from '@quorate/client'
import { CID } from 'multiformats/cid'
import { archive, block, collect, section } from '../../packages/ipfs/test/blocks.ts'
import { plainFolder, type SizedBlock } from '../../packages/ipfs/test/plain-unixfs.ts'
import { untilStatus } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon } from '../e2e/support/daemon.ts'
import { printMachine } from './support/machine.ts'
import { cpuMsOf, peakResidentMb } from './support/process.ts'
import { median, quantile } from './support/statistics.ts'

const FEW_FILES = 1000
const FILES_PER_FOLDER = 1000
const WARM_UP_ROUNDS = 10
const FILL_MS = 3_600_000
const GOAL = 2
const MEMORY_GOAL_MB = 512

const pathOf = (number: number): string => `/data/folder-${Math.floor(number / FILES_PER_FOLDER)}/file-${number}`
const contentOf = (number: number): string => `This is the content of the file with the number ${number}.\n`
const seconds = (sinceMs: number): string => `${((performance.now() - sinceMs) / 1000).toFixed(1)} s`

/** A CAR file of folders with small files, in one piece for each folder. No two files have the same content. */
function generate(count: number): { root: string; pieces: Buffer[] } {
  const folders = new Map<string, SizedBlock>()
  const pieces: Buffer[] = []
  for (let first = 0; first < count; first += FILES_PER_FOLDER) {
    const files = new Map<string, SizedBlock>()
    for (let number = first; number < Math.min(count, first + FILES_PER_FOLDER); number++) {
      const bytes = Buffer.from(contentOf(number))
      files.set(`file-${number}`, { ...block(bytes), dagBytes: bytes.length })
    }
    const folder = plainFolder(files)
    folders.set(`folder-${first / FILES_PER_FOLDER}`, folder)
    pieces.push(
      Buffer.concat([folder, ...files.values()].map(({ cid, bytes }) => section(CID.parse(cid).bytes, bytes)))
    )
  }
  const root = plainFolder(folders)
  return { root: root.cid, pieces: [archive([root.cid], [root]), ...pieces] }
}

/** Waits until all three peers have the current version, so that their work does not fall into the next sample. */
async function untilComplete(daemons: readonly Daemon[]): Promise<void> {
  await untilStatus(daemons, (await daemons[0]!.client.files.status()).root, 'pinned', FILL_MS)
}

async function fill(daemons: readonly Daemon[], count: number): Promise<void> {
  const { root, pieces } = generate(count)
  const startMs = performance.now()
  const client = createClient({ baseUrl: daemons[0]!.api, timeoutMs: FILL_MS })
  await collect(client.add([{ path: 'data.car', content: new Blob([Buffer.concat(pieces)]) }], { format: 'car' }))
  console.log(`  ${count} files are added after ${seconds(startMs)}, with peaks of ${await peaksOf(daemons)}`)
  await client.files.cp(`/ipfs/${root}`, '/data')
  await client.unpin(root)
  await untilComplete(daemons)
  console.log(`  they are in the tree on all peers after ${seconds(startMs)}, with peaks of ${await peaksOf(daemons)}`)
}

async function peaksOf(daemons: readonly Daemon[]): Promise<string> {
  const peaks = await Promise.all(daemons.map(({ pid }) => peakResidentMb(pid!)))
  return `${peaks.join(', ')} MB, goal ${MEMORY_GOAL_MB}${Math.max(...peaks) > MEMORY_GOAL_MB ? ', missed' : ''}`
}

/** Overwrites one file through one of the peers. Each round takes another folder, so that it is not in a cache. */
async function sample(
  daemons: readonly Daemon[],
  count: number,
  round: number
): Promise<{ ms: number; cpuMs: number }> {
  const pids = daemons.map(({ pid }) => pid!)
  const [path, content] = [pathOf((round * 618_031) % count), randomBytes(100)]
  const { files } = daemons[round % 3]!.client
  const [startCpuMs, startMs] = [await cpuMsOf(pids), performance.now()]
  await files.write(path, content, { truncate: true })
  const ms = performance.now() - startMs
  await untilComplete(daemons)
  const cpuMs = (await cpuMsOf(pids)) - startCpuMs
  assert.deepEqual(Buffer.concat(await collect(daemons[(round + 1) % 3]!.client.files.read(path))), content)
  return { ms, cpuMs }
}

export async function runTreeWritesBench(files = 1_000_000, rounds = 100): Promise<void> {
  console.log('tree-writes: a write of 100 bytes into a small tree and into a large one')
  await printMachine(tmpdir())
  const sides = [FEW_FILES, files].map((count) => ({
    count,
    daemons: [] as readonly Daemon[],
    samples: [] as { ms: number; cpuMs: number }[]
  }))
  try {
    for (const side of sides) {
      side.daemons = await bootstrapCluster(3)
      await fill(side.daemons, side.count)
    }
    for (let round = 0; round < WARM_UP_ROUNDS + rounds; round++)
      for (const { daemons, count, samples } of round % 2 === 0 ? sides : sides.toReversed())
        samples.push(await sample(daemons, count, round))
    const medians: number[] = []
    for (const { count, daemons, samples } of sides) {
      const measured = samples.slice(WARM_UP_ROUNDS)
      const times = measured.map(({ ms }) => ms)
      const cpuMs = measured.reduce((sum, each) => sum + each.cpuMs, 0) / rounds
      const [first, middle, p90] = [samples[0]!.ms, median(times), quantile(times, 0.9)].map((ms) => ms.toFixed(1))
      medians.push(median(times))
      console.log(`  ${count} files: ${middle} ms (p90 ${p90}, the first write ${first})`)
      console.log(`    ${cpuMs.toFixed(0)} ms of processor time for each write, and peaks of ${await peaksOf(daemons)}`)
    }
    const ratio = medians[1]! / medians[0]!
    console.log(`  ${ratio.toFixed(2)} times as long, goal ${GOAL}${ratio > GOAL ? ', missed' : ''}`)
    console.log(`  medians of ${rounds} rounds, at a load average of ${loadavg()[0]!.toFixed(1)}`)
  } finally {
    await cleanUp(sides.flatMap(({ daemons }) => daemons))
  }
}
