/**
 * What clients cost the servers: the processor time of three servers for each pin, without clients and with 50. What
 * the servers use without requests is measured apart, and not counted for the pins. The clients run in one process
 * (`many-clients.ts`). Pins go to all servers in turn, once to peers that the cluster chooses and once to the three
 * servers.
 *
 *   node --conditions=quorate-source test/bench/clients/run.ts [--clients=50] [--pins=2000] [--rounds=3]
 *
 * `test/bench/run.ts` calls `runClientsBench`.
 *
 * The goal is that the clients add at most 10 % to the processor time for each pin.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { Agent, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { absentCid } from '../../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, secret, until } from '../../e2e/support/daemon.ts'
import { printMachine } from '../support/machine.ts'
import { cpuMsOf } from '../support/process.ts'
import { median, withSpread } from '../support/statistics.ts'

export interface ClientsBenchOptions {
  /** @default 50 */
  readonly clients?: number
  /** In each round. @default 2000 */
  readonly pins?: number
  /** @default 3 */
  readonly rounds?: number
}

export const shortClients: ClientsBenchOptions = { clients: 2, pins: 50, rounds: 1 }

const CONCURRENCY = 32
const IDLE_MS = 15_000

type Holders = 'chosen' | 'servers'

interface Figures {
  /** µs of processor time of all servers for each pin. */
  readonly chosen: readonly number[]
  readonly servers: readonly number[]
  /** The part of a processor that one server uses without requests. */
  readonly idle: number
}

export async function runClientsBench(options: ClientsBenchOptions = {}): Promise<void> {
  const { clients = 50, pins = 2_000, rounds = 3 } = options
  const clusterSecret = secret()
  const servers = await bootstrapCluster(3, { env: { CLUSTER_SECRET: clusterSecret } })
  try {
    console.log(`clients: processor time of three servers for each pin, without and with ${clients} clients`)
    await printMachine(servers[0]!.folder)
    await untilMembers(servers, servers.length)
    for (const holders of ['chosen', 'servers'] as const) await measure(servers, pins, holders, 0)
    const without = await measureAll(servers, pins, rounds)
    const { stop } = await startClients(clients, servers[0]!, clusterSecret)
    try {
      await untilMembers(servers, servers.length + clients)
      const withClients = await measureAll(servers, pins, rounds)
      console.table(
        (['chosen', 'servers'] as const).map((holders) => ({
          'pins held by': holders === 'chosen' ? 'any three members' : 'the servers',
          'µs without clients': withSpread(without[holders]),
          [`µs with ${clients} clients`]: withSpread(withClients[holders]),
          change: `${((median(withClients[holders]) / median(without[holders]) - 1) * 100).toFixed(1)} %`
        }))
      )
      const percent = ({ idle }: Figures): string => `${(idle * 100).toFixed(1)} %`
      console.log(
        `  without requests, a server uses ${percent(without)} of a processor without clients, and ${percent(withClients)} with them`
      )
    } finally {
      await stop()
    }
  } finally {
    await cleanUp(servers)
  }
}

/** Waits until each server can allocate pins to so many members. */
async function untilMembers(servers: readonly Daemon[], count: number): Promise<void> {
  for (const { name, client } of servers) {
    await until(`${name} knows the free space of ${count} members`, async () => {
      return (await client.metrics('freespace')).length >= count
    })
  }
}

async function measureAll(servers: readonly Daemon[], pins: number, rounds: number): Promise<Figures> {
  const idle = await measureIdle(servers)
  const figures = { chosen: [] as number[], servers: [] as number[], idle }
  for (let round = 0; round < rounds; round++) {
    for (const holders of ['chosen', 'servers'] as const) {
      figures[holders].push(await measure(servers, pins, holders, idle))
    }
  }
  return figures
}

async function measureIdle(servers: readonly Daemon[]): Promise<number> {
  const startMs = performance.now()
  const before = await processorMs(servers)
  await delay(IDLE_MS)
  return ((await processorMs(servers)) - before) / (performance.now() - startMs) / servers.length
}

/** @returns the processor time of all servers for a pin, in µs */
async function measure(servers: readonly Daemon[], pins: number, holders: Holders, idle: number): Promise<number> {
  const wanted = holders === 'servers' ? `&user-allocations=${servers.map(({ id }) => id).join(',')}` : ''
  const agent = new Agent({ keepAlive: true, maxSockets: CONCURRENCY })
  const startMs = performance.now()
  const before = await processorMs(servers)
  let left = pins
  const work = async (): Promise<void> => {
    while (left-- > 0) {
      const { api } = servers[left % servers.length]!
      await post(agent, `${api}/pins/${absentCid()}?replication-min=3&replication-max=3${wanted}`)
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work))
  const usedMs = (await processorMs(servers)) - before - idle * servers.length * (performance.now() - startMs)
  agent.destroy()
  return (usedMs * 1_000) / pins
}

async function post(agent: Agent, url: string): Promise<void> {
  const sent = request(url, { method: 'POST', agent }).end()
  const [response] = await once(sent, 'response')
  response.resume()
  await once(response, 'end')
  if (response.statusCode !== 200) throw new Error(`a pin was answered with ${response.statusCode}`)
}

/** The processor time of all servers since their start. */
async function processorMs(servers: readonly Daemon[]): Promise<number> {
  return await cpuMsOf(servers.map(({ pid }) => pid!))
}

async function startClients(count: number, server: Daemon, clusterSecret: string): Promise<{ stop(): Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-clients-'))
  const script = fileURLToPath(new URL('many-clients.ts', import.meta.url))
  const words = ['--conditions=quorate-source', script, folder, String(count), server.address, clusterSecret]
  const child = spawn(process.execPath, words, { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    child.stdin.end()
    await ended
    await rm(folder, { recursive: true, force: true })
  }
  const first = await Promise.race([once(child.stdout, 'data'), ended.then(() => undefined)])
  if (first !== undefined) return { stop }
  await stop()
  throw new Error('the clients did not start')
}

if (import.meta.main) {
  const number = { type: 'string' } as const
  const { values } = parseArgs({ options: { clients: number, pins: number, rounds: number } })
  await runClientsBench(
    Object.fromEntries(Object.entries(values).map(([name, value]) => [name, Number(value)])) as ClientsBenchOptions
  )
}
