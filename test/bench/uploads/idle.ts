/**
 * The processor time of idle private peers. Four peers of Quorate and four of IPFS Cluster with Kubo run side by side,
 * so that the speed of the machine is the same for both. Called by `../run.ts`.
 *
 * The goal is no more processor time than IPFS Cluster with Kubo.
 */

import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { startIpfsCluster } from '../cluster/ipfs-cluster.ts'
import { startQuorate } from '../cluster/quorate.ts'
import { printRow } from '../cluster/rows.ts'
import { printMachine } from '../support/machine.ts'
import { cpuMsOf } from '../support/process.ts'
import { PEER_COUNT, type UploadsInit } from './copies.ts'

/** The work after a start is over by then. */
const REST_MS = 20_000
const RUN_MS = 30_000

export async function runIdleBench({ short, runs = short ? 1 : 3, profileFolder }: UploadsInit): Promise<void> {
  console.log(`idle: ${PEER_COUNT} private peers without pins`)
  await printMachine(tmpdir())
  await using cleanUp = new AsyncDisposableStack()
  const clusters = []
  for (const start of [startQuorate, startIpfsCluster]) {
    const peers = await start({ count: PEER_COUNT, profileFolder })
    if (peers !== undefined) clusters.push(cleanUp.adopt(peers, (started) => started.stop()))
  }
  const [restMs, runMs] = short ? [0, 1000] : [REST_MS, RUN_MS]
  await delay(restMs)
  const columns = clusters.map((peers) => ({ name: peers.name, pids: peers.pids(), values: [] as number[] }))
  for (let run = 0; run < runs; run++) {
    const before = await Promise.all(columns.map(({ pids }) => cpuMsOf(pids)))
    await delay(runMs)
    for (const [at, { pids, values }] of columns.entries())
      values.push((1000 * ((await cpuMsOf(pids)) - before[at]!)) / runMs / PEER_COUNT)
  }
  printRow(
    'processor time of a peer in each second (10 ms are 1 % of a core)',
    'ms',
    columns,
    short ? undefined : { ratio: 1 }
  )
}
