/**
 * A closed internet on the test bed (`../e2e/support/hosts.ts`): a DHT of go-libp2p servers, delegated routers, real Kubo daemons, and peers
 * behind NAT. The Go program in `network/` runs the servers and delays every packet. The addresses look public, but no interface leads to
 * the machine, and every default address of Kubo and Quorate is replaced.
 *
 * @example
 * ```ts
 * await using lab = await Lab.create({ servers: 100 })
 * const peer = await lab.peer('peer')
 * await peer.start()
 * const cid = (await peer.host.run('echo hello > file && quorate-ctl add -Q file')).trim()
 * await until('it is announced', async () => (await lab.providerRecords(cid)).length > 0)
 * const stranger = await lab.kubo('stranger')
 * await stranger.run(`ipfs cat ${cid}`)
 * ```
 */

import { once } from 'node:events'
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { run } from '../e2e/support/daemon.ts'
import { Bed, type Host, type HostInit, skipWithoutFirewall, skipWithoutTun } from '../e2e/support/hosts.ts'
import { NO_OUTSIDE_SERVICES, NO_TELEMETRY } from '../e2e/support/kubo.ts'
import { outsideProgram } from '../e2e/support/outside-programs.ts'
import { quote, type Running } from '../e2e/support/running.ts'

const go = outsideProgram('go')
const ipfs = outsideProgram('ipfs')

/** The option `skip` of a test in the lab: the reason, or false. */
export const skipWithoutLab = async (): Promise<string | false> =>
  go.skip || ipfs.skip || (await skipWithoutFirewall()) || (await skipWithoutTun())

/** The gateway of all hosts, which have the addresses 44.1.0.1, 44.2.0.1, and so on. The servers and routers are in 80.0.0.0/4 and 96.0.0.0/6. */
const CORE = '44.0.0.1'

/** Every packet from or to a host passes the device `wire` once. */
const CORE_SETUP = [
  'ip tuntap add dev wire mode tun vnet_hdr',
  'ip link set wire up txqueuelen 10000',
  'ip route add local 80.0.0.0/4 dev lo',
  'ip route add local 96.0.0.0/6 dev lo',
  'ip route add default dev wire table 7',
  `ip rule add priority 10 to ${CORE} lookup local`,
  'ip rule add priority 20 iif eth0 lookup 7',
  'ip rule add priority 30 iif lo to 44.0.0.0/8 lookup 7',
  'ip rule add priority 40 lookup local',
  'ip rule delete priority 0',
  'cd /proc/sys/net/ipv4',
  'echo 1 | tee ip_forward conf/wire/accept_local',
  // With early demultiplexing, the kernel does not forward a packet for one of its own connections.
  'echo 0 | tee ip_early_demux conf/*/rp_filter'
].join(' && ')

export interface LabInit {
  /** From 30 to 5000. A fifth are dead, two of fifteen are slow, and a tenth come and go. */
  readonly servers: number
  /** @default `QUORATE_SEED`, or 1 */
  readonly seed?: number
}

export interface Server {
  /** A round trip takes 30 to 200 ms, and to a slow server 1 to 3 s. A dead one is in the routing tables, but its packets are lost. */
  readonly kind: 'good' | 'churning' | 'slow' | 'dead'
  readonly id: string
  /** Without the peer ID. */
  readonly multiaddr: string
}

interface World {
  readonly servers: readonly Server[]
  /** URLs. `empty` knows nothing, `hanging` never answers a request, and `dead` never accepts a connection. */
  readonly routers: Readonly<Record<'empty' | 'hanging' | 'dead', string>>
}

export interface ProviderRecord {
  /** The peer ID of the server that holds the record. */
  readonly server: string
  readonly provider: string
  /** The public addresses of the provider that the server knows. */
  readonly multiaddrs: readonly string[]
}

/** One of the 20 servers that are closest to the ID of a peer. */
export interface Neighbour extends Pick<Server, 'kind'> {
  /** Whether the peer has looked up its own ID at this server. */
  readonly wasAsked: boolean
  /** The addresses of the peer that the server knows. */
  readonly multiaddrs: readonly string[]
}

/** What one public address has caused since the lab started. */
export interface Traffic {
  /** Packets that ask for a TCP connection, with the repeated ones. */
  readonly dials: number
  /** With DHT servers. */
  readonly connections: number
  readonly openConnections: number
  /** To DHT servers, by type, such as `FIND_NODE`, `GET_PROVIDERS` and `ADD_PROVIDER`. */
  readonly requests: Readonly<Record<string, number>>
  /** The different keys of its provider records. */
  readonly announcedKeys: number
  /** To the empty and the hanging router. */
  readonly routerRequests: number
}

export interface PeerInit extends Pick<HostInit, 'programs'> {
  /** `open`: 1:1 NAT that lets port 4001 in. `closed`: NAT that lets nothing in. `none`: the host has the public address. @default 'open' */
  readonly nat?: 'open' | 'closed' | 'none'
  /** Further keys of `ipfs_connector.embedded`. By default, only `bootstrap_multiaddress` and `routers` (the dead and the empty one) are set. */
  readonly embedded?: object
}

export interface LabPeer {
  readonly host: Host
  /** The public address. */
  readonly address: string
  /** Starts the daemon, and waits until it serves. */
  start(): Promise<Running>
  /** The peer ID of its IPFS node. The daemon must run. */
  nodeId(): Promise<string>
  /** Gives a peer with `nat: 'open'` another public address, and tells neither the peer nor the servers. */
  move(): Promise<void>
}

export class Lab {
  readonly bed: Bed
  readonly servers: World['servers']
  readonly routers: World['routers']
  /** Three good servers and a dead one, with their peer IDs. */
  readonly bootstrap: readonly string[]
  /** The host of the Go program. */
  readonly #core: Host
  readonly #program: string
  readonly #hosts: Host[] = []
  #addressCount = 0

  private constructor(bed: Bed, core: Host, program: string, { servers, routers }: World) {
    this.bed = bed
    this.#core = core
    this.#program = program
    this.servers = servers
    this.routers = routers
    this.bootstrap = [...this.multiaddrsOf('good').slice(0, 3), ...this.multiaddrsOf('dead').slice(0, 1)]
  }

  static async create({ servers, seed = Number(process.env.QUORATE_SEED ?? 1) }: LabInit): Promise<Lab> {
    const program = await buildNetwork()
    const bed = await Bed.create()
    try {
      const core = await bed.host('core', { internet: `${CORE}/8` })
      await core.run(CORE_SETUP)
      await core.start(`${quote(program)} -servers ${servers} -seed ${seed}`).logged('The lab is ready')
      return new Lab(bed, core, program, await ask<World>(core, 'world'))
    } catch (error) {
      await bed.close()
      throw error
    }
  }

  /** The addresses of all servers of one kind, with their peer IDs. */
  multiaddrsOf(kind: Server['kind']): string[] {
    return this.servers.filter((server) => server.kind === kind).map(({ multiaddr, id }) => `${multiaddr}/p2p/${id}`)
  }

  /** Adds a host with a public address. A round trip between two hosts takes 40 ms. */
  async host(name: string, init: Pick<HostInit, 'programs'> = {}): Promise<Host> {
    return await this.#connect(await this.bed.host(name, this.#nextInterface(), init))
  }

  /** Adds a host on which `quorate-service init` has run. */
  async peer(name: string, { nat = 'open', embedded, ...init }: PeerInit = {}): Promise<LabPeer> {
    const outer = nat === 'none' ? await this.host(name, init) : await this.#router(name, nat === 'open')
    const host =
      nat === 'none' ? outer : await this.bed.host(name, { [name]: '10.0.0.2/24' }, { ...init, gateway: outer })
    delete host.env.CLUSTER_EMBEDDED_NETWORK
    await host.run('quorate-service init')
    await editJson(host.file('.quorate', 'service.json'), (settings: { ipfs_connector: { embedded: object } }) => {
      const replaced = { bootstrap_multiaddress: this.bootstrap, routers: [this.routers.dead, this.routers.empty] }
      Object.assign(settings.ipfs_connector.embedded, replaced, embedded)
    })
    const start = (): Promise<Running> => {
      if (!this.#hosts.includes(host)) this.#hosts.push(host)
      return host.start('quorate-service daemon').ready()
    }
    const nodeId = async (): Promise<string> =>
      (await host.json<{ ipfs: { id: string } }>('http://127.0.0.1:9094/id')).ipfs.id
    const move = async (): Promise<void> => {
      const { internet } = this.#nextInterface()
      peer.address = internet.split('/')[0]!
      await outer.run(`ip address flush dev eth0 && ip address add ${internet} dev eth0`)
      await outer.run(`nft add rule ip router arriving ip daddr ${peer.address} tcp dport 4001 dnat to 10.0.0.2:4001`)
      await this.#connect(outer)
    }
    const peer = { host, address: outer.address, start, nodeId, move }
    return peer
  }

  /**
   * Adds a public host with the command `ipfs` and a running Kubo. It is a client of the DHT, so no lookup of a peer leads to it.
   *
   * @param config - sections that replace those of its configuration. It announces nothing without `Provide`.
   */
  async kubo(name: string, config: object = {}): Promise<Host> {
    const host = await this.host(name)
    await symlink(ipfs.command[0]!, join(host.disk, 'bin', 'ipfs'))
    Object.assign(host.env, NO_TELEMETRY)
    await host.run('ipfs init')
    await editJson(host.file('.ipfs', 'config'), (settings: object) => {
      Object.assign(settings, { Provide: { Enabled: false } }, NO_OUTSIDE_SERVICES, {
        Addresses: { Swarm: ['/ip4/0.0.0.0/tcp/4001'], API: '/ip4/127.0.0.1/tcp/5001' },
        Bootstrap: this.bootstrap,
        Routing: { Type: 'dhtclient', DelegatedRouters: [] },
        Swarm: { DisableNatPortMap: true },
        ...config
      })
    })
    this.#hosts.push(host)
    await host.start('ipfs daemon').logged('Daemon is ready')
    return host
  }

  /** Loses all packets from and to a public address, and tells neither side. */
  async cut({ address }: { readonly address: string }): Promise<void> {
    await ask(this.#core, `cut/${address}`)
  }

  async restore({ address }: { readonly address: string }): Promise<void> {
    await ask(this.#core, `restore/${address}`)
  }

  providerRecords(cid: string): Promise<ProviderRecord[]> {
    return ask(this.#core, `providers/${cid}`)
  }

  async neighboursOf(peer: LabPeer): Promise<Neighbour[]> {
    return await ask(this.#core, `neighbours/${await peer.nodeId()}`)
  }

  /** The multihashes whose providers a host has looked up, in hexadecimal. */
  lookedUp({ address }: { readonly address: string }): Promise<string[]> {
    return ask(this.#core, `looked-up/${address}`)
  }

  /**
   * Lets a new client of go-libp2p on this host find the provider of each CID, and connect to it within a minute.
   *
   * @returns the reason for each CID that has failed
   */
  async resolve(host: Host, cids: readonly string[]): Promise<Record<string, string>> {
    // Not the bootstrap nodes of the peers, which always know their addresses.
    const servers = this.multiaddrsOf('good').slice(-3)
    const command = `${quote(this.#program)} -read ${servers.join(',')} ${cids.join(' ')}`
    return JSON.parse(await host.run(command, { timeoutMs: 60_000 + 5_000 * cids.length })) as Record<string, string>
  }

  /** The peer IDs of the servers that were sent a record of this name, such as `k51…`. */
  nameHolders(name: string): Promise<string[]> {
    return ask(this.#core, `name/${name}`)
  }

  traffic({ address }: { readonly address: string }): Promise<Traffic> {
    return ask(this.#core, `traffic/${address}`)
  }

  /** Writes the log of the last daemon of each host to `NAME.log` in this folder. */
  async saveLogs(folder: string): Promise<void> {
    await mkdir(folder, { recursive: true })
    for (const host of [this.#core, ...this.#hosts]) await writeFile(join(folder, `${host.name}.log`), host.daemon.log)
  }

  /** Kills all processes of the lab, and deletes their folders. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.bed.close()
  }

  #nextInterface(): { internet: string } {
    return { internet: `44.${++this.#addressCount}.0.1/32` }
  }

  async #router(inside: string, isOpen: boolean): Promise<Host> {
    const router = await this.bed.router(`${inside}-nat`, {
      outside: this.#nextInterface(),
      inside: { [inside]: '10.0.0.1/24' },
      publish: isOpen ? { 4001: '10.0.0.2:4001' } : {}
    })
    return await this.#connect(router)
  }

  async #connect(host: Host): Promise<Host> {
    await host.run(`ip route replace default via ${CORE} dev eth0 onlink`)
    return host
  }
}

/** Go downloads the modules once, and compiles only what has changed. @returns the path of the program */
async function buildNetwork(): Promise<string> {
  const source = fileURLToPath(new URL('network', import.meta.url))
  const program = fileURLToPath(new URL('../../node_modules/.cache/lab/network', import.meta.url))
  const words = ['build', '-C', source, '-trimpath', '-buildvcs=false', '-o', program]
  const { code, stderr } = await run(go.command, words, { env: { CGO_ENABLED: '0' }, timeoutMs: 600_000 })
  if (code !== 0) throw new Error(`The program in ${source} could not be built: ${stderr}`)
  return program
}

async function ask<T>(core: Host, path: string): Promise<T> {
  const request = get({ socketPath: core.file('lab.sock'), path: `/${path}`, agent: false })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  const body = await text(response)
  if (response.statusCode !== 200) throw new Error(`The lab answers ${path} with ${response.statusCode}: ${body}`)
  return JSON.parse(body) as T
}

async function editJson<T>(file: string, edit: (value: T) => void): Promise<void> {
  const value = JSON.parse(await readFile(file, 'utf8')) as T
  edit(value)
  await writeFile(file, JSON.stringify(value))
}
