/**
 * Two datacenters far from each other, in a sandbox (`../../nemesis/sandbox.ts`): each machine has a network namespace, the machines of one datacenter share
 * a bridge, and one slow link connects the two bridges. VDE's `wirefilter` delays and loses its packets, because that works on every kernel.
 *
 * Each machine also has an address that only the benchmark uses. It is never delayed, and the machines do not reach each other through it.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { run, until } from '../../e2e/support/daemon.ts'
import { whyNot } from '../../nemesis/sandbox.ts'

const SITES = [1, 2] as const
const CONTROL = 'control'

export interface Link {
  /** Of a packet in one direction. */
  readonly delayMs: number
  readonly lossPercent: number
}

export interface Machine {
  readonly site: 1 | 2
  /** What the other machines use. */
  readonly host: string
  /** What the benchmark uses. */
  readonly control: string
  /** The beginning of a command that runs on the machine. */
  readonly prefix: readonly string[]
}

const tap = (site: number): string => `wan${site}`

export class Sites {
  readonly machines: readonly Machine[]
  readonly #holders: readonly ChildProcess[]
  #wire: ChildProcess | undefined
  #socket = ''

  private constructor(holders: readonly ChildProcess[], perSite: number) {
    this.#holders = holders
    this.machines = holders.map(({ pid }, at) => {
      const site = SITES[Math.floor(at / perSite)]!
      const number = (at % perSite) + 1
      return {
        site,
        host: `10.92.${site}.${number}`,
        control: `10.93.${site}.${number}`,
        prefix: ['nsenter', `--net=/proc/${pid}/ns/net`]
      }
    })
  }

  /** Why such a network is not possible here. Undefined if it is. */
  static async missing(): Promise<string | undefined> {
    const tools = [
      ['ip', '-V'],
      ['nsenter', '--version'],
      ['vde_switch', '--version'],
      ['sh', '-c', 'command -v wirefilter'],
      ['ip', 'tuntap', 'add', 'dev', 'probe', 'mode', 'tap'],
      ['ip', 'link', 'del', 'probe']
    ]
    for (const tool of tools) {
      const reason = await whyNot(tool)
      if (reason !== undefined) return reason
    }
    return undefined
  }

  /** @param perSite - the number of machines in each datacenter */
  static async create(perSite: number, link: Link): Promise<Sites> {
    const holders = SITES.flatMap(() =>
      Array.from({ length: perSite }, () => spawn('unshare', ['--net', 'sleep', 'infinity'], { stdio: 'ignore' }))
    )
    const sites = new Sites(holders, perSite)
    const own = await readlink('/proc/self/ns/net')
    for (const { pid } of holders)
      await until('a network namespace is there', async () => (await readlink(`/proc/${pid}/ns/net`)) !== own, 10_000)
    await ip(
      [],
      [
        `link add ${CONTROL} type bridge`,
        `addr add 10.93.0.1/16 dev ${CONTROL}`,
        `link set ${CONTROL} up`,
        ...SITES.flatMap((site) => [
          `link add site${site} type bridge`,
          `link set site${site} up`,
          `tuntap add dev ${tap(site)} mode tap`,
          `link set ${tap(site)} master site${site}`,
          `link set ${tap(site)} up`
        ]),
        ...sites.machines.flatMap(({ site }, at) => [
          `link add m${at} type veth peer name eth0 netns ${holders[at]!.pid}`,
          `link set m${at} master site${site} up`,
          `link add c${at} type veth peer name eth1 netns ${holders[at]!.pid}`,
          `link set c${at} master ${CONTROL} up`,
          `link set c${at} type bridge_slave isolated on`
        ])
      ]
    )
    for (const { prefix, host, control } of sites.machines) {
      await ip(prefix, [
        'link set lo up',
        `addr add ${host}/16 dev eth0`,
        'link set eth0 up',
        `addr add ${control}/16 dev eth1`,
        'link set eth1 up'
      ])
    }
    sites.#socket = join(await mkdtemp(join(tmpdir(), 'vde-')), 's')
    const hub = ['--hub', '--tap', tap(1), '--sock', sites.#socket, '--daemon']
    const { code, stderr } = await run(['vde_switch'], hub, { timeoutMs: 10_000 })
    if (code !== 0) throw new Error(`vde_switch ended with ${code}: ${stderr}`)
    await sites.set(link)
    return sites
  }

  /** Replaces the link between the datacenters. */
  async set({ delayMs, lossPercent }: Link): Promise<void> {
    await this.#endWire()
    const words = ['-v', `${this.#socket}:tap://${tap(2)}`, '-d', String(delayMs), '-l', String(lossPercent)]
    // It ends when its standard input does.
    this.#wire = spawn('wirefilter', words, { stdio: ['pipe', 'ignore', 'ignore'] })
    await once(this.#wire, 'spawn')
  }

  /** Loses all packets between the datacenters, and tells neither side. */
  cut(): Promise<void> {
    return ip([], [`link set ${tap(2)} down`])
  }

  restore(): Promise<void> {
    return ip([], [`link set ${tap(2)} up`])
  }

  /** The time from one machine to another and back. */
  async roundTripMs(from: Machine, to: Machine): Promise<number> {
    // Nothing listens on the port, so the refusal comes after one round trip. The first one also finds the hardware address.
    const script = `const ask = () => new Promise((done) => {
      const beganMs = performance.now()
      require('node:net').connect(1, '${to.host}').on('error', () => done(performance.now() - beganMs))
    })
    ask().then(ask).then(console.log)`
    const { stdout } = await run([...from.prefix, process.execPath], ['-e', script])
    return Number(stdout)
  }

  async close(): Promise<void> {
    await this.#endWire()
    for (const holder of this.#holders) holder.kill('SIGKILL')
  }

  async #endWire(): Promise<void> {
    const wire = this.#wire
    this.#wire = undefined
    if (wire === undefined || wire.exitCode !== null) return
    const end = once(wire, 'exit')
    wire.kill('SIGKILL')
    await end
  }
}

async function ip(prefix: readonly string[], lines: readonly string[]): Promise<void> {
  const { code, stderr } = await run([...prefix, 'ip', '-batch', '-'], [], { input: `${lines.join('\n')}\n` })
  if (code !== 0) throw new Error(`Cannot set up the network: ip ended with ${code}: ${stderr.trim()}`)
}
