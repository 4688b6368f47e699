/** Measures clusters in turns, because the speed of a shared machine changes within minutes. Used by `measures.ts`. */

import { setTimeout as delay } from 'node:timers/promises'
import { cpuMsOf } from '../support/process.ts'
import type { Peers } from './peers.ts'

export interface Repetitions {
  /** These do not count. Node compiles JavaScript as it runs, and a peer runs for weeks. */
  readonly warmUps: number
  readonly runs: number
}

/** The clusters are quiet if they use less than this part of a processor for `QUIET_MS`. */
const QUIET_SHARE = 0.3
const QUIET_MS = 200
const LONGEST_WAIT_MS = 10_000

export interface Runs<Result> {
  /** The result of the very first run, whether it counts or not. */
  readonly cold: Result
  readonly counted: readonly Result[]
}

/** @returns the runs of each cluster */
export async function inTurns<Result>(
  clusters: readonly Peers[],
  { warmUps, runs }: Repetitions,
  measure: (peers: Peers) => Promise<Result>
): Promise<Runs<Result>[]> {
  const results = clusters.map((): Result[] => [])
  for (let run = -warmUps; run < runs; run++) {
    for (const [at, peers] of clusters.entries()) {
      await untilQuiet(clusters.flatMap((each) => each.pids()))
      results[at]!.push(await measure(peers))
    }
  }
  return results.map((all) => ({ cold: all[0]!, counted: all.slice(warmUps) }))
}

/** Peers continue to work after their last answer, which must not slow down the next cluster. */
export async function untilQuiet(pids: readonly number[]): Promise<void> {
  for (let waitedMs = 0; waitedMs < LONGEST_WAIT_MS; waitedMs += QUIET_MS) {
    const beforeMs = await cpuMsOf(pids)
    await delay(QUIET_MS)
    const usedMs = (await cpuMsOf(pids)) - beforeMs
    if (Number.isNaN(usedMs) || usedMs < QUIET_SHARE * QUIET_MS) return
  }
  console.log('  the peers are still busy, which slows down the next run')
}
