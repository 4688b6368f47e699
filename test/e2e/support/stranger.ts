/**
 * An unchanged Kubo as a stranger on the test bed (`hosts.ts`). It is the only DHT server and bootstrap node of the
 * peers, and a small HTTP server beside it is their only router. Their logs show every key that a peer sends. The
 * addresses look public, but no route leaves the bed.
 */

import { readFileSync } from 'node:fs'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { CID } from 'multiformats/cid'
import { until } from './daemon.ts'
import { type Bed, type Host, skipWithoutHosts } from './hosts.ts'
import { NO_OUTSIDE_SERVICES, NO_TELEMETRY } from './kubo.ts'
import { outsideProgram } from './outside-programs.ts'
import { quote, type Running } from './running.ts'

const ipfs = outsideProgram('ipfs')

/** The option `skip` of a test with a stranger. */
export const skipWithoutStranger: string | false = skipWithoutHosts || ipfs.skip

const API = 'http://127.0.0.1:5001/api/v0'
const ROUTER = `http.createServer((request, response) => {
  console.log(request.socket.remoteAddress, request.url)
  response.writeHead(200, { 'content-type': 'application/json' }).end('{"Providers":[]}')
}).listen(80, '0.0.0.0', () => console.log('ready'))`

/** How a stranger hears of a key. The key of `FIND_NODE` may also be a peer ID, or random. */
export type Channel = 'ADD_PROVIDER' | 'GET_PROVIDERS' | 'FIND_NODE' | 'want' | 'router'

/** The types of DHT messages, by their numbers in the protocol. */
const DHT_TYPES: Readonly<Record<number, Channel>> = { 2: 'ADD_PROVIDER', 3: 'GET_PROVIDERS', 4: 'FIND_NODE' }

export interface Heard {
  readonly channel: Channel
  /** See `keyOf`. */
  readonly key: string
  /** The name of the host. */
  readonly from: string
}

/** The multihash of a CID in hexadecimal. */
export const keyOf = (cid: string): string => Buffer.from(CID.parse(cid).multihash.bytes).toString('hex')

/** Runs a Kubo on a host, with the command `ipfs`. @param config - sections that replace those of its configuration */
export async function startKubo(host: Host, config: object, env: NodeJS.ProcessEnv = {}): Promise<string> {
  await symlink(ipfs.command[0]!, join(host.disk, 'bin', 'ipfs'))
  Object.assign(host.env, NO_TELEMETRY)
  await host.run('ipfs init')
  const file = host.file('.ipfs', 'config')
  const settings = {
    ...(JSON.parse(await readFile(file, 'utf8')) as { Identity: { PeerID: string } }),
    ...NO_OUTSIDE_SERVICES,
    Addresses: { Swarm: ['/ip4/0.0.0.0/tcp/4001'], API: '/ip4/127.0.0.1/tcp/5001' },
    Swarm: { DisableNatPortMap: true },
    ...config
  }
  await writeFile(file, JSON.stringify(settings))
  await host.start('ipfs daemon', { env }).logged('Daemon is ready')
  return `/ip4/${host.address}/tcp/4001/p2p/${settings.Identity.PeerID}`
}

/** The keys of the blocks in the repository of the Kubo on a host. */
export async function keysInKubo(host: Host): Promise<Set<string>> {
  const { body } = await host.http(`${API}/refs/local`, ['-X', 'POST'])
  return new Set(Array.from(body.matchAll(/"Ref":"(\w+)"/g), ([, cid]) => keyOf(cid!)))
}

export class Stranger {
  readonly host: Host
  /** The multiaddress of Kubo, with its peer ID. */
  readonly address: string
  readonly #bed: Bed
  readonly #router: Running
  /** The names of the hosts, by their IP addresses and by the peer IDs of their IPFS nodes. */
  readonly #names = new Map<string, string>()
  /** What the first `#readBytes` of Kubo's log say. */
  readonly #told: Heard[] = []
  #readBytes = 0
  #hostCount = 1
  #wants: Running | undefined

  private constructor(bed: Bed, host: Host, address: string, router: Running) {
    this.#bed = bed
    this.host = host
    this.address = address
    this.#router = router
  }

  static async start(bed: Bed): Promise<Stranger> {
    const host = await bed.host('stranger', { internet: '44.1.0.1/8' })
    const router = await host.start(`node -e ${quote(ROUTER)}`).logged('ready')
    const config = { Routing: { Type: 'dhtserver', DelegatedRouters: [] } }
    const log = {
      GOLOG_LOG_LEVEL: 'error,dht=debug,bitswap/server/decision=debug',
      GOLOG_LOG_FMT: 'json',
      GOLOG_FILE: host.file('log')
    }
    return new Stranger(bed, host, await startKubo(host, config, log), router)
  }

  /** Adds a host whose peer has the default settings, except that its gateway is open to the stranger. */
  async peerHost(name: string, env: NodeJS.ProcessEnv = {}): Promise<Host> {
    const host = await this.#bed.host(name, { internet: `44.${++this.#hostCount}.0.1/8` })
    this.#names.set(host.address, name)
    delete host.env.CLUSTER_EMBEDDED_NETWORK
    Object.assign(host.env, {
      CLUSTER_EMBEDDED_BOOTSTRAPMULTIADDRESS: this.address,
      CLUSTER_EMBEDDED_ROUTERS: `http://${this.host.address}`,
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/8080',
      CLUSTER_GATEWAY_PUBLICURL: `http://${host.address}:8080`,
      CLUSTER_MDNSINTERVAL: '0s',
      ...env
    })
    return host
  }

  /** Calls Kubo's RPC API. @throws unless the status is 200 */
  async call(path: string): Promise<string> {
    const { status, body } = await this.host.http(`${API}/${path}`, ['-X', 'POST'])
    if (status !== 200) throw new Error(`Kubo answers ${path} with ${status}: ${body}`)
    return body
  }

  /** Connects to the IPFS node of a peer. */
  async connect(peer: Host, nodeId: string): Promise<void> {
    this.#names.set(nodeId, peer.name)
    await until(`the stranger connects to ${peer.name}`, () =>
      this.call(`swarm/connect?arg=/ip4/${peer.address}/tcp/4001/p2p/${nodeId}`)
    )
  }

  /** Asks all connected nodes for these blocks until the next call, and keeps each one that arrives. */
  async want(cids: readonly string[]): Promise<void> {
    await this.#wants?.stop()
    await until('Kubo has dropped its wants', async () => (await this.#wantlist()).size === 0)
    this.#wants = undefined
    if (cids.length === 0) return
    const urls = cids.map((cid) => `${API}/block/stat?arg=${cid}`).join(' ')
    this.#wants = this.host.start(`curl --silent -X POST --parallel --parallel-immediate --parallel-max 300 ${urls}`)
    await until('Kubo wants the blocks', async () => {
      const [wanted, stored] = [await this.#wantlist(), await keysInKubo(this.host)]
      return cids.map(keyOf).every((key) => wanted.has(key) || stored.has(key))
    })
  }

  async #wantlist(): Promise<Set<string>> {
    const { Keys } = JSON.parse(await this.call('bitswap/wantlist')) as { Keys: { '/': string }[] | null }
    return new Set(Keys?.map((link) => keyOf(link['/'])))
  }

  /** Sends GET requests to the gateway of a peer. @returns the status and the body of each response */
  async get(peer: Host, paths: readonly string[]): Promise<{ status: number; body: string }[]> {
    const requests = paths.map((path, at) => `-o answer${at} ${quote(`http://${peer.address}:8080${path}`)}`)
    const format = quote('%{urlnum} %{http_code}\n')
    const output = await this.host.run(`curl --silent --parallel --parallel-max 8 -w ${format} ${requests.join(' ')}`)
    const statuses = new Map(
      output
        .trim()
        .split('\n')
        .map((line) => line.split(' ').map(Number) as [number, number])
    )
    const answerAt = async (at: number) => ({
      status: statuses.get(at)!,
      body: await readFile(this.host.file(`answer${at}`), 'utf8')
    })
    return await Promise.all(paths.map((_, at) => answerAt(at)))
  }

  /** Everything that Kubo and the router have been told or asked so far. */
  heard(): Heard[] {
    const log = readFileSync(this.host.file('log'))
    const end = log.lastIndexOf('\n') + 1
    const lines = log.toString('utf8', this.#readBytes, end)
    this.#readBytes = end
    for (const [line] of lines.matchAll(/^.*"msg":"(?:handling message|Bitswap engine <- want).*/gm)) {
      const { type, key, cid, from } = JSON.parse(line) as { type?: number; key?: string; cid?: string; from: string }
      const channel = DHT_TYPES[type ?? -1]
      if (cid !== undefined) this.#told.push({ channel: 'want', key: keyOf(cid), from })
      else if (channel !== undefined)
        this.#told.push({ channel, key: Buffer.from(key!, 'base64').toString('hex'), from })
    }
    const asked = this.#router.log
      .matchAll(/^(\S+) \S*\/providers\/(\w+).*\n/gm)
      .map(([, from, cid]): Heard => ({ channel: 'router', key: keyOf(cid!), from: from! }))
    return [...this.#told, ...asked].map((one) => ({ ...one, from: this.#names.get(one.from) ?? one.from }))
  }

  /** Waits until a peer has sent each CID on a channel. @param after - the result of `heard` before the cause */
  async untilHeard(channel: Channel, peer: Host, cids: readonly string[], after: readonly Heard[] = []): Promise<void> {
    const count = (all: readonly Heard[], key: string): number =>
      all.filter((one) => one.key === key && one.channel === channel && one.from === peer.name).length
    await until(`${peer.name} has sent ${channel} for ${cids.join(', ')}`, () => {
      const heard = this.heard()
      return cids.map(keyOf).every((key) => count(heard, key) > count(after, key))
    })
  }
}
