/** What the benchmarks of this folder observe of a node from outside. */

import { randomInt } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { cidOf, type FileBlock, isGarbage, leafOf, SHAPES } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { read } from '../cluster/requests.ts'
import { anonymousMib, cpuSeconds } from '../support/process.ts'
import type { FilledNode } from './nodes.ts'

const REST_MS = 1500
/** A process is at rest if it uses less than this share of a processor. */
const REST_SHARE = 0.04

export const rounded = (value: number): number => Number(value.toPrecision(3))

export const secondsSince = (startMs: number): number => rounded((performance.now() - startMs) / 1000)

/** A random leaf of a pinned small file. */
export function randomLeaf(files: number, isWanted = (_file: number) => true): FileBlock {
  const { small } = SHAPES
  for (;;) {
    const file = randomInt(files)
    if (!isGarbage(file) && isWanted(file)) return leafOf(small, file, randomInt(small.branches * small.leaves))
  }
}

/** Reads a block through the gateway. @throws if the answer is not that block */
export async function readBlock({ gateway }: Pick<FilledNode, 'gateway'>, block: FileBlock): Promise<void> {
  const [cid, { bytes }] = [cidOf(block), block]
  const response = await read(`${gateway}/ipfs/${cid}?format=raw`)
  const body = await buffer(response)
  if (!body.equals(bytes)) throw new Error(`Cannot read ${cid}: ${response.statusCode} ${body.subarray(0, 300)}`)
}

/** Resolves to the seconds from `startMs` until the process came to rest. */
export async function untilAtRest(pid: number, startMs: number): Promise<number> {
  for (;;) {
    const [seconds, cpuBefore] = [secondsSince(startMs), await cpuSeconds(pid)]
    await delay(REST_MS)
    const used = (await cpuSeconds(pid)) - cpuBefore
    if (Number.isNaN(used)) throw new Error(`Cannot read the processor time of process ${pid}`)
    if (used < (REST_SHARE * REST_MS) / 1000) return seconds
  }
}

/** Runs `work`, and looks at the anonymous memory of the process ten times a second. */
export async function withPeakMib<T>(pid: number, work: () => Promise<T>): Promise<[result: T, peakMib: number]> {
  const samples = [anonymousMib(pid)]
  const timer = setInterval(() => samples.push(anonymousMib(pid)), 100)
  const result = await work().finally(() => clearInterval(timer))
  return [result, (await Promise.all(samples)).reduce((most, mib) => Math.max(most, mib), await anonymousMib(pid))]
}
