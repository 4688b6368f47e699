/**
 * A test bed of separate hosts. Each host has Linux namespaces of its own: its addresses, its host name and its home folder. So the programs run with their default
 * ports and settings, and a test types the commands that a user types. The only setting is `network: private`.
 *
 * No interface of the bed leads to the machine. All its processes are in one process namespace, which ends when the test's process ends for any reason.
 *
 * @example
 * ```ts
 * const bed = await Bed.create()
 * const first = await bed.host('first', { lan: '192.168.1.10/24' })
 * await first.run('quorate-service init')
 * await first.start('quorate-service daemon').ready()
 * await bed.close()
 * ```
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFile, mkdir, mkdtemp, writeFile } from 'node:fs/promises'
import { isIPv6 } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { inNamespaces, whyNoNamespaces, whyNot } from '../../nemesis/sandbox.ts'
import { defaultPrograms, type Programs } from './daemon.ts'
import { Host, SYSTEM_PATH } from './host.ts'
import { quote, Running } from './running.ts'

export type { Host } from './host.ts'
export type { Running } from './running.ts'

/** The option `skip` of a test on the bed: the reason, or false. */
export const skipWithoutHosts: string | false = (await whyNoNamespaces()) ?? false

const skipUnlessWorks = async (line: string): Promise<string | false> =>
  skipWithoutHosts || ((await whyNot(inNamespaces(['env', `PATH=${SYSTEM_PATH}`, 'sh', '-c', line]))) ?? false)

/** The same for a test that blocks ports or has a router. */
export const skipWithoutFirewall = (): Promise<string | false> =>
  skipUnlessWorks(`nft 'table ip probe { chain out { type nat hook postrouting priority srcnat; masquerade; }; }'`)

/** The same for a test with a slow link. */
export const skipWithoutSlowLinks = (): Promise<string | false> =>
  skipUnlessWorks('vde_switch --version && command -v wirefilter && ip tuntap add dev probe mode tap')

/** The same for a test whose own program carries the packets. */
export const skipWithoutTun = (): Promise<string | false> => skipUnlessWorks('ip tuntap add dev probe mode tun')

/** The addresses of a host, with prefix lengths, by the name of their network. Each network is one switch, and one interface: `eth0`, `eth1`, and so on. */
export type Interfaces = Readonly<Record<string, string | readonly string[]>>

export interface HostInit {
  /** The router of the default route. Without one, packets to other networks are lost without an answer, as they are behind a firewall. */
  readonly gateway?: Host
  /** @default the programs that the test runner has packed */
  readonly programs?: Programs
}

export interface RouterInit {
  /** One network. Connections from the inside leave with this address. */
  readonly outside: Interfaces
  readonly inside: Interfaces
  /** `address:port` on the inside, by TCP port on the outside. No other connection gets in. */
  readonly publish?: Readonly<Record<number, string>>
}

export interface SlowLink {
  /** Loses all packets, and tells neither side. */
  cut(): Promise<void>
  restore(): Promise<void>
}

/** No interface has this hardware address. */
const NOWHERE = '02:00:00:00:00:00'

export class Bed {
  /** Holds the home folders. It is deleted with the bed. */
  readonly folder: string
  readonly #owner: ChildProcess
  readonly #enter: readonly string[]
  readonly #switches = new Map<string, Promise<string>>()
  readonly #gateways = new Map<Host, string>()
  #linkCount = 0

  private constructor(folder: string, owner: ChildProcess, pid: string) {
    this.folder = folder
    this.#owner = owner
    const user = process.getuid?.() === 0 ? [] : ['--user', '--preserve-credentials']
    this.#enter = ['nsenter', `--target=${pid}`, ...user, '--net', '--mount', `--pid=/proc/${pid}/ns/pid_for_children`]
  }

  /** A bed that is closed when the test ends. */
  static async of(test: TestContext): Promise<Bed> {
    const bed = await Bed.create()
    test.after(() => bed.close())
    return bed
  }

  static async create(): Promise<Bed> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-hosts-'))
    await writeFile(join(folder, 'hosts'), '127.0.0.1 localhost\n::1 localhost\n')
    // The first process ends when its input closes. The outer shell has a session of its own, so it outlives a killed test and deletes the folder.
    const first = `mount --bind "$0/hosts" /etc/hosts && { [ ! -e /etc/resolv.conf ] || mount --bind /dev/null /etc/resolv.conf; } && echo ready && cat`
    const outer = `exec 3<&0; ${inNamespaces(['sh', '-c', first, folder]).map(quote).join(' ')} <&3 & echo $!; wait; rm -rf ${quote(folder)}`
    const owner = spawn('sh', ['-c', outer], { stdio: ['pipe', 'pipe', 'inherit'], detached: true })
    const lines: string[] = []
    for await (const line of createInterface(owner.stdout)) if (lines.push(line) === 2) break
    if (!lines.includes('ready')) throw new Error('The namespaces of the test bed could not be created')
    owner.stdout.resume()
    return new Bed(folder, owner, lines.find((line) => line !== 'ready')!)
  }

  /** Adds a host. All hosts resolve its name to its first address. */
  async host(name: string, interfaces: Interfaces, init: HostInit = {}): Promise<Host> {
    const disk = join(this.folder, name)
    const bin = join(disk, 'bin')
    await mkdir(join(disk, 'home'), { recursive: true })
    await mkdir(bin)
    for (const program of ['service', 'ctl'] as const) {
      const command = (init.programs ?? defaultPrograms)[program].map(quote).join(' ')
      await writeFile(join(bin, `quorate-${program}`), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 })
    }

    const pid = await this.#shell('exec sleep infinity', ['unshare', '--net', '--uts', '--mount']).pid
    const networks = Object.entries(interfaces).map(([network, own]) => ({ network, addresses: [own].flat() }))
    const host = new Host({
      name,
      disk,
      addresses: networks.flatMap(({ addresses }) => addresses.map((address) => address.split('/')[0]!)),
      enter: [...this.#enter, 'nsenter', `--target=${pid}`, '--net', '--uts', '--mount'],
      path: [bin, dirname(process.execPath), SYSTEM_PATH].join(delimiter)
    })

    const commands = [`hostname ${quote(name)}`, 'ip link set lo up']
    for (const [at, { network, addresses }] of networks.entries()) {
      const bridge = await this.#switch(network)
      const link = `link${this.#linkCount++}`
      await this.#shell(`ip link add ${link} up master ${bridge} type veth peer name eth${at} netns ${pid}`).succeeded()
      for (const address of addresses) {
        commands.push(`ip address add ${address} dev eth${at} ${address.includes(':') ? 'nodad' : ''}`)
      }
      commands.push(`ip link set eth${at} up`)
    }
    await host.run([...commands, ...this.#defaultRoutes(host, init.gateway)].join(' && '))
    await this.addName(name, host.address)
    return host
  }

  /** Adds a router with NAT, as at home or on the host of containers. Its `address` is the one on the outside. It needs `nft`. */
  async router(name: string, { outside, inside, publish = {} }: RouterInit): Promise<Host> {
    const router = await this.host(name, { ...outside, ...inside })
    this.#gateways.set(router, router.addresses.at(-1)!)
    const published = Object.entries(publish).map(
      ([port, target]) => `ip daddr ${router.address} tcp dport ${port} dnat to ${target};`
    )
    const input = `table ip router {
      chain arriving { type nat hook prerouting priority dstnat; ${published.join(' ')} }
      chain leaving { type nat hook postrouting priority srcnat; oifname eth0 masquerade; ct status dnat iifname != eth0 masquerade; }
      chain passing { type filter hook forward priority filter; ct status dnat accept; iifname eth0 ct state new drop; }
      chain own { type filter hook input priority filter; iifname eth0 ct state new drop; }
    }`
    await router.run('echo 1 > /proc/sys/net/ipv4/ip_forward && nft -f -', { input })
    return router
  }

  /** Lets all hosts resolve a name. */
  addName(name: string, address: string): Promise<void> {
    return appendFile(join(this.folder, 'hosts'), `${address} ${name}\n`)
  }

  /** Connects the switches of two networks. VDE's `wirefilter` delays the packets, because that works on every kernel. @param delayMs - in each direction */
  async slowLink(from: string, to: string, delayMs: number): Promise<SlowLink> {
    const [near, far] = [`link${this.#linkCount++}`, `link${this.#linkCount++}`]
    const socket = quote(join(this.folder, near))
    const commands = [
      `ip tuntap add dev ${near} mode tap && ip link set ${near} up master ${await this.#switch(from)}`,
      `ip tuntap add dev ${far} mode tap && ip link set ${far} up master ${await this.#switch(to)}`,
      `vde_switch --hub --tap ${near} --sock ${socket} --daemon`
    ]
    await this.#shell(commands.join(' && ')).succeeded()
    // It ends when its standard input does.
    this.#shell(`sleep infinity | wirefilter -v ${socket}:tap://${far} -d ${delayMs}`)
    const set = async (state: string): Promise<void> =>
      void (await this.#shell(`ip link set ${far} ${state}`).succeeded())
    return { cut: () => set('down'), restore: () => set('up') }
  }

  /** Kills all processes of all hosts, and deletes their folders. */
  async close(): Promise<void> {
    if (this.#owner.exitCode !== null) return
    const ended = once(this.#owner, 'exit')
    this.#owner.stdin?.end()
    await ended
  }

  #defaultRoutes(host: Host, gateway: Host | undefined): string[] {
    if (gateway !== undefined) return [`ip route add default via ${this.#gateways.get(gateway) ?? gateway.address}`]
    const routers = new Set(host.addresses.map((address) => (isIPv6(address) ? 'fe80::1' : '169.254.0.1')))
    return [...routers].flatMap((router) => [
      `ip neighbour add ${router} lladdr ${NOWHERE} dev eth0`,
      `ip route add default via ${router} dev eth0 onlink`
    ])
  }

  /** The name of the bridge of a network. */
  #switch(network: string): Promise<string> {
    const bridge = `switch${this.#switches.size}`
    const created =
      this.#switches.get(network) ??
      this.#shell(`ip link add ${bridge} up type bridge mcast_snooping 0`)
        .succeeded()
        .then(() => bridge)
    this.#switches.set(network, created)
    return created
  }

  /** Starts a command line between the hosts, where the switches are. */
  #shell(line: string, wrapper: readonly string[] = []): Running {
    return new Running({ name: 'the test bed', enter: [...this.#enter, ...wrapper], line, env: { PATH: SYSTEM_PATH } })
  }
}
