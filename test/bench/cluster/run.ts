/**
 * What users of a cluster wait for, measured in turns for three peers of Quorate and three peers of IPFS Cluster with Kubo. A second table does the
 * same for Quorate with Kubo. All speak the same HTTP API, so the same code measures them. They run on this machine, with everything on disk.
 *
 *   npm run bench -- --only=content,pins,lists
 *   node --conditions=quorate-source test/bench/cluster/run.ts [--only=…] [--short] [--profile=FOLDER]
 *
 * `PEERS_BIN` names a folder with the programs `ipfs`, `ipfs-cluster-service` and `ipfs-cluster-ctl`. `--profile` has the peers of Quorate write CPU
 * profiles.
 */

import { parseArgs } from 'node:util'
import { printMachine } from '../support/machine.ts'
import { median, withSpread } from '../support/statistics.ts'
import { startIpfsCluster } from './ipfs-cluster.ts'
import { BEHIND_LIMIT_MS, type Figure, fullSize, type MeasureName, measures, shortSize } from './measures.ts'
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
  const size = short ? shortSize : fullSize
  for (const start of [startQuorate, startQuorateWithKubo]) {
    const ours = await start(profileFolder)
    if (ours === undefined) continue
    const clusters = [ours]
    const table: Record<string, object> = {}
    try {
      await printMachine(ours.folder)
      const theirs = await startIpfsCluster()
      if (theirs !== undefined) clusters.push(theirs)
      for (const name of names) {
        for await (const figure of measures[name](clusters, size))
          table[figure.what] = rowOf(figure, clusters, start === startQuorate && !short)
      }
    } finally {
      console.table(table)
      await Promise.all(clusters.map((peers) => peers.stop()))
    }
  }
}

/** Each ratio compares a run of Quorate with the run of IPFS Cluster that followed it. */
function rowOf({ unit, goal, values }: Figure, clusters: readonly Peers[], hasGoals: boolean): Record<string, string> {
  const row = Object.fromEntries(clusters.map(({ name }, at) => [name, textOf(values[at]!, unit)]))
  const [ours = [], theirs = []] = values
  const ratioOf = (our: number, their: number): number => (unit === '/s' ? our / their : their / our)
  const ratios = values.flat().every(Number.isFinite) ? theirs.map((their, run) => ratioOf(ours[run]!, their)) : []
  if (ratios.length > 0) row['times as fast'] = withSpread(ratios, 2)
  if (goal === undefined || !hasGoals) return row
  const verdict = (isMet: boolean): string => (isMet ? 'met' : 'MISSED')
  if ('value' in goal) row.goal = `${textOf([goal.value], unit)}: ${verdict(ratioOf(median(ours), goal.value) >= 1)}`
  else if (ratios.length > 0) row.goal = `${goal.ratio}: ${verdict(median(ratios) >= goal.ratio)}`
  return row
}

function textOf(values: readonly number[], unit: Figure['unit']): string {
  if (values.length === 0) return 'not possible'
  if (!values.every(Number.isFinite)) return `more than ${BEHIND_LIMIT_MS / 1000} s`
  return `${withSpread(values, unit === 's' ? 2 : 0)} ${unit}`
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: { only: { type: 'string' }, short: { type: 'boolean' }, profile: { type: 'string' } }
  })
  const wanted = values.only?.split(',')
  const names = measureNames.filter((name) => wanted === undefined || wanted.includes(name))
  await runClusterBench(names, values.short, values.profile)
}
