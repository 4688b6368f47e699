/** The times of uploads and reads during a scrub, a collection and a compaction, against the same load without them. */

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isGarbage } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { until } from '../../e2e/support/daemon.ts'
import { addFile, inParallel, randomUpload } from '../cluster/requests.ts'
import { median, quantile } from '../support/statistics.ts'
import { type FilledPeer, PATIENCE_MS } from './nodes.ts'
import { randomLeaf, readBlock, rounded, untilAtRest } from './probes.ts'

/** Each tick begins a read, and every third an upload. */
const TICK_MS = 10
const UPLOAD_BYTES = 10_000
const LOOK_MS = 100

interface Sample {
  readonly kind: 'upload' | 'read'
  readonly atMs: number
  readonly ms: number
}

/** The files whose pins stay for the whole run. */
const isKept = (file: number): boolean => file % 2 === 1

/** Sends requests at a fixed rate, also while earlier ones wait, so that a stall counts for each request that meets it. */
async function underLoad(peer: FilledPeer, work: () => Promise<unknown>): Promise<readonly Sample[]> {
  const samples: Promise<Sample>[] = []
  const send = (kind: Sample['kind'], request: () => Promise<unknown>): void => {
    const atMs = performance.now()
    const sample = request().then(() => ({ kind, atMs, ms: performance.now() - atMs }))
    // The error is thrown below.
    sample.catch(() => undefined)
    samples.push(sample)
  }
  let ticks = 0
  const timer = setInterval(() => {
    const leaf = randomLeaf(peer.files, isKept)
    send('read', () => readBlock(peer, leaf))
    if (ticks++ % 3 === 0) send('upload', () => addFile(peer.daemon.api, randomUpload(UPLOAD_BYTES), '', 0))
  }, TICK_MS)
  await work().finally(() => clearInterval(timer))
  return await Promise.all(samples)
}

async function isWorking({ daemon }: FilledPeer, worker: string | undefined): Promise<boolean> {
  const workers = await Array.fromAsync(daemon.client.workers())
  return worker === undefined || workers.some(({ name, state }) => name === worker && state === 'working')
}

/** The requests that began while the worker was at work. It is asked in each phase, so that the load is the same. */
async function whileWorking(peer: FilledPeer, worker: string | undefined, isOver: () => boolean): Promise<Sample[]> {
  const looks: { readonly atMs: number; readonly isWorking: boolean }[] = []
  const samples = await underLoad(peer, async () => {
    while (!isOver()) {
      looks.push({ isWorking: await isWorking(peer, worker), atMs: performance.now() })
      await delay(LOOK_MS)
    }
  })
  return samples.filter((sample) => looks.findLast(({ atMs }) => atMs <= sample.atMs)?.isWorking)
}

function after(ms: number): () => boolean {
  const endMs = performance.now() + ms
  return () => performance.now() >= endMs
}

async function startWarm(peer: FilledPeer, scrubInterval: string, phaseMs: number): Promise<void> {
  const pid = await peer.start({ CLUSTER_EMBEDDED_SCRUBINTERVAL: scrubInterval })
  if (scrubInterval === '0s') await untilAtRest(pid, performance.now())
  else await until('the scrub has begun', () => isWorking(peer, 'scrub'), PATIENCE_MS)
  await underLoad(peer, () => delay(phaseMs / 2))
}

/** Collects again and again. The load lasts until the last collection has ended. */
async function duringCollection(peer: FilledPeer, phaseMs: number): Promise<readonly Sample[]> {
  const isOver = after(phaseMs)
  let hasEnded = false
  const collectAll = async (): Promise<void> => {
    try {
      while (!isOver()) await peer.collect()
    } finally {
      hasEnded = true
    }
  }
  return (await Promise.all([whileWorking(peer, 'collection', () => hasEnded), collectAll()]))[0]
}

/** Unpins every second file, and collects. Counts the requests after the first old pack has gone, which shows that the marking is over. */
async function duringCompaction(peer: FilledPeer, phaseMs: number): Promise<readonly Sample[]> {
  const { daemon, roots } = peer
  const smallFiles = Array.from({ length: peer.files }, (_, file) => file).filter((file) => !isGarbage(file))
  const unwanted = roots.filter((_root, at) => !isKept(smallFiles[at] ?? at))
  await inParallel(unwanted.length, 16, (at) => daemon.client.unpin(unwanted[at]!))
  await untilAtRest(daemon.pid!, performance.now())
  const folder = join(daemon.folder, 'ipfs', 'packs')
  const packs = readdirSync(folder).map((name) => join(folder, name))
  let hasEnded = false
  const collected = peer.collect().finally(() => {
    hasEnded = true
  })
  // The peer may be stopped before the collection ends.
  collected.catch(() => undefined)
  await until('a pack is deleted', () => hasEnded || !packs.every((pack) => existsSync(pack)), PATIENCE_MS, 10)
  const isOver = after(phaseMs)
  const samples = await whileWorking(peer, undefined, () => hasEnded || isOver())
  if (hasEnded) await collected
  return samples
}

function rowOf(during: string, samples: readonly Sample[], without: readonly Sample[]): object {
  const columns = (['upload', 'read'] as const).flatMap((kind) => {
    const msOf = (all: readonly Sample[]): number[] => all.flatMap((sample) => (sample.kind === kind ? sample.ms : []))
    const ms = msOf(samples)
    if (ms.length === 0) return [[`${kind}s`, 0]]
    return [
      [`${kind}s`, ms.length],
      [`${kind}P50Ms`, rounded(median(ms))],
      [`${kind}P99Ms`, rounded(quantile(ms, 0.99))],
      [`${kind}Ratio`, rounded(quantile(ms, 0.99) / quantile(msOf(without), 0.99))]
    ]
  })
  return { during, ...Object.fromEntries(columns) }
}

/** The ratios compare each p99 with that of both phases without background work together. */
export async function measureBackground(peer: FilledPeer, phaseMs: number): Promise<readonly object[]> {
  await startWarm(peer, '1s', phaseMs)
  const scrub = await whileWorking(peer, 'scrub', after(phaseMs))
  await peer.daemon.stop()
  await startWarm(peer, '0s', phaseMs)
  const before = await whileWorking(peer, undefined, after(phaseMs))
  const collection = await duringCollection(peer, phaseMs)
  const between = await whileWorking(peer, undefined, after(phaseMs))
  const compaction = await duringCompaction(peer, phaseMs)
  const phases = { scrub, nothing: before, collection, 'nothing again': between, compaction }
  return Object.entries(phases).map(([during, samples]) => rowOf(during, samples, [...before, ...between]))
}
