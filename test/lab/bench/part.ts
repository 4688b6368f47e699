/** What the parts of the lab's benchmark share. */

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { cpuSecondsIn } from '../../bench/support/process.ts'
import type { Host } from '../../e2e/support/hosts.ts'
import type { Lab } from '../lab.ts'

export interface PartInit {
  readonly short: boolean
  readonly runs: number | undefined
}

export interface Row {
  readonly text: string
  /** Whether the goal is met. A row without a goal lacks it. */
  readonly isMet?: boolean
}

/** A part has a new lab to itself. */
export type Part = (lab: Lab, init: PartInit) => AsyncIterable<Row>

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

/** The processor time that the daemon of a host has used. */
export const cpuMsOn = async (host: Host): Promise<number> =>
  1000 * cpuSecondsIn(await host.run(`cat /proc/${await host.daemon.pid}/stat`))

/** Makes a folder of files with different contents. */
export async function writeFiles(folder: string, count: number, content: () => Uint8Array | string): Promise<void> {
  await mkdir(folder)
  for (let number = 0; number < count; number++) await writeFile(join(folder, `file-${number}`), content())
}
