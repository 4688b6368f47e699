/**
 * The test bed: Docker with Compose, a Kubernetes of one node, or a Debian with systemd, in namespaces of its own and without a route out. The shell scripts in this folder
 * install and start it. It ends with `stop`, or when the process that created it ends in any way.
 */

import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'

export const CHECKOUT = resolve(import.meta.dirname, '../..')
/** Downloads, and the files of running beds. A bed sees it read-only as `/cache`. */
export const CACHE = resolve(process.env.QUORATE_BED_CACHE ?? '/var/cache/quorate-bed')

const COMMAND_TIMEOUT_MS = 20 * 60_000

function findObstacle(): string | false {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'the test bed needs root on Linux'
  if (!existsSync('/sys/fs/cgroup/memory/tasks')) return 'the test bed needs version 1 of cgroups'
  if (spawnSync('unshare', ['--mount', '--net', '--pid', '--uts', '--ipc', '--cgroup', '--fork', 'true']).status !== 0)
    return 'the test bed needs `unshare` and the right to create namespaces'
  const has = (program: string): boolean => spawnSync(program, ['--version']).status === 0
  if (!has('debootstrap') && !has('apt-get')) return 'the test bed needs `debootstrap` or `apt-get` to download Debian'
  return !has('micromamba') && !existsSync(join(CACHE, 'conda.done')) && 'the test bed needs `micromamba`'
}

/** Why this machine cannot run a bed, for the option `skip` of a test. */
export const skip = findObstacle()

export interface RunOptions {
  readonly input?: string
  readonly timeoutMs?: number
}

export interface Result {
  /** Null if the command was killed, as it is at its timeout. */
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface Background {
  /** The caller must read or resume its output. */
  readonly child: ChildProcessWithoutNullStreams
  /** Kills the command with its children. */
  stop(): Promise<void>
}

export interface Bed {
  readonly kind: 'docker' | 'kubernetes' | 'systemd'
  /** The folder of the machine that is `/state` in the bed. It has the daemons' `logs`, and the program `enter`, which opens a shell in the bed. */
  readonly state: string
  /** Runs a command of bash with `-e` and `pipefail` in the checkout, which is read-only. Returns its output, and throws if it fails. */
  run(command: string, options?: RunOptions): Promise<string>
  /** Like `run`, for a command that may fail. */
  attempt(command: string, options?: RunOptions): Promise<Result>
  /** Starts a command that runs until it is stopped, or the bed ends. */
  start(command: string): Background
  stop(): Promise<void>
}

/** Quotes one word for the shell. */
export const quote = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`

/** In a process group of its own, because `nsenter` does not pass signals on. */
function startGroup(program: string, args: readonly string[]): Background {
  const child = spawn(program, args, { detached: true })
  const closed = once(child, 'close')
  // A command need not read its input.
  child.stdin.on('error', () => {})
  return {
    child,
    async stop() {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL')
      await closed
    }
  }
}

async function finish({ child, stop }: Background, options: RunOptions = {}): Promise<Result> {
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => {
      output[name] += text
    })
  child.stdin.end(options.input)
  const timer = setTimeout(() => void stop(), options.timeoutMs ?? COMMAND_TIMEOUT_MS)
  const [status] = await once(child, 'close').finally(() => clearTimeout(timer))
  return { status, ...output }
}

function outputOf(command: string, { status, stdout, stderr }: Result): string {
  if (status === 0) return stdout
  const end = status === null ? 'was killed or timed out' : `ended with status ${status}`
  throw new Error(`\`${command}\` ${end}:\n${stdout.slice(-4000)}${stderr.slice(-4000)}`)
}

/** Runs a command of bash on the machine itself, where the package registries are reachable. */
export async function runOutside(command: string): Promise<string> {
  return outputOf(command, await finish(startGroup('bash', ['-eo', 'pipefail', '-c', command])))
}

/** Starts a bed without any image of Quorate; `images.ts` builds those. The folders in `visible` appear read-only in it, as the checkout does. */
export async function createBed(kind: Bed['kind'], visible: readonly string[] = []): Promise<Bed> {
  await runOutside(`bash ${quote(join(import.meta.dirname, 'install.sh'))} ${quote(CACHE)} ${kind}`)
  mkdirSync(join(CACHE, 'beds'), { recursive: true, mode: 0o700 })
  const folder = mkdtempSync(join(CACHE, 'beds', `${kind}-`))
  const state = join(folder, 'state')

  // Detached, so that it can still clean up when the process group of the test is killed.
  const script = join(import.meta.dirname, 'namespaces.sh')
  const keeper = spawn('bash', [script, CACHE, folder, kind, process.execPath, CHECKOUT, ...visible], {
    detached: true
  })
  const closed = once(keeper, 'close')
  let errors = ''
  keeper.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text
  })
  keeper.stdin.on('error', () => {})

  async function stop(): Promise<void> {
    keeper.stdin.end()
    await closed
    if (existsSync(folder)) throw new Error(`the test bed left ${folder} behind:\n${errors}`)
  }

  const [answer] = await Promise.race([once(createInterface(keeper.stdout), 'line'), closed])
  if (answer !== 'ready') {
    await stop()
    throw new Error(`the test bed did not start:\n${errors}`)
  }

  const start = (command: string) => startGroup(join(state, 'enter'), [`set -eo pipefail\n${command}`])
  const attempt = (command: string, options?: RunOptions) => finish(start(command), options)
  const run = async (command: string, options?: RunOptions) => outputOf(command, await attempt(command, options))
  return { kind, state, run, attempt, start, stop }
}
