/**
 * Compares the processor time that two peers need to copy a file with what `copy-floor.ts` needs. The two take turns.
 *
 * The file has 1 GB. The goal is at most 1.5 times the processor time of plain Node.js.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { bootstrapCluster, cleanUp, until } from '../e2e/support/daemon.ts'
import { succeed } from '../e2e/support/sharded.ts'
import { arePinned } from './cluster/requests.ts'
import { textOf, verdict } from './cluster/rows.ts'
import { untilQuiet } from './cluster/turns.ts'
import { makeFile } from './cold/inputs.ts'
import { PATIENCE_MS } from './cold/scenario.ts'
import { printMachine } from './support/machine.ts'
import { cpuSeconds } from './support/process.ts'

const GOAL = 1.5

/** The seconds of the sender and of the receiver. */
type Times = readonly number[]

async function ofPeers(file: string): Promise<Times> {
  const peers = await bootstrapCluster(2)
  try {
    const [sender, receiver] = [peers[0]!, peers[1]!]
    const oneCopy = ['--rmin', '1', '--rmax', '1', '--allocations', sender.id]
    const cid = (await succeed(sender, 'add', '-Q', ...oneCopy, file)).stdout.trim()
    const pids = peers.map(({ pid }) => pid!)
    await untilQuiet(pids)
    const before = await Promise.all(pids.map(cpuSeconds))
    await sender.client.pin(cid)
    await until('both peers hold the file', () => arePinned(receiver.api, [cid]), PATIENCE_MS)
    return (await Promise.all(pids.map(cpuSeconds))).map((seconds, at) => seconds - before[at]!)
  } finally {
    await cleanUp(peers)
  }
}

async function ofFloor(file: string, copy: string): Promise<Times> {
  const program = new URL('copy-floor.ts', import.meta.url)
  const sender = fork(program, ['send', file])
  const [port] = await once(sender, 'message')
  const ends = [sender, fork(program, ['receive', copy, String(port)])]
  return await Promise.all(ends.map(async (end) => (await once(end, 'message'))[0] as number))
}

export async function runCopyCpuBench(short: boolean, runs = short ? 1 : 5, given?: string): Promise<void> {
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-bench-'))
  try {
    await printMachine(scratch)
    const file = given ?? makeFile(join(scratch, 'file'), short ? 2e6 : 1e9)
    const gigabytes = statSync(file).size / 1e9
    const text = (times: Times): string => times.map((seconds) => textOf([seconds / gigabytes], 's')).join(' and ')
    const ratios: number[] = []
    console.log('copy-cpu: processor time for each GB, of the sender and of the receiver')
    for (let run = 1; run <= runs; run++) {
      const [peers, floor] = [await ofPeers(file), await ofFloor(file, join(scratch, 'copy'))]
      ratios.push((peers[0]! + peers[1]!) / (floor[0]! + floor[1]!))
      console.log(`  run ${run} of ${runs}: Quorate ${text(peers)}, the floor ${text(floor)}`)
    }
    const median = ratios.sort((a, b) => a - b)[runs >> 1]!
    const range = `${ratios[0]!.toFixed(2)} to ${ratios.at(-1)!.toFixed(2)}`
    console.log(
      `  ${median.toFixed(2)} (${range}) times the floor${short ? '' : `, goal ${GOAL}: ${verdict(median <= GOAL)}`}`
    )
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}
