/** A real Kubo with a temporary repository. It listens on loopback only and contacts no other machine. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { run, until } from './daemon.ts'
import { outsideProgram } from './outside-programs.ts'

const program = outsideProgram('ipfs')

/** The option `skip` of a test that needs Kubo. */
export const withoutKubo: string | false = program.skip

const ANY_PORT = '/ip4/127.0.0.1/tcp/0'

/** Sections of the configuration that turn off every default address of Kubo. */
export const NO_OUTSIDE_SERVICES = {
  Bootstrap: [],
  Routing: { Type: 'none', DelegatedRouters: [] },
  Ipns: { DelegatedPublishers: [] },
  DNS: { Resolvers: {} },
  Discovery: { MDNS: { Enabled: false } },
  AutoConf: { Enabled: false },
  AutoTLS: { Enabled: false },
  HTTPRetrieval: { Enabled: false }
}

export const NO_TELEMETRY = { IPFS_TELEMETRY: 'off', DO_NOT_TRACK: '1' }

/** Keys that replace those of the profile `test`, so that the isolation does not depend on the version of Kubo. */
const ISOLATION = { ...NO_OUTSIDE_SERVICES, Addresses: { Swarm: [ANY_PORT], API: ANY_PORT, Gateway: ANY_PORT } }

export class Kubo {
  /** The repository, `IPFS_PATH`. */
  readonly folder: string
  /** The multiaddress of the RPC API, after `start`. */
  api = ''
  /** The URL of the gateway without a final slash, after `start`. */
  gateway = ''
  #daemon: ChildProcess | undefined

  private constructor(folder: string) {
    this.folder = folder
  }

  /**
   * Creates the repository. Most commands work without `start`. The caller must call `remove`.
   *
   * @param config - further sections of its configuration
   */
  static async init(config: object = {}): Promise<Kubo> {
    const kubo = new Kubo(await mkdtemp(join(tmpdir(), 'quorate-e2e-kubo-')))
    try {
      await kubo.ipfs('init', '--profile=test')
      const file = join(kubo.folder, 'config')
      await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), ...config, ...ISOLATION }))
      return kubo
    } catch (error) {
      await kubo.remove()
      throw error
    }
  }

  /** The environment for the program `ipfs` on this repository. */
  get env(): NodeJS.ProcessEnv {
    return { IPFS_PATH: this.folder, ...NO_TELEMETRY }
  }

  /** Runs `ipfs`, which must succeed. @returns its output as trimmed text */
  async ipfs(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(program.command, words, { env: this.env })
    assert.equal(code, 0, `ipfs ${words.join(' ')}: ${stderr}`)
    return stdout.trim()
  }

  /** Starts the daemon and waits until it serves. */
  async start(): Promise<this> {
    const daemon = spawn(program.command[0]!, ['daemon'], {
      env: { ...process.env, ...this.env },
      stdio: ['ignore', 'pipe', 'pipe']
    })
    this.#daemon = daemon
    let log = ''
    for (const output of [daemon.stdout, daemon.stderr]) {
      output.setEncoding('utf8').on('data', (text: string) => {
        log += text
      })
    }
    await until('Kubo is ready', () => log.includes('Daemon is ready') || daemon.exitCode !== null)
    assert.equal(daemon.exitCode, null, `Kubo ended: ${log}`)
    this.api = (await readFile(join(this.folder, 'api'), 'utf8')).trim()
    this.gateway = (await readFile(join(this.folder, 'gateway'), 'utf8')).trim()
    return this
  }

  /** Ends the daemon and deletes the repository. */
  async remove(): Promise<void> {
    const daemon = this.#daemon
    if (daemon?.exitCode === null && daemon.signalCode === null) {
      daemon.kill('SIGKILL')
      await once(daemon, 'exit')
    }
    await rm(this.folder, { recursive: true, force: true })
  }
}
