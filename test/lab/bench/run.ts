/**
 * The benchmark of a public peer in a DHT of thousands of servers. `test/bench/run.ts` calls it.
 *
 * The peer has default settings and is behind 1:1 NAT. The lab has 1,000 servers, of which a third are dead or slow. It
 * needs Go and Kubo. `docs/benchmarks.md` explains `lab-hour`.
 *
 * - `lab-found`: a peer starts, and at once gets a pin, a folder and a name. Three new Kubo daemons fetch the pin, a
 *   file of the folder by its own CID, and the name. The goal is 60 s each.
 * - `lab-sweep`: the same while the peer announces 10,000 other pins.
 * - `lab-return`: the same for a peer that starts without a network, and gets it after 90 s. The clock starts when the
 *   content is announced, or five minutes after the return.
 * - `lab-pins`: a new peer and a new Kubo pin the same content from a Kubo that they find through the DHT: 100 MB, and
 *   1,500 files of 10 KB. The goal is 1.5 times Kubo's time.
 * - `lab-idle`: the processor time of a peer in five minutes, from 15 s after its content is announced. The goal is 5 %
 *   of a core.
 *
 * A fetch is one `ipfs cat`. It starts when five servers have the record, because Kubo repeats a lookup that finds
 * nothing only after a minute. The clock starts before that, when the peer has acknowledged the content.
 *
 * A pin is `quorate-ctl pin add --wait` or `ipfs pin add`, 10 s after the start of the node. The two take turns to be
 * first. A figure is the median of three runs (`--runs=N`) with different content.
 *
 * One run cannot compare two builds, because the fetches of one build differ several times over. Most of that time
 * passes after the record is announced. To compare builds, give both the same seeds, contents and keys, and let several
 * Kubo daemons fetch each sample.
 */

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
