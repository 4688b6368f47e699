/**
 * Daemons and the client as their users start them: the commands of the checkout, real folders, real ports, on loopback only. Each
 * test owns its daemons and `cleanUp` ends whatever is left, by pid.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createClient, type QuorateClient, routes } from '@quorate/client'
import { isSimulating, kernel } from '../../platform/scheduler.ts'
import { SetupError } from './setup-error.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
/** A peer writes this when it serves. */
export const READY = '** Quorate is READY **'
const LOOPBACK = '127.0.0.1'

/** The command line of each program: of this checkout, or of an installation. */
export interface Programs {
  readonly service: readonly string[]
  readonly ctl: readonly string[]
}

/** The programs that `buildPrograms` made, else those of this checkout, which start in three times as long. */
export const defaultPrograms: Programs = {
  get service() {
    return program('service')
  },
  get ctl() {
    return program('ctl')
  }
}

function program(name: keyof Programs): readonly string[] {
  const built = process.env.QUORATE_TEST_PROGRAMS
  if (built !== undefined) return [process.execPath, join(built, `quorate-${name}.js`)]
  return [process.execPath, '--conditions=quorate-source', join(root, `packages/checkout/${name}.mjs`)]
}

/** Makes a script start `defaultPrograms` instead of the programs' sources in the checkout. */
export const withBuiltPrograms: NodeJS.ProcessEnv = {
  NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${new URL('./built-programs.mjs', import.meta.url)}`.trim()
}

export interface Finished {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs a program to its end. */
export async function run(
  command: readonly string[],
  args: readonly string[],
  options: { env?: NodeJS.ProcessEnv; input?: string; timeoutMs?: number } = {}
): Promise<Finished> {
  const child = spawn(command[0]!, [...command.slice(1), ...args], {
    env: { ...process.env, ...options.env },
    stdio: 'pipe',
    timeout: options.timeoutMs ?? 60_000,
    killSignal: 'SIGKILL'
  })
  let stdout = ''
  let stderr = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text
  })
  child.stdin.on('error', () => undefined)
  child.stdin.end(options.input ?? '')
  await once(child, 'close')
  return { code: child.exitCode, stdout, stderr }
}

/** Resolves when `condition` holds; asks again and again, and less often if that takes long, because it may start a process. */
export async function until<T>(
  what: string,
  condition: () => Promise<T | undefined | false> | T | undefined | false,
  timeoutMs = 60_000,
  pauseMs?: number
): Promise<T> {
  const startMs = performance.now()
  let last: unknown
  for (;;) {
    const askedMs = performance.now()
    try {
      const value = await condition()
      if (value !== undefined && value !== false) return value
    } catch (error) {
      last = error
    }
    const nowMs = performance.now()
    if (nowMs - startMs > timeoutMs) {
      throw new Error(
        `Waited ${timeoutMs} ms in vain until ${what}${last === undefined ? '' : `; the last try failed with ${String(last)}`}`
      )
    }
    const restMs = Math.min(2 * (nowMs - askedMs), (nowMs - startMs) / 4, 500)
    // A question takes almost no simulated time, whatever it costs. So there the pause grows with the wait.
    const leastMs = pauseMs ?? (isSimulating ? Math.max(50, Math.min((nowMs - startMs) / 8, 2000)) : 50)
    await new Promise((resolve) => setTimeout(resolve, Math.max(leastMs, restMs)))
  }
}

/** Below the range that Linux takes for outgoing connections, because one of those may otherwise take a port before the daemon does. */
const FIRST_PORT = 12_000
const PORT_RANGES = 200
const PORTS_PER_RANGE = 100

/** @returns undefined if the port is in use */
function listenOn(port: number): Promise<Server | undefined> {
  const server = createServer().listen(port, LOOPBACK)
  return once(server, 'listening').then(
    () => server,
    () => undefined
  )
}

/** A process reserves a range by listening on its first port until it ends. */
async function* reservedPorts(): AsyncGenerator<number, never> {
  for (;;) {
    const first = FIRST_PORT + PORTS_PER_RANGE * randomInt(PORT_RANGES)
    const reservation = await listenOn(first)
    if (reservation === undefined) continue
    reservation.unref()
    for (let port = first + 1; port < first + PORTS_PER_RANGE; port++) {
      const server = await listenOn(port)
      if (server === undefined) continue
      await once(server.close(), 'close')
      yield port
    }
  }
}

const ports = reservedPorts()

/** A free port that no other call returns, also not in a test file that runs at the same time. So it stays free while its daemon does not run. */
export async function freePort(): Promise<number> {
  return isSimulating ? kernel.nextPort++ : (await ports.next()).value
}

export interface DaemonInit {
  readonly name: string
  /** `CLUSTER_*` for `init`, which writes them into the configuration. */
  readonly env?: NodeJS.ProcessEnv
  /** Further words for `init`. */
  readonly initArgs?: readonly string[]
  readonly programs?: Programs
  /** The IPv4 address that all of it listens on. @default '127.0.0.1' */
  readonly host?: string
}

/** The log lines of failed internal checks. They fail the whole run, even if no test looks at their daemon. */
const failedChecks: string[] = []
process.on('exit', () => {
  if (failedChecks.length === 0) return
  console.error(`An internal check of a daemon has failed:\n${failedChecks.join('\n')}`)
  process.exitCode = 1
})

/** One peer: its folder, its identity, and its process when it runs. */
export class Daemon {
  readonly name: string
  readonly folder: string
  readonly id: string
  readonly swarmPort: number
  readonly apiPort: number
  readonly programs: Programs
  readonly host: string
  /** All that the process of the last start wrote. */
  log = ''
  /** The first log line of a failed internal check, of any start. */
  failedCheck: string | undefined
  private child: ChildProcess | undefined

  private constructor(init: DaemonInit, folder: string, id: string, swarmPort: number, apiPort: number) {
    this.name = init.name
    this.folder = folder
    this.id = id
    this.swarmPort = swarmPort
    this.apiPort = apiPort
    this.programs = init.programs ?? defaultPrograms
    this.host = init.host ?? LOOPBACK
  }

  static async init(init: DaemonInit): Promise<Daemon> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-'))
    const swarmPort = await freePort()
    const apiPort = await freePort()
    const host = init.host ?? LOOPBACK
    const { code, stderr } = await run(
      (init.programs ?? defaultPrograms).service,
      ['--config', folder, 'init', ...(init.initArgs ?? [])],
      {
        env: {
          CLUSTER_PEERNAME: init.name,
          CLUSTER_MDNSINTERVAL: '0s',
          CLUSTER_LISTENMULTIADDRESS: `/ip4/${host}/tcp/${swarmPort}`,
          CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/${host}/tcp/${apiPort}`,
          CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: '',
          CLUSTER_DNS_LISTENMULTIADDRESS: '',
          CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: '',
          CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '',
          CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '',
          CLUSTER_EMBEDDED_NETWORK: 'private',
          CLUSTER_EMBEDDED_LISTENMULTIADDRESS: `/ip4/${host}/tcp/0`,
          // The peers share a disk. Without a limit of its own, each would report the free space of that disk.
          CLUSTER_EMBEDDED_STORAGEMAX: '10GB',
          CLUSTER_MONITORPINGINTERVAL: '2s',
          ...init.env
        }
      }
    )
    if (code !== 0) throw new Error(`init of ${init.name} ended with ${code}: ${stderr}`)
    const { id } = JSON.parse(await readFile(join(folder, 'identity.json'), 'utf8')) as { id: string }
    return new Daemon(init, folder, id, swarmPort, apiPort)
  }

  /** A peer in a folder that was made in another way. The folder goes with the peer. */
  static ofFolder(name: string, folder: string, at: { id: string; swarmPort: number; apiPort: number }): Daemon {
    return new Daemon({ name }, folder, at.id, at.swarmPort, at.apiPort)
  }

  /** Runs `join` with an invitation. The folder must not exist. */
  static async join(
    name: string,
    folder: string,
    invitation: string,
    env: NodeJS.ProcessEnv,
    at: { swarmPort: number; apiPort: number }
  ): Promise<Daemon> {
    const draft = new Daemon({ name }, folder, '', at.swarmPort, at.apiPort).start([invitation], env, 'join')
    const id = await until('the new machine has an identity', async () => {
      const identity = JSON.parse(await readFile(join(folder, 'identity.json'), 'utf8')) as { id: string }
      return identity.id
    })
    return Object.assign(draft, { id })
  }

  get address(): string {
    return `/ip4/${this.host}/tcp/${this.swarmPort}/p2p/${this.id}`
  }

  get api(): string {
    return `http://${this.host}:${this.apiPort}`
  }

  get client(): QuorateClient {
    return createClient({ baseUrl: this.api, timeoutMs: 60_000 })
  }

  get pid(): number | undefined {
    return this.child?.pid
  }

  /** The memory that the process uses now, without files that are mapped. */
  async memoryBytes(): Promise<number> {
    const status = await readFile(`/proc/${this.pid}/status`, 'utf8')
    return Number(/RssAnon:\s+(\d+)/.exec(status)![1]) * 1024
  }

  /** Starts `daemon`, or another command that runs one, with further words, without waiting for anything. */
  start(args: readonly string[] = [], env: NodeJS.ProcessEnv = {}, command = 'daemon'): this {
    if (this.child !== undefined) throw new Error(`${this.name} runs already`)
    this.log = ''
    const [program, ...words] = this.programs.service
    const child = spawn(program!, [...words, '--config', this.folder, command, ...args], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe']
    })
    const keep = (text: string): void => {
      this.log += text
      if (this.failedCheck !== undefined || !/\binvariant"?[=:]/.test(text)) return
      this.failedCheck = `${this.name}: ${text}`
      failedChecks.push(this.failedCheck)
    }
    child.stdout.setEncoding('utf8').on('data', keep)
    child.stderr.setEncoding('utf8').on('data', keep)
    child.on('exit', () => {
      if (this.child === child) this.child = undefined
    })
    this.child = child
    return this
  }

  /** Waits until READY stands in the log. */
  async ready(timeoutMs = 60_000): Promise<this> {
    await until(
      `${this.name} is READY`,
      () => {
        if (this.child === undefined) throw new Error(`${this.name} ended: ${this.log}`)
        return this.log.includes(READY)
      },
      timeoutMs
    ).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${this.log}`)
    })
    return this
  }

  /** Waits for the end of the process. @returns its exit code */
  async exited(timeoutMs = 60_000): Promise<number | null> {
    const child = this.child
    if (child === undefined) throw new Error(`${this.name} does not run`)
    const signal = AbortSignal.timeout(timeoutMs)
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit', { signal })
    return child.exitCode
  }

  /** Ends the process with a signal. @returns its exit code */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    const child = this.child
    if (child === undefined) return null
    const end = this.exited(20_000)
    child.kill(signal)
    const code = await end
    this.child = undefined
    return code
  }

  /** The exit code and output of `ctl` against this peer. */
  ctl(...args: string[]): Promise<Finished> {
    return run(this.programs.ctl, ['--host', `/ip4/${this.host}/tcp/${this.apiPort}`, ...args])
  }

  /** Lets a peer with Kubo join this peer's cluster, which is private unless a test says otherwise. */
  async admitKubo({ id }: Pick<Daemon, 'id'>): Promise<void> {
    await this.client.call(routes.policySet, { body: { admitKubo: [id] } })
  }

  async remove(): Promise<void> {
    await this.stop('SIGKILL')
    await rm(this.folder, { recursive: true, force: true })
  }
}

/** Ends and removes daemons, for a test's `after`. */
export async function cleanUp(daemons: readonly Daemon[]): Promise<void> {
  await Promise.all(daemons.map((daemon) => daemon.remove()))
}

/** One secret for the peers of a test. */
export const secret = (): string => Buffer.from(crypto.getRandomValues(new Uint8Array(32))).toString('hex')

/**
 * `count` peers with one secret, initialised and not started.
 *
 * @param argsOf - further words for `init` of each peer
 */
export function initPeers(
  count: number,
  init: Partial<DaemonInit> = {},
  argsOf: (at: number) => readonly string[] = () => []
): Promise<readonly Daemon[]> {
  const env = { CLUSTER_SECRET: secret(), ...init.env }
  const initArgs = (at: number): readonly string[] => [...(init.initArgs ?? []), ...argsOf(at)]
  return Promise.all(
    Array.from({ length: count }, (_, at) =>
      Daemon.init({ ...init, name: `peer${at + 1}`, env, initArgs: initArgs(at) })
    )
  )
}

/**
 * Three or more peers, the first alone, the others bootstrapped to it one after the other.
 *
 * @throws {SetupError} if one of them does not become ready
 */
export async function bootstrapCluster(...peers: Parameters<typeof initPeers>): Promise<readonly Daemon[]> {
  return await bootstrap(await initPeers(...peers))
}

/** Like `bootstrapCluster`, for peers that are initialised already. */
export async function bootstrap(daemons: readonly Daemon[]): Promise<readonly Daemon[]> {
  try {
    await daemons[0]!.start().ready()
    for (const daemon of daemons.slice(1)) await daemon.start(['--bootstrap', daemons[0]!.address]).ready()
    return daemons
  } catch (error) {
    // The caller has none of them yet.
    await cleanUp(daemons)
    throw new SetupError(error)
  }
}
