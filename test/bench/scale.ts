/** Runs end-to-end tests with sizes that need the whole machine, and prints how long each step takes. */

import { fileURLToPath } from 'node:url'
import { runFile } from '../tools/runner/run-file.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const FULL = { QUORATE_FULL_SIZE: '1' }
const RUNS = {
  'fifty-nodes': ['test/e2e/many-nodes.e2e.ts', { QUORATE_NODES: '50' }],
  'ten-million-pins': ['test/e2e/many-pins.e2e.ts', { QUORATE_PINS: '10000000' }],
  'killed-uploads': ['test/e2e/uploads.e2e.ts', { QUORATE_UPLOAD_MB: '5000' }],
  'hostile-readers': ['test/attacks/readers.e2e.ts', FULL],
  'event-readers': ['test/attacks/events.e2e.ts', FULL],
  'owner-load': ['test/e2e/owners/load.e2e.ts', FULL],
  'tree-garbage': ['test/e2e/owners/trees.e2e.ts', FULL],
  'long-history': ['test/e2e/sync-history.e2e.ts', FULL]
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
