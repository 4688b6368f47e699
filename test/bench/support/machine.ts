/** Describes the machine. Every benchmark prints this first, because its figures depend on the machine. */

import { cpus, totalmem } from 'node:os'
import { measureFsync } from './fsync.ts'

/** @param folder - the folder for the data of the benchmark, whose disk is measured */
export async function describeMachine(folder: string): Promise<readonly string[]> {
  const { p50Ms, p99Ms } = await measureFsync(folder)
  const processors = cpus()
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`
  return [
    `${processors.length} × ${processors[0]?.model ?? 'unknown processor'}, ${memory}, Node ${process.version}`,
    `one small write and fdatasync: p50 ${p50Ms.toFixed(3)} ms, p99 ${p99Ms.toFixed(3)} ms`
  ]
}

export async function printMachine(folder: string): Promise<void> {
  for (const line of await describeMachine(folder)) console.log(`  ${line}`)
}
