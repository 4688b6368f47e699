/** What grows with the number of blocks: the start, memory, reads, and a collection of 1 % of garbage. Also the start with many packs, and without an index. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isGarbage, leafOf, SHAPES } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { until } from '../../e2e/support/daemon.ts'
import { addFile, arePinned, randomUpload } from '../cluster/requests.ts'
import { anonymousMib, cpuSeconds } from '../support/process.ts'
import { median, quantile } from '../support/statistics.ts'
import { FILE_BLOCKS, type FilledNode, type FilledPeer, PATIENCE_MS } from './nodes.ts'
import { randomLeaf, readBlock, rounded, secondsSince, untilAtRest, withPeakMib } from './probes.ts'

const READS = 2000
const BAR_WIDTH = 50

export interface SizeFigures {
  readonly name: string
  readonly blocks: number
  readonly readySeconds: number
  /** From the start of the process until its checks in the background have ended. */
  readonly restSeconds: number
  readonly restMib: number
  readonly readP50Ms: number
  readonly readP99Ms: number
  readonly collectSeconds: number
  readonly collectCpuSeconds: number
  /** The most memory during the collection. */
  readonly collectMib: number
}

export async function measureSize(node: FilledNode): Promise<SizeFigures> {
  const startMs = performance.now()
  const pid = await node.start()
  const readySeconds = secondsSince(startMs)
  await readBlock(node, randomLeaf(node.files))
  const restSeconds = await untilAtRest(pid, startMs)
  const readsMs = await timeReads(node)
  const atRest = {
    name: node.name,
    blocks: node.files * FILE_BLOCKS,
    readySeconds,
    restSeconds,
    restMib: await anonymousMib(pid),
    readP50Ms: rounded(median(readsMs)),
    readP99Ms: rounded(quantile(readsMs, 0.99))
  }
  // The collection may take minutes.
  console.log(JSON.stringify(atRest))
  const [cpuBefore, collectMs] = [await cpuSeconds(pid), performance.now()]
  const [deleted, collectMib] = await withPeakMib(pid, () => node.collect())
  const [collectSeconds, collectCpuSeconds] = [secondsSince(collectMs), rounded((await cpuSeconds(pid)) - cpuBefore)]
  const garbage = Array.from({ length: node.files }, (_, file) => file).filter(isGarbage).length * FILE_BLOCKS
  // Kubo also deletes the few blocks that `init` has stored.
  if (deleted < garbage || deleted > garbage + 10)
    throw new Error(`${node.name} has deleted ${deleted} blocks, and not the ${garbage} that were garbage`)
  const collection = { collectSeconds, collectCpuSeconds, collectMib }
  console.log(JSON.stringify(collection))
  return { ...atRest, ...collection }
}

/** One read at a time, after half as many that are not timed. */
async function timeReads(node: FilledNode): Promise<readonly number[]> {
  const timesMs: number[] = []
  for (let count = 0; count < 1.5 * READS; count++) {
    const leaf = randomLeaf(node.files)
    const startMs = performance.now()
    await readBlock(node, leaf)
    timesMs.push(performance.now() - startMs)
  }
  return timesMs.slice(-READS)
}

export function drawSizes(figures: readonly SizeFigures[]): void {
  console.table(figures)
  for (const key of ['readySeconds', 'restMib', 'collectMib', 'readP99Ms', 'collectSeconds'] as const) {
    console.log(`  ${key}`)
    const largest = Math.max(...figures.map((row) => row[key]))
    for (const { name, blocks, [key]: value } of figures) {
      const bar = '#'.repeat(Math.ceil((value / largest) * BAR_WIDTH))
      console.log(
        `  ${name.padStart(9)} ${blocks.toLocaleString('en').padStart(11)} ${String(value).padStart(6)} ${bar}`
      )
    }
  }
}

export async function measureManyPacks(peer: FilledPeer, packs: number): Promise<object> {
  const startMs = performance.now()
  const pid = await peer.start()
  const readySeconds = secondsSince(startMs)
  await readBlock(peer, leafOf(SHAPES.small, packs, 0))
  const readSeconds = secondsSince(startMs)
  await addFile(peer.daemon.api, randomUpload(10_000), '', 0)
  return { packs, readySeconds, readSeconds, addSeconds: secondsSince(startMs), mib: await anonymousMib(pid) }
}

/** All times count from the start of the process. */
export async function measureLostIndex(peer: FilledPeer): Promise<object> {
  const { daemon, files, roots } = peer
  await rm(join(daemon.folder, 'ipfs', 'index'), { recursive: true })
  const startMs = performance.now()
  const pid = await peer.start()
  const readySeconds = secondsSince(startMs)
  const [figures, peakMib] = await withPeakMib(pid, async () => {
    await addFile(daemon.api, randomUpload(10_000), '', 0)
    const addSeconds = secondsSince(startMs)
    for (let count = 0; count < 200; count++) {
      const leaf = randomLeaf(files)
      await until('a block can be read', () => readBlock(peer, leaf).then(() => true), PATIENCE_MS)
    }
    const readableSeconds = secondsSince(startMs)
    // The status that the peer has stored may be from before the loss.
    await untilAtRest(pid, startMs)
    const isPinned = (at: number) => arePinned(daemon.api, roots.slice(at, at + 50))
    for (let at = 0; at < roots.length; at += 50) await until('all is pinned', () => isPinned(at), PATIENCE_MS, 500)
    return { addSeconds, readableSeconds, pinnedSeconds: secondsSince(startMs) }
  })
  return { blocks: files * FILE_BLOCKS, readySeconds, ...figures, peakMib }
}
