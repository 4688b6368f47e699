/**
 * Runs simulated scripts in a child process, because a process can run only one simulation at a time, and a bug
 * may end or block that process. This file is also the program of the child.
 */

import { type ChildProcess, fork, type StdioOptions } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import type { Result } from '../runner.ts'
import type { Script } from '../script.ts'
import { SimulatedRunner } from './runner.ts'

/** Node keeps a killed peer that was in the middle of a TLS write, and from then on the later simulations too. */
const MAX_HEAP_BYTES = 2 ** 30
/** A peer in an endless loop stops the simulated time too, so the child shows on this pipe that it still runs. */
const PULSE_FD = 3
const MAX_BLOCKED_MS = 40_000

export class ForkedRunner {
  readonly #patienceMs: number
  #child: ChildProcess | undefined

  constructor(patienceMs: number) {
    this.#patienceMs = patienceMs
  }

  async run(script: Script): Promise<Result> {
    const stdio = ['ignore', 'inherit', 'inherit', 'pipe', 'ipc'] satisfies StdioOptions
    this.#child ??= fork(import.meta.filename, [String(this.#patienceMs)], { stdio })
    const child = this.#child
    const failed = new AbortController()
    const onExit = (): void =>
      failed.abort(this.#child === child ? ['crash', 'the simulation has ended'] : ['undecided', 'the time is up'])
    const watchdog = setTimeout(() => failed.abort(['hang', 'the event loop is blocked']), MAX_BLOCKED_MS)
    const pulse = child.stdio[PULSE_FD]!.on('data', () => watchdog.refresh())
    child.once('exit', onExit).send(script)
    const [{ result, heapBytes }] = await once(child, 'message', { signal: failed.signal }).catch(() => {
      const [verdict, message] = failed.signal.reason
      return [{ result: { verdict, message, script, logs: '' }, heapBytes: MAX_HEAP_BYTES }]
    })
    clearTimeout(watchdog)
    pulse.removeAllListeners('data')
    child.off('exit', onExit)
    if (heapBytes >= MAX_HEAP_BYTES) await this.close()
    return result
  }

  async close(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }
}

if (import.meta.main) {
  // Both are taken before a simulation replaces them.
  const { writeSync } = fs
  setInterval(() => writeSync(PULSE_FD, '.'), 1000).unref()
  const runner = new SimulatedRunner(Number(process.argv[2]))
  process.on('message', (script: Script) => {
    void runner.run(script).then((result) => process.send!({ result, heapBytes: process.memoryUsage().heapUsed }))
  })
}
