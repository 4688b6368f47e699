/** One host of the test bed (`hosts.ts`): what its user can do in a terminal. */

import { existsSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Finished } from './daemon.ts'
import { quote, Running } from './running.ts'

/** `ip` and `nft` are in folders that the `PATH` of an ordinary user may lack. */
export const SYSTEM_PATH = `${process.env.PATH}:/usr/sbin:/sbin`

export interface CommandOptions {
  readonly env?: NodeJS.ProcessEnv
  readonly input?: string
  /** @default 60_000 */
  readonly timeoutMs?: number
}

export interface HttpResponse {
  readonly status: number
  /** By name in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

interface HostParts {
  readonly name: string
  readonly disk: string
  readonly addresses: readonly string[]
  readonly enter: readonly string[]
  readonly path: string
}

/** What the programs need from the folders that `ownFolder` hides. */
const KEPT = [
  fileURLToPath(new URL('../../..', import.meta.url)),
  process.execPath,
  ...['hosts', 'ld.so.cache', 'nsswitch.conf', 'passwd'].map((name) => `/etc/${name}`)
]

const DNS_QUERY = `const resolver = new dns.promises.Resolver({ timeout: 2000, tries: 2 })
resolver.setServers(['127.0.0.1:8600'])
const none = (error) => { if (error.code === 'ENOTFOUND' || error.code === 'ENODATA') return []; throw error }
Promise.all(process.argv.slice(2).map((name) => resolver.resolve(name, process.argv[1]).catch(none)))
  .then((answers) => console.log(JSON.stringify(answers)))`

export class Host {
  readonly name: string
  /** The folder of this machine that has all files of the host. */
  readonly disk: string
  /** Commands start in this folder. The test can read and write it under the same path. */
  readonly home: string
  /** Without prefix lengths, in the order of the interfaces. */
  readonly addresses: readonly string[]
  /** The environment of each command. A test may add to it, as with `export`. */
  readonly env: NodeJS.ProcessEnv
  readonly #enter: readonly string[]
  #daemon: Running | undefined

  constructor({ name, disk, addresses, enter, path }: HostParts) {
    this.name = name
    this.disk = disk
    this.home = join(disk, 'home')
    this.addresses = addresses
    this.#enter = enter
    this.env = { PATH: path, HOME: this.home, CLUSTER_EMBEDDED_NETWORK: 'private' }
    // All hosts share the compiled code, and the record of the lines that ran.
    for (const name of ['NODE_COMPILE_CACHE', 'QUORATE_HITS'])
      if (name in process.env) this.env[name] = process.env[name]
  }

  get address(): string {
    return this.addresses[0]!
  }

  /** What `start` started last. */
  get daemon(): Running {
    if (this.#daemon === undefined) throw new Error(`Nothing was started on ${this.name}`)
    return this.#daemon
  }

  /** The path of a file in the home folder. */
  file(...names: string[]): string {
    return join(this.home, ...names)
  }

  /** Gives this host its own, nearly empty version of a folder such as `/var/lib`, so that commands can name paths in it. */
  async ownFolder(folder: string): Promise<void> {
    const own = join(this.disk, 'root', folder)
    const kept = [dirname(this.disk), ...KEPT].filter((path) => path.startsWith(`${folder}/`) && existsSync(path))
    const mounts = kept.map((path) => {
      const [from, to] = [quote(path), quote(join(own, relative(folder, path)))]
      return `if [ -d ${from} ]; then mkdir -p ${to}; elif [ ! -e ${to} ]; then install -D /dev/null ${to}; fi && mount --rbind ${from} ${to}`
    })
    await this.run([`mkdir -p ${quote(own)}`, ...mounts, `mount --rbind ${quote(own)} ${quote(folder)}`].join(' && '))
  }

  /** Runs a line of the shell. @returns its standard output @throws unless the exit code is 0 */
  run(line: string, options: CommandOptions = {}): Promise<string> {
    return this.#spawn(line, options).succeeded(options.timeoutMs)
  }

  /** Runs a line of the shell that may fail. */
  attempt(line: string, options: CommandOptions = {}): Promise<Finished> {
    return this.#spawn(line, options).finished(options.timeoutMs)
  }

  /** Starts one command that keeps running, without waiting for anything. It may begin with `NAME=value`. */
  start(line: string, options: Pick<CommandOptions, 'env'> = {}): Running {
    this.#daemon = this.#spawn(`exec env ${line}`, options)
    return this.#daemon
  }

  /** Sends a request from this host. @param options - further words for `curl`, such as `['-X', 'POST']` @throws if there is no response */
  async http(url: string, options: readonly string[] = []): Promise<HttpResponse> {
    const words = ['curl', '--silent', '--show-error', '--globoff', '--include', '--max-time', '30', '-H', 'Expect:']
    const output = await this.run([...words, ...options, url].map(quote).join(' '))
    const headEnd = output.indexOf('\r\n\r\n')
    const [statusLine = '', ...lines] = output.slice(0, headEnd).split('\r\n')
    const headers = lines
      .map((line) => /^(.*?): *(.*)/.exec(line) ?? [])
      .map(([, name = '', value = '']) => [name.toLowerCase(), value] as const)
    return {
      status: Number(statusLine.split(' ')[1]),
      headers: Object.fromEntries(headers),
      body: output.slice(headEnd + 4)
    }
  }

  /** The body of a response. @throws unless the status is 200 */
  async json<T>(url: string, options?: readonly string[]): Promise<T> {
    const { status, body } = await this.http(url, options)
    if (status !== 200) throw new Error(`${url} on ${this.name} answers ${status}: ${body}`)
    return JSON.parse(body) as T
  }

  /** Asks the DNS server of this host's agent. @returns the addresses of each name, which are none if the name is unknown */
  async dns(names: readonly string[], type: 'A' | 'AAAA' = 'A'): Promise<string[][]> {
    return JSON.parse(await this.run(['node', '-e', DNS_QUERY, type, ...names].map(quote).join(' '))) as string[][]
  }

  /** Drops the TCP and UDP packets that other hosts send to this port, also those of open connections. It needs `nft`. */
  async block(port: number): Promise<void> {
    const rule = `iifname != lo meta l4proto { tcp, udp } th dport ${port} drop`
    const input = `table inet block${port} { chain own { type filter hook input priority filter; ${rule}; }; }`
    await this.run('nft -f -', { input })
  }

  async unblock(port: number): Promise<void> {
    await this.run(`nft delete table inet block${port}`)
  }

  #spawn(line: string, { env, input }: CommandOptions): Running {
    return new Running({ name: this.name, enter: this.#enter, line, env: { ...this.env, ...env }, input })
  }
}
