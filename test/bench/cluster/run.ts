/**
 * What users of a cluster wait for, measured for three peers of Quorate and, if the programs are there, for three with Kubo instead of the embedded IPFS
 * nodes, and for three peers of IPFS Cluster with Kubo. All speak the same HTTP API, so the same code measures them. They run on this machine, with
 * everything on disk.
 *
 *   npm run bench -- --only=content,pins,lists
 *   node --conditions=quorate-source test/bench/cluster/run.ts [--only=…] [--short] [--profile=FOLDER]
 *
 * `PEERS_BIN` names a folder with the programs `ipfs`, `ipfs-cluster-service` and `ipfs-cluster-ctl`. `--profile` has the peers of Quorate write CPU
 * profiles.
 */

import { readFile } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { printMachine } from '../support/machine.ts'
import { startIpfsCluster } from './ipfs-cluster.ts'
import { type Figure, fullSize, type MeasureName, measures, shortSize } from './measures.ts'
import { startQuorate, startQuorateWithKubo } from './quorate.ts'

/** Three running peers. The first one leads. */
export interface Peers {
  readonly name: string
  readonly apis: readonly string[]
  readonly folder: string
  /** Of all their processes. */
  readonly pids: readonly number[]
  stop(): Promise<void>
}

export const measureNames = Object.keys(measures) as MeasureName[]

export async function runClusterBench(
  names: readonly MeasureName[],
  short = false,
  profileFolder?: string
): Promise<void> {
  console.log(`${names.join(', ')}: three peers on this machine, through their HTTP APIs`)
  const table = new Map<string, Record<string, string>>()
  for (const start of [startQuorate, startIpfsCluster, startQuorateWithKubo]) {
    const peers = await start(profileFolder)
    if (peers === undefined) continue
    try {
      if (table.size === 0) await printMachine(peers.folder)
      for (const name of names) {
        const cpuStartMs = await cpuMsOf(peers.pids)
        for await (const figure of measures[name](peers, short ? shortSize : fullSize)) add(table, peers.name, figure)
        const cpuSeconds = ((await cpuMsOf(peers.pids)) - cpuStartMs) / 1000
        console.log(`  ${peers.name}: ${name} took ${cpuSeconds.toFixed(1)} s of processor time`)
      }
    } finally {
      await peers.stop()
    }
  }
  console.table(Object.fromEntries(table))
}

function add(table: Map<string, Record<string, string>>, peers: string, { what, text }: Figure): void {
  const row = table.get(what) ?? {}
  row[peers] = text
  table.set(what, row)
}

/** Says more than elapsed time on a machine that others use as well. Linux counts in hundredths of a second. */
async function cpuMsOf(pids: readonly number[]): Promise<number> {
  const texts = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '')))
  return texts.reduce((sum, text) => {
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
    return sum + 10 * (Number(fields[11] ?? 0) + Number(fields[12] ?? 0))
  }, 0)
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: { only: { type: 'string' }, short: { type: 'boolean' }, profile: { type: 'string' } }
  })
  const wanted = values.only?.split(',')
  const names = measureNames.filter((name) => wanted === undefined || wanted.includes(name))
  await runClusterBench(names, values.short, values.profile)
}
