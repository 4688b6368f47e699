/** What `run.ts` needs to know of some rows, and the steps that they share. */

import { run } from '../../e2e/support/daemon.ts'
import type { Peers } from '../cluster/peers.ts'
import type { Unit } from '../cluster/rows.ts'
import { untilQuiet } from '../cluster/turns.ts'
import { syncDisk } from './limits.ts'

/** Enough for large inputs on a slow machine. */
export const PATIENCE_MS = 1_800_000

export interface Options {
  readonly short: boolean
  /** An empty folder, which is removed afterwards. */
  readonly scratch: string
  /** These replace the default inputs. */
  readonly tree: string | undefined
  readonly file: string | undefined
  readonly files: number | undefined
  readonly cidVersion: number | undefined
}

export interface Row {
  readonly what: string
  readonly unit: Unit
  /** How many times as fast as IPFS Cluster. */
  readonly goal?: number
}

/** A row with the value of each run for Quorate, for IPFS Cluster, and for the limit of the machine. */
export interface MeasuredRow extends Row {
  readonly ours: readonly number[]
  readonly theirs: readonly number[]
  readonly limit: readonly number[]
  readonly peakMb: number
}

/** Rows that are measured on one fresh cluster. Each measurement gives a value for each row. */
export interface Scenario {
  readonly rows: readonly Row[]
  readonly withKubo?: boolean
  readonly withoutThird?: boolean
  measure(peers: Peers): Promise<readonly number[]>
  readonly limit?: { readonly name: string; measure(): Promise<readonly number[]> }
}

/** Adds a file or folder at the first peer, with the system's own command line. @returns its CID */
export async function add(
  { ctl }: Peers,
  path: string,
  { cidVersion = 0 }: Options,
  flags: readonly string[] = []
): Promise<string> {
  const args = ['add', '-r', '-Q', '--hidden', '--cid-version', String(cidVersion), ...flags, path]
  const { code, stdout, stderr } = await run(ctl, args, { timeoutMs: PATIENCE_MS })
  if (code !== 0 || !/^\w+$/.test(stdout.trim()))
    throw new Error(`${args.join(' ')} ended with ${code}: ${stdout}${stderr}`)
  return stdout.trim()
}

/** The work of an earlier step must not slow down the measured one. */
export async function settle(peers: Peers): Promise<void> {
  await syncDisk(peers.folder)
  await untilQuiet(peers.pids())
}

export const megabytes = (bytes: number): string =>
  `${(bytes / 1e6).toLocaleString('en', { maximumFractionDigits: 1 })} MB`
