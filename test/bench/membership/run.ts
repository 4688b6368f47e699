/**
 * How long it takes until all agents of a group know that one of them was killed, hangs, left or joined; and whether
 * they list a live agent as failed while other programs need all processors. Beside it Serf, if `SERF_BIN` names its
 * program.
 *
 *   node --conditions=quorate-source test/bench/membership/run.ts [--short]
 *
 * `test/bench/run.ts` calls `runMembershipBench`.
 *
 * It runs 20 agents, and repeats each fault five times. All others must know of a `kill -9` within 1.5 s, of a SIGSTOP
 * within 4 s, and of a leave within 0.5 s. A member may cost 2 KiB of memory. In the last phase, all processors are
 * busy for 5 minutes, and no live agent may be listed as failed.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { cpus, tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { until } from '../../e2e/support/daemon.ts'
import { printMachine } from '../support/machine.ts'
import { withSpread } from '../support/statistics.ts'
import { type Agent, type Change, end, type StartAgent, startQuorate, startSerf } from './agents.ts'
import { bytesPerMember } from './memory.ts'

export interface MembershipBenchOptions {
  /** @default 20 */
  readonly agents?: number
  /** How often each kind of change is made. @default 5 */
  readonly rounds?: number
  /** How long all processors are busy; 0 to leave this out. @default 300 */
  readonly loadSeconds?: number
}

export const shortMembership: MembershipBenchOptions = { agents: 4, rounds: 1, loadSeconds: 3 }

class Group {
  readonly #start: StartAgent
  readonly #agents = new Map<string, Agent>()
  readonly changes: Change[] = []
  #started = 0

  constructor(start: StartAgent) {
    this.#start = start
  }

  /** Starts one more agent, which joins through the first. @returns its name */
  async add(): Promise<string> {
    const name = `agent-${this.#started++}`
    const [first] = this.#agents.values()
    this.#agents.set(name, await this.#start(name, first?.address, (change) => void this.changes.push(change)))
    return name
  }

  agent(name: string): Agent {
    return this.#agents.get(name)!
  }

  /** Resolves once all other agents list `subject` so. @returns when the last of them did */
  async allSee(subject: string, status: string): Promise<number> {
    const observers = [...this.#agents.keys()].filter((name) => name !== subject)
    return await until(
      `all list ${subject} as ${status}`,
      () => {
        const last = new Map<string, Change>()
        for (const change of this.changes) if (change.subject === subject) last.set(change.observer, change)
        if (observers.some((observer) => last.get(observer)?.status !== status)) return undefined
        return Math.max(...observers.map((observer) => last.get(observer)!.atMs))
      },
      120_000,
      10
    )
  }

  async remove(name: string): Promise<void> {
    const agent = this.agent(name)
    this.#agents.delete(name)
    await end(agent)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#agents.values()].map(end))
  }
}

export async function runMembershipBench(options: MembershipBenchOptions = {}): Promise<void> {
  const { agents = 20, rounds = 5, loadSeconds = 300 } = options
  console.log(`membership: ${agents} agents, each in a process of its own; ms until all others know of a change`)
  await printMachine(tmpdir())
  console.log(`  memory for each member: ${Math.round(await bytesPerMember())} bytes`)
  const serf = process.env.SERF_BIN
  if (serf === undefined) console.log('  without Serf: SERF_BIN does not name its program')
  const programs: [string, StartAgent][] = [['Quorate', startQuorate]]
  if (serf !== undefined) programs.push(['Serf', startSerf(serf)])
  for (const [name, start] of programs) await measure(name, new Group(start), agents, rounds, loadSeconds)
}

async function measure(name: string, group: Group, agents: number, rounds: number, loadSeconds: number): Promise<void> {
  const times: Record<'joined' | 'killed' | 'stopped' | 'left', number[]> = {
    joined: [],
    killed: [],
    stopped: [],
    left: []
  }
  try {
    for (let i = 1; i < agents; i++) await group.add()
    for (let i = 0; i < 3 * rounds; i++) {
      const subject = await group.add()
      const { process: child } = group.agent(subject)
      const known = await group.allSee(subject, 'alive')
      const changes = group.changes.filter((change) => change.subject === subject && change.status === 'alive')
      times.joined.push(known - Math.min(...changes.map(({ atMs }) => atMs)))
      // The agent has not been part of the group for long: its links and probes must have settled.
      await delay(3000)
      const startMs = Date.now()
      const fault = (['killed', 'stopped', 'left'] as const)[i % 3]!
      if (fault === 'killed') child.kill('SIGKILL')
      else if (fault === 'stopped') child.kill('SIGSTOP')
      else group.agent(subject).leave()
      times[fault].push((await group.allSee(subject, fault === 'left' ? 'left' : 'failed')) - startMs)
      await group.remove(subject)
    }
    for (const [fault, timesMs] of Object.entries(times)) console.log(`  ${name}, ${fault}: ${withSpread(timesMs)}`)
    if (loadSeconds === 0) return
    const alarms = await falseAlarms(group, loadSeconds)
    console.log(`  ${name}, live agents listed as failed in ${loadSeconds} s of full load: ${alarms}`)
  } finally {
    await group.close()
  }
}

/** Keeps all processors busy. @returns how often an agent listed another one as failed */
async function falseAlarms(group: Group, seconds: number): Promise<number> {
  const load: ChildProcess[] = []
  const before = group.changes.length
  try {
    for (let i = 0; i < cpus().length; i++) load.push(spawn(process.execPath, ['-e', 'for (;;);']))
    await delay(seconds * 1000)
  } finally {
    for (const child of load) child.kill('SIGKILL')
  }
  return group.changes.slice(before).filter(({ status }) => status === 'failed').length
}

if (import.meta.main) {
  const { values } = parseArgs({ options: { short: { type: 'boolean' } } })
  await runMembershipBench(values.short === true ? shortMembership : {})
}
