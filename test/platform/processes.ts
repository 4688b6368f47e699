/**
 * `spawn`, `fork` and signals. Only Quorate's own programs can be started. A program with `--config FOLDER` runs on the
 * machine of that folder, and any other one on the machine of its parent.
 */

import childProcess from 'node:child_process'
import { EventEmitter } from 'node:events'
import { constants } from 'node:os'
import { PassThrough, Readable, Writable } from 'node:stream'
import { inspect } from 'node:util'
import { type Loose, patch, perSimulation, systemError } from './patch.ts'
import type { Programs, Scope } from './programs.ts'
import { kernel, Thread } from './scheduler.ts'
import { scopeOf } from './scope.ts'
import { Timer } from './time.ts'
import { Mailbox, workerThreads } from './workers.ts'

/** The mean time from `spawn` to the first line of the program. */
const START_MS = 50

/** The running processes, by their IDs. */
export const processes = perSimulation(() => new Map<number, Child>())

class Child extends EventEmitter {
  readonly thread: Thread
  readonly pid: number
  readonly stdout = new Readable({ read: () => undefined })
  readonly stderr = new Readable({ read: () => undefined })
  readonly stdin: Writable
  exitCode: number | null = null
  signalCode: string | null = null
  readonly #parent = kernel.current
  readonly #toParent = new Mailbox(this, kernel.current)
  readonly #toChild: Mailbox
  readonly #process: Loose
  #timeout: Timer | undefined

  constructor(programs: Programs, [file, ...args]: string[], { env, timeout, killSignal }: Loose, isForked: boolean) {
    super()
    const folder = args.includes('--config') ? args[args.indexOf('--config') + 1] : undefined
    const thread = new Thread(folder === undefined ? this.#parent.machine : kernel.machine(folder))
    thread.machine.isOn = true
    thread.skewMs = Number(env.QUORATE_TEST_CLOCK_SKEW_MS ?? 0)
    this.thread = thread
    this.pid = thread.id
    const stdin = new PassThrough()
    const shared = { argv: [process.execPath, file, ...args], env: { ...env }, stdin, kill: signalProcess }
    const start = (name: string, on: Thread, threads: object, delayMs = 1): Scope => {
      const scope = scopeOf(on, programs, shared, threads)
      scope.process.exit = (code = scope.process.exitCode) => this.#end(code ?? 0, null)
      kernel.after(kernel.jitter(delayMs), 'start', () => void programs.find(name)!(scope).catch(on.onError), on)
      return scope
    }
    thread.onError = (error) => {
      if (!thread.isAlive || this.#process.emit('uncaughtException', error)) return
      thread.print!(2, Buffer.from(`Uncaught ${inspect(error)}\n`))
      this.#end(1, null)
    }
    thread.onIdle = () => (this.#process.listenerCount('message') > 0 ? undefined : this.#process.exit())
    thread.print = (fd, bytes) => this.#toParent.run('output', () => (fd === 1 ? this.stdout : this.stderr).push(bytes))
    this.#process = start(file!, thread, workerThreads(start), START_MS).process
    this.#toChild = new Mailbox(this.#process, thread)
    // The process waits for its input as long as that is open and has a reader.
    stdin.once('resume', () => stdin.writableEnded || thread.refs.add(stdin))
    this.stdin = new Writable({
      write: (bytes, _encoding, done) => done(void this.#toChild.run('input', () => stdin.write(bytes))),
      final: (done) => done(void this.#toChild.run('input', () => thread.refs.delete(stdin.end())))
    })
    if (isForked) {
      this.#process.send = (message: unknown, done?: () => void) => {
        this.#toParent.post(asJson(message))
        done?.()
      }
      this.#parent.cleanups.add(() => this.#toChild.run('disconnect', () => this.#process.emit('disconnect')))
    }
    if (timeout) this.#timeout = new Timer('timeout', timeout, () => this.kill(killSignal))
    processes().set(this.pid, this)
    this.#parent.refs.add(this)
  }

  send(message: unknown): void {
    this.#toChild.post(asJson(message))
  }

  kill(signal = 'SIGTERM'): boolean {
    const { thread } = this
    if (!thread.isAlive) return false
    if (signal === 'SIGSTOP') thread.frozen ??= []
    else if (signal === 'SIGCONT') {
      for (const task of thread.frozen ?? []) kernel.push(task)
      thread.frozen = undefined
    } else if (signal === 'SIGKILL') this.#end(null, signal)
    else this.#toChild.run('signal', () => this.#process.emit(signal, signal) || this.#end(null, signal))
    return true
  }

  #end(code: number | null, signal: string | null): void {
    if (!this.thread.isAlive) return
    this.thread.end()
    this.#timeout?.close()
    processes().delete(this.pid)
    this.#toParent.run('exit', () => {
      Object.assign(this, { exitCode: code, signalCode: signal })
      this.stdout.push(null)
      this.stderr.push(null)
      this.#parent.refs.delete(this)
      this.emit('exit', code, signal)
    })
    this.#toParent.run('close', () => this.emit('close', code, signal))
  }
}

const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

function signalProcess(pid: number, signal: string | number = 'SIGTERM'): boolean {
  const child = processes().get(pid)
  if (child === undefined) throw systemError('ESRCH', 'kill', { errno: -constants.errno.ESRCH })
  return signal === 0 || child.kill(String(signal))
}

export function replaceProcesses(programs: Programs): void {
  const missing = (command: string): never => {
    throw systemError('ENOENT', `spawn ${command}`)
  }
  patch(childProcess, {
    spawn(command, words: string[], options = {}) {
      const at = words.findIndex((word) => !word.startsWith('--'))
      if (command !== process.execPath || programs.find(words[at] ?? '') === undefined) missing(command)
      return new Child(programs, words.slice(at), { env: process.env, ...options }, false)
    },
    fork: (file, options) => new Child(programs, [file], { env: {}, ...options }, true),
    ...{ execFile: missing, execFileSync: missing, spawnSync: missing }
  })
  patch(process, { kill: signalProcess })
}
