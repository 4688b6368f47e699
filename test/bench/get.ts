/**
 * Downloads a source tree and a large file with `quorate-ctl get` from one peer, and with `ipfs get` from one Kubo,
 * which is in `PEERS_BIN`. `test/bench/run.ts` calls `runGetBench`.
 *
 * The tree has 4,355 files, and the file 1 GB. `--tree` and `--file` name other inputs, and `--cid-version=1` stores
 * them with raw leaves. After one pair of runs that only fills the caches, five pairs are measured in alternating
 * order, and each ratio compares the two runs of a pair. A time lasts from the start of the packed program to its end,
 * and neither program waits for the disk. Every output is compared with the input. The memory is the peak of the
 * command, without the daemon. The goals are the speed of `ipfs get`, and less than 256 MB.
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Daemon, run } from '../e2e/support/daemon.ts'
import { type Cost, costOf } from './backup.ts'
import { initKubo } from './cluster/kubo.ts'
import { Programs } from './cluster/programs.ts'
import { printCell, printRow, verdict } from './cluster/rows.ts'
import { untilQuiet } from './cluster/turns.ts'
import { makeFile, makeTree } from './cold/inputs.ts'
import { PATIENCE_MS } from './cold/scenario.ts'
import { printMachine } from './support/machine.ts'

const MEMORY_GOAL_MB = 256

interface GetBenchInit {
  readonly short: boolean
  readonly runs: number | undefined
  readonly tree: string | undefined
  readonly file: string | undefined
  readonly cidVersion: number | undefined
}

interface System {
  readonly name: string
  /** The command line without the name of the command. Both programs have the same `add` and `get`. */
  readonly words: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

export async function runGetBench(init: GetBenchInit): Promise<void> {
  const { short } = init
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-bench-'))
  const programs = await Programs.find(['ipfs'], 'Kubo')
  const peer = await Daemon.init({ name: 'peer1' })
  try {
    await printMachine(scratch)
    await peer.start().ready()
    const systems: System[] = [{ name: 'quorate-ctl get', words: [...peer.programs.ctl, '--host', peer.api], env: {} }]
    if (programs !== undefined) {
      const kubo = await initKubo(programs, join(programs.folder, 'kubo'))
      await kubo.start([])
      systems.push({ name: 'ipfs get', words: [programs.pathOf('ipfs')], env: kubo.env })
    }
    const pids = [peer.pid!, ...(programs?.pids ?? [])]
    const tree = init.tree ?? makeTree(join(scratch, 'tree'), short ? 40 : 4_355, short ? 500e3 : 52e6)
    await measure('get of a source tree', tree, systems, pids, scratch, init)
    const file = init.file ?? makeFile(join(scratch, 'file.bin'), short ? 5e6 : 1e9)
    await measure('get of a large file', file, systems, pids, scratch, init)
  } finally {
    await peer.remove()
    await programs?.stop()
    await rm(scratch, { recursive: true, force: true })
  }
}

async function must(command: readonly string[], words: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
  const { code, stdout, stderr } = await run(command, words, { env, timeoutMs: PATIENCE_MS })
  if (code !== 0) throw new Error(`${[...command, ...words].join(' ')} ended with ${code}: ${stdout}${stderr}`)
  return stdout.trim()
}

async function measure(
  what: string,
  input: string,
  systems: readonly System[],
  pids: readonly number[],
  scratch: string,
  { short, runs = short ? 1 : 5, cidVersion = 0 }: GetBenchInit
): Promise<void> {
  const entrants: (System & { readonly cid: string; readonly costs: Cost[] })[] = []
  for (const system of systems) {
    const add = ['add', '-r', '-Q', '--hidden', `--cid-version=${cidVersion}`, input]
    entrants.push({ ...system, cid: await must(system.words, add, system.env), costs: [] })
  }
  const output = join(scratch, 'output')
  // Run 0 is not counted. It fills the caches of both systems, and Node's cache of compiled code.
  for (let count = 0; count <= runs; count++) {
    for (const { words, env, cid, costs } of count % 2 === 0 ? entrants : entrants.toReversed()) {
      await untilQuiet(pids)
      const cost = await costOf([...words, 'get', cid, '-o', output], env, scratch, { countsSync: false })
      if (count > 0) costs.push(cost)
      await must(['diff'], ['--recursive', '--brief', '--no-dereference', input, output], {})
      await rm(output, { recursive: true })
    }
  }
  const columns = entrants.map(({ name, costs }) => ({ name, values: costs.map(({ seconds }) => seconds) }))
  printRow(what, 's', columns, short ? undefined : { ratio: 1 })
  for (const [at, { name, costs }] of entrants.entries()) {
    const peakMb = Math.max(...costs.map((cost) => cost.peakMb))
    const judged = at === 0 && !short ? `, goal ${MEMORY_GOAL_MB} MB: ${verdict(peakMb < MEMORY_GOAL_MB)}` : ''
    printCell(`memory of ${name}`, `${peakMb} MB${judged}`)
  }
}
