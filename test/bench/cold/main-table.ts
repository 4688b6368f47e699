/** `npm run bench -- --write-table` measures the main table, and writes it into `docs/benchmarks.md` and the README. */

import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import manifest from '../../../package.json' with { type: 'json' }
import { table, writePrinted } from '../../../packages/client/test/api/printed-page.ts'
import { buildPrograms } from '../../tools/build-programs.ts'
import { ratiosOf, textOf } from '../cluster/rows.ts'
import { describeMachine } from '../support/machine.ts'
import { median, withSpread } from '../support/statistics.ts'
import type { UploadsInit } from '../uploads/copies.ts'
import { runSmallWritesBench } from '../writes/loopback.ts'
import { type ColdInit, runColdBench } from './run.ts'
import type { MeasuredRow } from './scenario.ts'

/** What each benchmark of the table does. */
export const mainRows = {
  'gateway-files': 'serve files of 10 KB',
  'gateway-wrk': 'serve such files with CID version 1 to `wrk`',
  'gateway-ranges': 'serve ranges of 64 KiB',
  'gateway-whole': 'serve a file of 200 MB',
  tree: 'store a source tree of 4,355 files',
  'first-file': 'store a file of 60 MB',
  'large-file': 'store a file of 1 GB',
  'fill-mixed': 'fill a new peer with 600 MB and a source tree',
  'fill-large': 'fill a new peer with 3 GB',
  'kubo-small-files': 'store files of 10 KB, if Quorate uses Kubo',
  'small-writes --at-once=1':
    'write files of 10 KB into a folder, one at a time (three copies, against one Kubo alone)',
  'small-writes --at-once=16': 'the same, 16 at a time'
}
const NOT_IN_README = ['gateway-wrk', 'gateway-ranges', 'first-file']

interface Setting {
  readonly release: string
  /** The other programs with their versions. */
  readonly rival: string
  readonly machine: readonly string[]
}

/** Returns the texts for the two pages. @throws if a run of either system has no figure */
export function printMainTable(measured: readonly MeasuredRow[], { release, rival, machine }: Setting) {
  const rows = Object.entries(mainRows).map(([name, work]) => {
    // The first row of a name is the cold pass.
    const row = measured.find(({ what }) => what.startsWith(`${name}:`))
    const ratios = row === undefined ? [] : ratiosOf(row.ours, row.theirs, row.unit)
    if (row === undefined || ratios.length === 0) throw new Error(`${name} has failed`)
    return { ...row, name, work, ratios }
  })
  const full = table(
    ['Name', 'Work', 'Quorate', 'IPFS Cluster and Kubo', 'Times as fast', 'Goal', 'nginx or `tar`', 'Largest peer'],
    rows.map(({ name, work, unit, ours, theirs, ratios, goal = 0, limit, peakMb }) => {
      const cell = (values: readonly number[]): string => (values.length === 0 ? '' : textOf([median(values)], unit))
      const verdict = `${goal}${median(ratios) < goal ? ', missed' : ''}`
      return [
        `\`${name}\``,
        work,
        cell(ours),
        cell(theirs),
        withSpread(ratios, 2),
        verdict,
        cell(limit),
        `${peakMb} MB`
      ]
    })
  )
  const short = table(
    ['Work', `Times as fast as ${rival}`],
    rows
      .filter(({ name }) => !NOT_IN_README.includes(name))
      .map(({ work, ratios }) => [work, median(ratios).toFixed(2)])
  )
  const method = `Each figure is the median of ${rows[0]!.ours.length} runs, each on three peers that have just started.`
  return {
    page: `The table compares Quorate ${release} against ${rival}. ${method} The machine had ${machine.join('; ')}.\n\n${full}`,
    readme: `[Measured](docs/benchmarks.md) with release ${release}, on three peers that have just started:\n\n${short}`
  }
}

function versionOf(program: string): string {
  const folder = process.env.PEERS_BIN
  if (folder === undefined) throw new Error('PEERS_BIN must name a folder with the programs of IPFS Cluster and Kubo')
  return /\d+\.\d+\.\d+/.exec(execFileSync(join(folder, program), ['--version'], { encoding: 'utf8' }))![0]
}

export async function measureMainTable(init: ColdInit & UploadsInit): Promise<void> {
  const rival = `IPFS Cluster ${versionOf('ipfs-cluster-service')} with Kubo ${versionOf('ipfs')}`
  // Report a missing program now, and not after half an hour.
  execFileSync('sh', ['-c', 'command -v wrk'])
  buildPrograms()
  const setting = { release: manifest.version, rival, machine: await describeMachine(tmpdir()) }
  const runs = init.runs ?? 5
  const measured = [
    ...(await runSmallWritesBench({ ...init, runs })),
    ...(await runColdBench(Object.keys(mainRows), { ...init, runs }))
  ]
  const { page, readme } = printMainTable(measured, setting)
  await writePrinted('benchmarks.md', page)
  await writePrinted('../README.md', readme)
}
