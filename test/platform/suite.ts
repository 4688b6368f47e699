/**
 * A test file imports this in place of `node:test` to run on the simulated platform. All its tests and hooks run in one
 * simulation, so they can share a cluster. With `QUORATE_REAL=1`, the same file starts real processes. A test
 * that the file declares through `node:test` always does, while the simulation stands still.
 */

import * as test from 'node:test'
import { real } from './disk.ts'
import type { Loose } from './patch.ts'
import { beginSimulation } from './simulate.ts'

export { describe } from 'node:test'

const simulation = process.env.QUORATE_REAL ? undefined : await beginSimulation(Number(process.env.QUORATE_SEED ?? 1))
// Delete the files when the process exits. An `after` hook here would run before the hooks of the test file.
if (simulation) process.once('exit', () => real.rmSync(simulation.kernel.folder, { recursive: true, force: true }))

let previous: Promise<unknown> = Promise.resolve()

/** Wraps a function that declares a test or a hook. Concurrent tests take turns. */
function simulated<Declare extends (...args: Loose[]) => unknown>(declare: Declare): Declare {
  if (simulation === undefined) return declare
  const wrap = (body: Loose) => (t: Loose) => {
    if (t.after !== undefined && !Object.hasOwn(t, 'after')) t.after = simulated(t.after.bind(t))
    const result = previous.then(() => simulation.run(() => body(t)))
    previous = result.catch(() => undefined)
    return result
  }
  return ((...args) => declare(...args.map((arg) => (typeof arg === 'function' ? wrap(arg) : arg)))) as Declare
}

export const it = simulated(test.it)
export const before = simulated(test.before)
export const after = simulated(test.after)
