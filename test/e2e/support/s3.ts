/** A real S3 server: one node of Garage with one bucket. It listens on loopback, and has no peers and no discovery, so it contacts no other machine. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort, run, until } from './daemon.ts'
import { outsideProgram } from './outside-programs.ts'

const program = outsideProgram('garage')

/** The option `skip` of a test that needs an S3 server. */
export const withoutS3: string | false = program.skip

const hex = (bytes: number): string => randomBytes(bytes).toString('hex')

export class S3Server implements AsyncDisposable {
  readonly bucket = 'backups'
  /** The credentials for `quorate-ctl`. */
  readonly env = { AWS_ACCESS_KEY_ID: `GK${hex(12)}`, AWS_SECRET_ACCESS_KEY: hex(32), AWS_REGION: 'garage' }
  readonly endpoint: string
  readonly #folder: string
  #daemon: ChildProcess | undefined

  private constructor(folder: string, port: number) {
    this.#folder = folder
    this.endpoint = `http://127.0.0.1:${port}`
  }

  static async start(): Promise<S3Server> {
    const port = await freePort()
    const server = new S3Server(await mkdtemp(join(tmpdir(), 'quorate-e2e-s3-')), port)
    try {
      await server.#start(port)
      return server
    } catch (error) {
      await server[Symbol.asyncDispose]()
      throw error
    }
  }

  target(prefix: string): string {
    return `s3:${this.endpoint}/${this.bucket}/${prefix}`
  }

  /** Runs `garage`, which must succeed. @returns its output */
  async garage(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(program.command, ['-c', this.#config, ...words])
    assert.equal(code, 0, `garage ${words.join(' ')}: ${stderr}`)
    return stdout.trim()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#daemon?.kill('SIGKILL') === true) await once(this.#daemon, 'exit')
    await rm(this.#folder, { recursive: true, force: true })
  }

  get #config(): string {
    return join(this.#folder, 'garage.toml')
  }

  async #start(port: number): Promise<void> {
    const rpc = `127.0.0.1:${await freePort()}`
    const config = `metadata_dir = "${join(this.#folder, 'meta')}"
data_dir = "${join(this.#folder, 'data')}"
db_engine = "sqlite"
replication_factor = 1
compression_level = "none"
rpc_bind_addr = "${rpc}"
rpc_public_addr = "${rpc}"
rpc_secret = "${hex(32)}"
bootstrap_peers = []

[s3_api]
s3_region = "${this.env.AWS_REGION}"
api_bind_addr = "127.0.0.1:${port}"
`
    await writeFile(this.#config, config, { mode: 0o600 })
    this.#daemon = spawn(program.command[0]!, ['-c', this.#config, 'server'], { stdio: 'ignore' })
    await until('Garage answers', () => this.garage('status'))
    const [node = ''] = (await this.garage('node', 'id', '--quiet')).split('@')
    await this.garage('layout', 'assign', '--zone', 'test', '--capacity', '100G', node)
    await this.garage('layout', 'apply', '--version', '1')
    await this.garage('bucket', 'create', this.bucket)
    await this.garage('key', 'import', '--yes', this.env.AWS_ACCESS_KEY_ID, this.env.AWS_SECRET_ACCESS_KEY)
    await this.garage('bucket', 'allow', '--read', '--write', '--key', this.env.AWS_ACCESS_KEY_ID, this.bucket)
    await until('Garage serves S3', async () => (await fetch(this.endpoint)).text())
  }
}
