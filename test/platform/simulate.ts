/**
 * Runs a test on a simulated platform, where a seed decides every delay and every random number. The test starts
 * daemons and commands with the usual helpers, and they run the built programs inside this process.
 * `test/platform/README.md` describes what is simulated.
 */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { join } from 'node:path'
import { replaceAsyncFiles } from './async-files.ts'
import { replaceDisk } from './disk.ts'
import type { Machine } from './machine.ts'
import { closeParsers, replaceNetwork } from './network.ts'
import { cacheOf, caches } from './page-cache.ts'
import { type Loose, patch } from './patch.ts'
import { processes, replaceProcesses } from './processes.ts'
import { loadPrograms } from './programs.ts'
import { replaceRandomness } from './randomness.ts'
import { isSimulating, Kernel, kernel, setKernel, Thread } from './scheduler.ts'
import { dropSockets, resetConnections } from './tcp.ts'
import { replaceTime } from './time.ts'

export interface Simulated<T> {
  readonly value: T
  /** A hash of all events. Two runs of the same test, seed and build have the same trace. */
  readonly trace: string
  readonly taskCount: number
  readonly elapsedMs: number
}

const CRASHES = ['uncaughtException', 'unhandledRejection'] as const
let installed: Promise<void> | undefined

async function install(): Promise<void> {
  replaceProcesses(await loadPrograms())
  for (const replace of [replaceTime, replaceRandomness, replaceNetwork, replaceDisk, replaceAsyncFiles]) replace()
  patch(os, { tmpdir: () => kernel.folder })
  syncBuiltinESMExports()
}

/** A simulation that a test drives in several steps. Between two steps, its time stands still. */
export interface Simulation {
  readonly kernel: Kernel
  /** Runs the simulation until `step` has settled. */
  run<T>(step: () => T | Promise<T>): Promise<T>
  /** Ends all its processes and deletes all its files. */
  end(): Promise<void>
}

/** Replaces the real platform for the time of `work`. */
async function within<T>(own: Kernel, work: () => T | Promise<T>): Promise<T> {
  if (isSimulating) throw new Error('A simulation is running already')
  // An uncaught error ends only the simulated process in which it happens.
  const listeners = CRASHES.map((name) => process.rawListeners(name))
  for (const name of CRASHES) process.removeAllListeners(name).on(name, (error: unknown) => own.current.onError(error))
  setKernel(own)
  try {
    return await work()
  } finally {
    setKernel(undefined)
    for (const [at, name] of CRASHES.entries()) {
      process.removeAllListeners(name)
      for (const listener of listeners[at]!) process.on(name, listener as Loose)
    }
  }
}

export async function beginSimulation(seed: number): Promise<Simulation> {
  installed ??= install()
  await installed
  if (isSimulating) throw new Error('A simulation is running already')
  const own = new Kernel(seed, mkdtempSync(join(os.tmpdir(), 'quorate-sim-')))
  mkdirSync(join(own.folder, '.inodes'))
  const tester = await within(own, () => new Thread(own.machine('test')))

  async function run<T>(step: () => T | Promise<T>): Promise<T> {
    let outcome: PromiseSettledResult<T> | undefined
    own.current = tester
    tester.onError = (reason) => (outcome ??= { status: 'rejected', reason })
    own.after(0, 'start', () => void Promise.allSettled([step()]).then(([result]) => (outcome ??= result)))
    if (!(await own.runUntil(() => outcome !== undefined)))
      throw new Error('The test waits for something that is not simulated')
    if (outcome!.status === 'rejected') throw outcome!.reason
    return outcome!.value
  }

  async function end(): Promise<void> {
    for (const thread of own.threads) if (thread !== tester) thread.end()
    // The test's HTTP agents outlive the simulation, and would keep its sockets.
    own.after(0, 'end', () => dropSockets(), tester)
    own.after(1, 'end', () => tester.end(), null)
    let isClean = false
    own.after(1000, 'end', () => (isClean = true), null)
    await own.runUntil(() => isClean)
    for (const cache of caches().values()) cache.close()
    closeParsers()
  }

  return {
    kernel: own,
    run: (step) => within(own, () => run(step)),
    end: () => within(own, end).finally(() => rmSync(own.folder, { recursive: true, force: true }))
  }
}

/**
 * Runs `test` in a simulation of its own. Only one simulation can run at a time.
 *
 * @param onTask - receives a line for each event
 */
export async function simulate<T>(
  seed: number,
  test: () => Promise<T>,
  onTask?: (line: string) => void
): Promise<Simulated<T>> {
  const { kernel: own, run, end } = await beginSimulation(seed)
  own.onTask = onTask
  try {
    return { value: await run(test), trace: own.trace, taskCount: own.taskCount, elapsedMs: own.nowMs }
  } finally {
    await end()
  }
}

/** Returns the machine of a daemon. Its fields inject faults. */
export const machineOf = ({ folder }: { readonly folder: string }): Machine => kernel.machine(folder)

/**
 * Makes the links between a machine and the `others` lose large packets.
 *
 * @param direction - as seen from `machine`
 * @returns a function that repairs the links
 */
export function loseLargePackets(
  machine: Machine,
  others: readonly Machine[],
  direction: 'out' | 'in' | 'both' = 'both'
): () => void {
  const far = others.filter((other) => other !== machine)
  const links = [
    ...(direction === 'in' ? [] : far.map((other) => [machine, other] as const)),
    ...(direction === 'out' ? [] : far.map((other) => [other, machine] as const))
  ]
  for (const [from, to] of links) from.losesLargePacketsTo.add(to)
  return () => {
    for (const [from, to] of links) from.losesLargePacketsTo.delete(to)
  }
}

/** Gives the machines a round trip of 80 ms, and lets the time pass in which their peers measure it. */
export async function moveApart(daemons: readonly { readonly folder: string }[]): Promise<void> {
  const near = daemons.map(machineOf).filter(({ latencyMs }) => latencyMs < 20)
  for (const machine of near) machine.latencyMs = 20
  if (near.length > 0) await new Promise((resolve) => setTimeout(resolve, 35_000))
}

/**
 * Cuts the power of machines at the same moment. Their processes end without a word to anybody, and their disks lose
 * writes that were not synced. A machine is on again when a process is started on it.
 *
 * @param losesAll - whether all those writes are lost. Otherwise the seed chooses some that survive
 */
export async function cutPower(machines: readonly Machine[], losesAll = false): Promise<void> {
  for (const machine of machines) {
    machine.isOn = false
    machine.bootCount++
  }
  for (const child of processes().values()) if (machines.includes(child.thread.machine)) child.kill('SIGKILL')
  // The test and its commands would otherwise wait on connections that the machines have forgotten.
  resetConnections(machines)
  // By then, the files are closed and the parents have seen the exits.
  await new Promise((resolve) => setTimeout(resolve, 10))
  for (const machine of machines) cacheOf(machine).fail(losesAll)
}

/** Moves all clocks forward without running anything in between, as if all machines had been suspended. */
export function suspendAll(ms: number): void {
  kernel.nowMs += ms
}
