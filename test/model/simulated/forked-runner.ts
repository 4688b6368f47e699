/**
 * Runs simulated scripts in a child process, because a process can run only one simulation at a time. This file is
 * also the program of that child.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import type { Result } from '../runner.ts'
import type { Script } from '../script.ts'
import { SimulatedRunner } from './runner.ts'

/** Node keeps a killed peer that was in the middle of a TLS write, and from then on the later simulations too. */
const MAX_HEAP_BYTES = 2 ** 30

export class ForkedRunner {
  readonly #patienceMs: number
  #child: ChildProcess | undefined

  constructor(patienceMs: number) {
    this.#patienceMs = patienceMs
  }

  async run(script: Script): Promise<Result> {
    this.#child ??= fork(import.meta.filename, [String(this.#patienceMs)])
    const child = this.#child
    const ended = new AbortController()
    const onExit = (): void => ended.abort()
    child.once('exit', onExit).send(script)
    const [{ result, heapBytes }] = await once(child, 'message', { signal: ended.signal }).catch(() => [
      { result: { verdict: 'crash', message: 'the simulation has ended', script, logs: '' }, heapBytes: MAX_HEAP_BYTES }
    ])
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
  const runner = new SimulatedRunner(Number(process.argv[2]))
  process.on('message', (script: Script) => {
    void runner.run(script).then((result) => process.send!({ result, heapBytes: process.memoryUsage().heapUsed }))
  })
}
