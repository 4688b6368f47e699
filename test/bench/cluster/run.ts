/**
 * What users of a cluster wait for, measured in turns for three peers of Quorate and three peers of IPFS Cluster with
 * Kubo. A second table does the same for Quorate with Kubo. All speak the same HTTP API, so the same code measures
 * them. They run on this machine, with everything on disk. Both clusters are warm, and IPFS Cluster is in raft mode.
 *
 *   npm run bench -- --only=content,pins,lists
 *
 * `--only=leader-pins` measures only the first row of `pins`. Its cold figure then comes from a cluster that has just
 * started.
 *
 * `PEERS_BIN` names a folder with the programs `ipfs`, `ipfs-cluster-service` and `ipfs-cluster-ctl`.
 *
 * `leader-pins` pins content that does not exist at the leader, 64 pins at a time. Its goals are 1.5 times the rate of
 * IPFS Cluster in the first run, and 2.4 times after a warm-up. The other goals are content on all peers 3 times as
 * fast, 15,000 pins a second in one request, and `GET /pins` 5 times as fast with its first row within 50 ms.
 */

import { printMachine } from '../support/machine.ts'
import { startIpfsCluster } from './ipfs-cluster.ts'
import { type Figure, fullSize, type MeasureName, measures, shortSize } from './measures.ts'
import type { Peers } from './peers.ts'
import { startQuorate, startQuorateWithKubo } from './quorate.ts'
import { printRow } from './rows.ts'

export const measureNames = Object.keys(measures) as MeasureName[]

interface ClusterInit {
  readonly short: boolean
  readonly runs: number | undefined
  readonly profileFolder: string | undefined
}

export async function runClusterBench(
  names: readonly MeasureName[],
  { short, runs, profileFolder }: ClusterInit
): Promise<void> {
  console.log(`${names.join(', ')}: three peers on this machine, through their HTTP APIs`)
  const size = { ...(short ? shortSize : fullSize), ...(runs === undefined ? {} : { runs }) }
  for (const start of [startQuorate, startQuorateWithKubo]) {
    const ours = await start({ profileFolder })
    if (ours === undefined) continue
    const clusters = [ours]
    try {
      await printMachine(ours.folder)
      const theirs = await startIpfsCluster({})
      if (theirs !== undefined) clusters.push(theirs)
      for (const name of names) {
        if (name === 'leader-pins' && names.includes('pins')) continue
        for await (const figure of measures[name](clusters, size))
          print(figure, clusters, start === startQuorate && !short)
      }
    } finally {
      await Promise.all(clusters.map((peers) => peers.stop()))
    }
  }
}

function print({ what, unit, goal, coldGoal, values }: Figure, clusters: readonly Peers[], hasGoals: boolean): void {
  const columnsOf = (runs: readonly (readonly (number | undefined)[])[]) =>
    clusters.map(({ name }, at) => ({ name, values: runs[at]!.filter((value) => value !== undefined) }))
  printRow(`${what}, cold`, unit, columnsOf(values.map(({ cold }) => [cold])), hasGoals ? coldGoal : undefined)
  printRow(what, unit, columnsOf(values.map(({ counted }) => counted)), hasGoals ? goal : undefined)
}
