/**
 * Runs end-to-end tests with sizes that need the whole machine, and prints how long each step takes.
 *
 * They run only if `--only` names them, and fail if the test does.
 *
 * - `fifty-nodes`: three servers and 47 clients join, store a file, and notice five kills. Forty daemons overload two
 *   slow cores.
 * - `ten-million-pins`: a peer joins while clients write, and restarts after `kill -9`. Each peer must need less than 1
 *   GiB.
 * - `killed-uploads`: three peers each store 5 GB of uploads while they are killed in turn.
 * - `hostile-readers`: the leader of three peers gets 1,000 slow or hostile connections, in 14 ways one after another.
 *   Each connection that ends is replaced. The leader must keep its role, and stay below 768 MiB.
 * - `event-readers`: a peer sends 390 MB of events, while many of their readers do not read.
 * - `owner-load`: an owner sends thousands of heavy requests at once.
 * - `tree-garbage`: an owner repeats each kind of change to a tree 100 times, and the disks stay within their limit.
 * - `long-history`: a folder is synced 300 times in 40 simulated days, and the versions of the last 30 days stay
 *   readable.
 */

import { fileURLToPath } from 'node:url'
import { runFile } from '../tools/runner/run-file.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const FULL = { QUORATE_FULL_SIZE: '1' }
const RUNS = {
  'fifty-nodes': ['test/e2e/cluster/many-nodes.e2e.ts', { QUORATE_NODES: '50' }],
  'ten-million-pins': ['test/e2e/cluster/many-pins.e2e.ts', { QUORATE_PINS: '10000000' }],
  'killed-uploads': ['test/e2e/content/uploads.e2e.ts', { QUORATE_UPLOAD_MB: '5000' }],
  'hostile-readers': ['test/attacks/readers.e2e.ts', FULL],
  'event-readers': ['test/attacks/events.e2e.ts', FULL],
  'owner-load': ['test/e2e/owners/load.e2e.ts', FULL],
  'tree-garbage': ['test/e2e/owners/trees.e2e.ts', FULL],
  'long-history': ['test/e2e/trees/sync-history.e2e.ts', FULL]
} as const

export const scaleNames = Object.keys(RUNS)

export async function runScaleBench(names: readonly string[], short: boolean): Promise<void> {
  process.env.QUORATE_REAL = '1'
  for (const [name, [file, size]] of Object.entries(RUNS)) {
    if (!names.includes(name)) continue
    if (!short) Object.assign(process.env, size)
    const { output, failures } = await runFile(root, { file, tier: 'release', timeoutMs: 2 * 3_600_000 })
    console.log(`${name}:\n${output}`)
    if (failures.length > 0) process.exitCode = 1
  }
}
