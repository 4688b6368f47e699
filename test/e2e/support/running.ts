/** A command line that runs on a host of the test bed (`hosts.ts`): its output, its end, and signals to it. */

import { spawn } from 'node:child_process'
import type { Readable } from 'node:stream'
import { type Finished, READY, run, until } from './daemon.ts'

/** Makes one word for the shell. */
export const quote = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`

export interface RunningInit {
  /** The place, for error messages. */
  readonly name: string
  /** The command that runs its arguments in the namespaces. */
  readonly enter: readonly string[]
  readonly line: string
  readonly env: NodeJS.ProcessEnv
  readonly input?: string | undefined
}

export class Running {
  /** Both outputs so far, in the order of their arrival. */
  log = ''
  /** The process ID inside the bed. */
  readonly pid: Promise<string>
  readonly #init: RunningInit
  readonly #ended: Promise<Finished>
  #hasEnded = false

  constructor(init: RunningInit) {
    this.#init = init
    const [program, ...words] = init.enter
    // `nsenter` passes no signal on, so the shell reports its own process ID.
    const child = spawn(program!, [...words, 'sh', '-c', `echo $$ >&3; exec 3>&-; cd\n${init.line}`], {
      env: init.env,
      stdio: ['pipe', 'pipe', 'pipe', 'pipe']
    })
    this.pid = new Promise((resolve) => {
      ;(child.stdio[3] as Readable)
        .once('data', (line) => resolve(String(line).trim()))
        .once('close', () => resolve(''))
    })
    const output = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (part: string) => {
        output[name] += part
        this.log += part
      })
    }
    child.stdin.on('error', () => undefined).end(init.input ?? '')
    this.#ended = new Promise((resolve) => {
      child.on('close', (code) => {
        this.#hasEnded = true
        resolve({ code, ...output })
      })
    })
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** Waits until the log has this text. @throws if the process ends first */
  async logged(expected: string | RegExp, timeoutMs = 60_000): Promise<this> {
    const isThere = (): boolean =>
      typeof expected === 'string' ? this.log.includes(expected) : expected.test(this.log)
    await until('', () => isThere() || this.#hasEnded, timeoutMs).catch(() => undefined)
    if (isThere()) return this
    throw this.#error(`${this.#hasEnded ? 'ended' : `ran for ${timeoutMs} ms`} without logging ${expected}`)
  }

  /** Waits until a daemon serves. */
  ready(timeoutMs?: number): Promise<this> {
    return this.logged(READY, timeoutMs)
  }

  /** Waits for the end. @throws after the timeout, and kills the process then */
  async finished(timeoutMs = 60_000): Promise<Finished> {
    const timeout = Promise.withResolvers<undefined>()
    const timer = setTimeout(() => timeout.resolve(undefined), timeoutMs)
    const finished = await Promise.race([this.#ended, timeout.promise])
    clearTimeout(timer)
    if (finished !== undefined) return finished
    await this.#signal('SIGKILL')
    throw this.#error(`did not end within ${timeoutMs} ms`)
  }

  /** Waits for the end. @returns the standard output @throws unless the exit code is 0 */
  async succeeded(timeoutMs?: number): Promise<string> {
    const { code, stdout } = await this.finished(timeoutMs)
    if (code !== 0) throw this.#error(`ended with ${code}`)
    return stdout
  }

  /** Ends the process with a signal. @returns its exit code */
  async stop(signal: 'SIGINT' | 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<number | null> {
    await this.#signal(signal)
    return (await this.finished(30_000)).code
  }

  async #signal(signal: NodeJS.Signals): Promise<void> {
    const pid = await this.pid
    if (!this.#hasEnded) await run(this.#init.enter, ['sh', '-c', `kill -s ${signal.slice('SIG'.length)} ${pid}`])
  }

  #error(what: string): Error {
    return new Error(`\`${this.#init.line}\` on ${this.#init.name} ${what}:\n${this.log}`)
  }
}
