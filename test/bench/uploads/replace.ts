/**
 * How fast lost copies are replaced. Four fresh peers keep two copies of many small files. One peer is killed and
 * removed, and the clock runs from the removal until the others report every copy as pinned. Called by `../run.ts`.
 *
 * The peers store 20,000 files of 10 KB, so 10,000 copies are replaced.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { createClient } from '@quorate/client'
import { until } from '../../e2e/support/daemon.ts'
import type { Peers } from '../cluster/peers.ts'
import { startQuorate } from '../cluster/quorate.ts'
import { addFile, inParallel, uploadOf } from '../cluster/requests.ts'
import { printRow } from '../cluster/rows.ts'
import { settle } from '../cold/scenario.ts'
import { printMachine } from '../support/machine.ts'
import { cpuMsOf } from '../support/process.ts'
import {
  allocatedTo,
  FILE_BYTES,
  idsOf,
  PATIENCE_MS,
  PEER_COUNT,
  queryOf,
  type UploadsInit,
  untilHeld
} from './copies.ts'

const FILES_IN_UPLOAD = 100
const POLL_MS = 50

/** Adds the files in groups. The groups take turns through all combinations of holders, so that the peers are equal. */
async function fill(peers: Peers, ids: readonly string[], files: number, bytes: number, copies: number): Promise<void> {
  await inParallel(Math.ceil(files / FILES_IN_UPLOAD), PEER_COUNT, (group) => {
    const first = group % PEER_COUNT
    const others = ids.toSpliced(first, 1)
    const holders = [ids[first], ...[...others, ...others].slice(group % others.length)].slice(0, copies)
    const length = Math.min(FILES_IN_UPLOAD, files - group * FILES_IN_UPLOAD)
    const upload = uploadOf(...Array.from({ length }, () => randomBytes(bytes)))
    return addFile(peers.apis[first]!, upload, `${queryOf(copies)}&user-allocations=${holders.join()}`)
  })
}

async function measure(peers: Peers, files: number, bytes: number, copies: number): Promise<number> {
  const ids = await idsOf(peers)
  const clients = peers.apis.slice(0, -1).map((baseUrl) => createClient({ baseUrl, timeoutMs: PATIENCE_MS }))
  await fill(peers, ids, files, bytes, copies)
  const lost = (await allocatedTo(peers, ids)).at(-1)!.length
  await settle(peers)
  await peers.killLast!()
  const [startCpuMs, startMs] = [await cpuMsOf(peers.pids()), performance.now()]
  await clients[0]!.peerRemove(ids.at(-1)!)
  const removedMs = performance.now() - startMs
  const isWhole = async (): Promise<boolean> => {
    const counts = await Promise.all(clients.map((client) => client.statusCount({ local: true })))
    return counts.reduce((sum, { copies: states }) => sum + (states.pinned ?? 0), 0) >= copies * files
  }
  await until('the lost copies are replaced', isWhole, PATIENCE_MS, POLL_MS)
  const ms = performance.now() - startMs
  const cpuMs = ((await cpuMsOf(peers.pids())) - startCpuMs) / lost
  const held = await allocatedTo(peers, ids.slice(0, -1))
  assert.equal(held.flat().length, copies * files, 'the number of copies')
  await untilHeld(peers, held)
  const times = `${ms.toFixed(0)} ms, of which ${removedMs.toFixed(0)} until the removal answered`
  console.log(`  ${lost} copies in ${times}. ${cpuMs.toFixed(2)} ms of processor time each`)
  return (1000 * lost) / ms
}

export async function runReplaceBench(init: UploadsInit): Promise<void> {
  const { short, runs = short ? 1 : 3, files = short ? 400 : 20_000, bytes = FILE_BYTES, copies = 2 } = init
  console.log(`replace: ${files} files of ${bytes} bytes with ${copies} copies, and one of ${PEER_COUNT} peers is lost`)
  await printMachine(tmpdir())
  const values: number[] = []
  for (let run = 0; run < runs; run++) {
    const peers = await startQuorate({ count: PEER_COUNT, profileFolder: init.profileFolder })
    try {
      values.push(await measure(peers, files, bytes, copies))
    } finally {
      await peers.stop()
    }
  }
  printRow('replaced copies', '/s', [{ name: 'Quorate', values }])
}
