/**
 * Measures the cost of an installation: its packages and megabytes, the warnings of the first `npm start`, the time until a peer is ready, and its
 * memory when idle. The peer is the one that users install, alone and with an empty pinset.
 *
 * `test/bench/run.ts` calls `runInstallBench`.
 */

import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, globSync, readFileSync } from 'node:fs'
import { mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Daemon } from '../e2e/support/daemon.ts'
import { printMachine } from './support/machine.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
/** The files that `npm ci` and `ensure-installed.mjs` read. */
const MANIFESTS = [
  'package.json',
  'package-lock.json',
  '.npmrc',
  'packages/*/package.json',
  'packages/*/*.mjs',
  'test/tools/*.mjs'
]

export interface InstallInit {
  /** The number of starts of a peer. The fastest one counts. The first one fills the compile cache. */
  readonly starts?: number
  /** The time without work before the memory is measured. */
  readonly restMs?: number
  /** Whether to install the checkout again, to count the warnings. */
  readonly checkout?: boolean
}

export const shortInstall: InstallInit = { starts: 1, restMs: 0, checkout: false }

export async function runInstallBench({ starts = 4, restMs = 15_000, checkout = true }: InstallInit): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bench-install-'))
  try {
    console.log('install: what it takes to install and start Quorate')
    await printMachine(folder)
    const lock = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as { packages: object }
    const packed = execFileSync(
      'npm',
      ['pack', '--json', '--workspace=packages/quorate', `--pack-destination=${folder}`],
      {
        cwd: root,
        encoding: 'utf8',
        stdio: ['ignore', 'pipe', 'ignore']
      }
    )
    const tarball = join(folder, /quorate-[\d.]+\.tgz/.exec(packed)?.[0] ?? '')
    execFileSync('npm', ['install', '--silent', '--prefer-offline', `--prefix=${folder}`, tarball])
    const files = globSync('node_modules/**/*', { cwd: folder, withFileTypes: true }).filter((file) => file.isFile())
    const sizes = await Promise.all(files.map(async (file) => (await stat(join(file.parentPath, file.name))).size))
    const packages = files.filter(
      ({ name, parentPath }) => name === 'package.json' && /node_modules\/(@[^/]+\/)?[^/@]+$/.test(parentPath)
    )
    const { startMs, memoryMiB } = await measurePeer(folder, starts, restMs)
    console.table({
      'packages after installing quorate': { measured: packages.length, goal: 20 },
      'MB after installing quorate': { measured: megabytes(sizes.reduce((sum, size) => sum + size, 0)), goal: 40 },
      'MB of the tarball': { measured: megabytes((await stat(tarball)).size) },
      'packages in the lock file of the checkout': { measured: Object.keys(lock.packages).length, goal: 400 },
      'warnings during the first npm start': { measured: checkout ? countWarnings(folder) : 'not measured', goal: 0 },
      'ms from start to READY, fastest start': { measured: Math.round(startMs), goal: 900 },
      'MiB of resident memory at rest': { measured: Math.round(memoryMiB), goal: 130 }
    })
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

const megabytes = (bytes: number): number => Math.round(bytes / 1e5) / 10

async function measurePeer(
  folder: string,
  starts: number,
  restMs: number
): Promise<{ startMs: number; memoryMiB: number }> {
  const program = (name: string): readonly string[] => [
    process.execPath,
    join(folder, 'node_modules/quorate/dist', `${name}.js`)
  ]
  const programs = { service: program('quorate-service'), ctl: program('quorate-ctl') }
  const daemon = await Daemon.init({ name: 'peer', programs })
  const times: number[] = []
  let memoryMiB = 0
  try {
    for (let start = 0; start < starts; start++) {
      await daemon.stop()
      const startedMs = performance.now()
      await daemon.start([], { XDG_CACHE_HOME: join(folder, 'cache') }).ready()
      times.push(performance.now() - startedMs)
      await delay(restMs)
      const status = readFileSync(`/proc/${daemon.pid}/status`, 'utf8')
      memoryMiB = Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024
    }
  } finally {
    await daemon.remove()
  }
  return { startMs: Math.min(...times), memoryMiB }
}

/** Installs the checkout like the first `npm start`. Uses the Node and npm of this machine, not those of the checkout. */
function countWarnings(folder: string): number {
  const copy = join(folder, 'checkout')
  for (const file of MANIFESTS.flatMap((pattern) => globSync(pattern, { cwd: root })))
    cpSync(join(root, file), join(copy, file))
  const path = (process.env.PATH ?? '').split(delimiter).filter((part) => !part.includes('node_modules'))
  const { status, stdout, stderr } = spawnSync('npm', ['run', 'prestart'], {
    cwd: copy,
    env: { ...process.env, PATH: path.join(delimiter) },
    encoding: 'utf8'
  })
  if (status !== 0) throw new Error(`the checkout cannot be installed: ${stderr}`)
  return `${stdout}${stderr}`.match(/npm warn/gi)?.length ?? 0
}
