/** Two datacenters on the network of `sites.ts`, each with some servers and one client. The agents are started with the commands of the guides. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createClient, type QuorateClient } from '@quorate/client'
import { defaultPrograms, type Finished, READY, run, secret, until } from '../../e2e/support/daemon.ts'
import { type Link, type Machine, Sites } from './sites.ts'

export interface Agent {
  /** Such as `b1`, the first machine of `dc2`. */
  readonly name: string
  readonly machine: Machine
  readonly isServer: boolean
  readonly client: QuorateClient
  log: string
  process: ChildProcess | undefined
}

export interface TwoDatacentersInit {
  readonly servers: number
  readonly link: Link
  /** For the agents of one datacenter. */
  readonly env?: (datacenter: string) => NodeJS.ProcessEnv
}

export const datacenterOf = ({ machine }: Agent): string => `dc${machine.site}`

export class TwoDatacenters {
  readonly sites: Sites
  readonly agents: readonly Agent[]
  readonly agent = (name: string): Agent => this.agents.find((agent) => agent.name === name)!
  readonly #init: TwoDatacentersInit
  readonly #folder: string
  readonly #secrets = [secret(), secret()]
  readonly #wideAreaSecret = secret()

  private constructor(init: TwoDatacentersInit, sites: Sites, folder: string) {
    this.#init = init
    this.#folder = folder
    this.sites = sites
    this.agents = sites.machines.map((machine, at) => {
      const number = (at % (init.servers + 1)) + 1
      return {
        name: `${machine.site === 1 ? 'a' : 'b'}${number}`,
        machine,
        isServer: number <= init.servers,
        client: createClient({ baseUrl: `http://${machine.control}:9094`, timeoutMs: 60_000 }),
        log: '',
        process: undefined
      }
    })
  }

  static async create(init: TwoDatacentersInit): Promise<TwoDatacenters> {
    const sites = await Sites.create(init.servers + 1, init.link)
    return new TwoDatacenters(init, sites, await mkdtemp(join(tmpdir(), 'quorate-datacenters-')))
  }

  in(datacenter: string): readonly Agent[] {
    return this.agents.filter((agent) => datacenterOf(agent) === datacenter)
  }

  /** Starts agents, and waits until they serve. */
  async start(agents: readonly Agent[]): Promise<void> {
    for (const agent of agents) this.#spawn(agent)
    for (const agent of agents) {
      await until(`${agent.name} is READY`, () => agent.log.includes(READY), 90_000).catch((error: unknown) => {
        throw new Error(`${String(error)}\n${agent.log}`)
      })
    }
  }

  #spawn(agent: Agent): void {
    const { name, machine, isServer } = agent
    const { servers, env } = this.#init
    const datacenter = datacenterOf(agent)
    const neighbours = this.in(datacenter).slice(0, servers)
    const words = [
      ...(isServer ? ['-server', `-bootstrap-expect=${servers}`] : []),
      `-datacenter=${datacenter}`,
      `-node=${name}`,
      `-bind=${machine.host}`,
      `-data-dir=${join(this.#folder, name)}`,
      ...neighbours.map((neighbour) => `-retry-join=${neighbour.machine.host}`)
    ]
    const [program, ...command] = [...machine.prefix, ...defaultPrograms.service, 'agent', ...words]
    const child = spawn(program!, command, {
      env: {
        ...process.env,
        CLUSTER_SECRET: this.#secrets[machine.site - 1],
        CLUSTER_WAN_SECRET: this.#wideAreaSecret,
        CLUSTER_WAN_LISTENMULTIADDRESS: `/ip4/${machine.host}/tcp/9196`,
        CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/${machine.control}/tcp/9094`,
        CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `/ip4/${machine.control}/tcp/8500`,
        CLUSTER_RESTAPI_ANONYMOUSROLE: 'admin',
        CLUSTER_CONSUL_ANONYMOUSROLE: 'admin',
        CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: '',
        CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '',
        CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '',
        CLUSTER_DNS_LISTENMULTIADDRESS: '',
        CLUSTER_EMBEDDED_NETWORK: 'private',
        CLUSTER_EMBEDDED_LISTENMULTIADDRESS: `/ip4/${machine.host}/tcp/4001`,
        CLUSTER_MONITORPINGINTERVAL: '2s',
        ...env?.(datacenter)
      },
      stdio: ['ignore', 'pipe', 'pipe']
    })
    agent.log = ''
    agent.process = child
    const keep = (text: string): void => {
      agent.log += text
    }
    child.stdout.setEncoding('utf8').on('data', keep)
    child.stderr.setEncoding('utf8').on('data', keep)
  }

  async kill(agents: readonly Agent[]): Promise<void> {
    await Promise.all(
      agents.map(async (agent) => {
        const child = agent.process
        agent.process = undefined
        if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
        const end = once(child, 'exit')
        child.kill('SIGKILL')
        await end
      })
    )
  }

  /** Runs `quorate-ctl` for an agent. */
  ctl(name: string, ...args: string[]): Promise<Finished> {
    return run(defaultPrograms.ctl, ['--host', `/ip4/${this.agent(name).machine.control}/tcp/9094`, ...args])
  }

  async close(): Promise<void> {
    await this.kill(this.agents)
    await this.sites.close()
    await rm(this.#folder, { recursive: true, force: true })
  }
}
