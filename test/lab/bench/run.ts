/** The benchmark of a public peer in a DHT of thousands of servers. `test/bench/run.ts` calls it, and `docs/benchmarks.md` explains it. */

import { mkdtemp } from 'node:fs/promises'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { printMachine } from '../../bench/support/machine.ts'
import { Lab, skipWithoutLab } from '../lab.ts'
import { afterReturn, duringSweep, fromNewPeer } from './found.ts'
import { idlePeer } from './idle.ts'
import type { Part, PartInit } from './part.ts'
import { pinsFromKubo } from './pins.ts'
import { afterAnHour } from './reach.ts'

/** The parts of one step run at the same time. Those of the last one mostly wait. */
const STEPS: readonly Readonly<Record<string, Part>>[] = [
  { 'lab-found': fromNewPeer },
  { 'lab-sweep': duringSweep },
  { 'lab-pins': pinsFromKubo },
  { 'lab-return': afterReturn, 'lab-idle': idlePeer }
]

export const labNames: readonly string[] = STEPS.flatMap(Object.keys)
/** It takes over an hour, so it runs only if it is named. */
export const HOUR_NAME = 'lab-hour'

export async function runLabBench(names: readonly string[], init: PartInit): Promise<void> {
  if (![...labNames, HOUR_NAME].some((name) => names.includes(name))) return
  const skip = await skipWithoutLab()
  if (skip) return console.log(`The lab is not measured: ${skip}`)
  await printMachine(tmpdir())
  for (const step of STEPS) {
    const chosen = Object.entries(step).filter(([name]) => names.includes(name))
    await Promise.all(chosen.map(([name, part]) => runPart(name, part, init, 1_000)))
  }
  // A fifth of the servers are dead.
  if (names.includes(HOUR_NAME)) await runPart(HOUR_NAME, afterAnHour, init, 5_000)
}

/** Prints the rows as they come. Keeps the logs if a goal is missed. */
async function runPart(name: string, part: Part, init: PartInit, servers: number): Promise<void> {
  const print = (text: string): void => console.log(`${name.padEnd(10)} ${text}`)
  await using lab = await Lab.create({ servers: init.short ? 100 : servers })
  let isMissed = false
  try {
    for await (const { text, isMet } of part(lab, init)) {
      isMissed ||= isMet === false
      print(`${(isMet === undefined ? '' : isMet ? 'met' : 'MISSED').padEnd(6)} ${text}`)
    }
  } catch (error) {
    isMissed = true
    process.exitCode = 1
    print(`FAILED ${(error as Error).message}`)
  }
  print(`       the load average is ${loadavg()[0]!.toFixed(1)}`)
  if (!isMissed) return
  const folder = await mkdtemp(join(tmpdir(), `quorate-${name}-`))
  await lab.saveLogs(folder)
  print(`       the logs are in ${folder}`)
}
