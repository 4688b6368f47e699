/** `node:worker_threads` for the simulated programs. */

import { EventEmitter } from 'node:events'
import type { Loose } from './patch.ts'
import { kernel, Lane, Thread } from './scheduler.ts'

/** The mean time for which a message travels between threads or processes. */
const MESSAGE_MS = 0.05

/** Delivers events to an emitter in another thread, in order. Messages wait until there is a listener for them. */
export class Mailbox {
  readonly #target: EventEmitter
  readonly #thread: Thread
  readonly #lane = new Lane()
  readonly #unheard: unknown[] = []

  constructor(target: EventEmitter, thread: Thread) {
    this.#target = target
    this.#thread = thread
    target.on('newListener', (name) => {
      if (name === 'message') for (const _each of this.#unheard) this.run('message', () => this.#deliver())
    })
  }

  run(kind: string, work: () => unknown): void {
    this.#lane.after(kernel.jitter(MESSAGE_MS), kind, () => void work(), this.#thread)
  }

  post(message: unknown, transfer: Loose[] = []): void {
    const copy = structuredClone(message, { transfer })
    this.run('message', () => {
      this.#unheard.push(copy)
      this.#deliver()
    })
  }

  #deliver(): void {
    if (this.#unheard.length > 0 && this.#target.listenerCount('message') > 0)
      this.#target.emit('message', this.#unheard.shift())
  }
}

/** A port of the thread for files. Its caller blocks until the answer comes, so both ends run in the same task. */
class InlinePort extends EventEmitter {
  other!: InlinePort
  readonly unread: unknown[] = []

  postMessage(message: unknown): void {
    if (!this.other.emit('message', message)) this.other.unread.push(message)
  }
}

/** Runs a file in a new thread. `workerThreads` is that thread's own copy of the module. */
type Start = (file: string, thread: Thread, workerThreads: object) => void

export function workerThreads(start: Start, own: object = { isMainThread: true, parentPort: null }): object {
  class Worker extends EventEmitter {
    threadId = 0
    postMessage: Mailbox['post'] = () => undefined
    readonly #parent = kernel.current
    #exit = (_code: number): void => undefined

    constructor(source: URL | string, { eval: isInline, workerData }: Loose = {}) {
      super()
      if (isInline) {
        const require = (name: string) =>
          name === 'node:worker_threads' ? { workerData } : process.getBuiltinModule(name)
        new Function('require', String(source))(require)
        return
      }
      const parent = this.#parent
      const thread = new Thread(parent.machine, parent.main)
      const parentPort = new EventEmitter()
      const [toParent, toWorker] = [new Mailbox(this, parent), new Mailbox(parentPort, thread)]
      let isClosed = false
      Object.assign(parentPort, {
        postMessage: (message: unknown, transfer: Loose) => isClosed || toParent.post(message, transfer),
        close() {
          isClosed = true
        }
      })
      this.threadId = thread.id
      this.postMessage = (message, transfer) => toWorker.post(message, transfer)
      this.#exit = (code) => {
        if (!thread.isAlive) return
        thread.end()
        toParent.run('exit', () => {
          this.threadId = -1
          this.unref().emit('exit', code)
        })
      }
      thread.onIdle = () => (isClosed || parentPort.listenerCount('message') === 0 ? this.#exit(0) : undefined)
      thread.onError = (error) => {
        if (thread.isAlive) toParent.run('error', () => this.emit('error', error))
        this.#exit(1)
      }
      this.ref()
      start(String(source), thread, workerThreads(start, { parentPort, workerData: structuredClone(workerData) }))
    }

    ref(): this {
      if (this.threadId > 0) this.#parent.refs.add(this)
      return this
    }

    unref(): this {
      this.#parent.refs.delete(this)
      return this
    }

    async terminate(): Promise<void> {
      this.#exit(1)
      if (this.threadId > 0) await new Promise((resolve) => this.ref().once('exit', resolve))
    }
  }

  function MessageChannel() {
    const [port1, port2] = [new InlinePort(), new InlinePort()]
    return { port1: Object.assign(port1, { other: port2 }), port2: Object.assign(port2, { other: port1 }) }
  }
  const receiveMessageOnPort = ({ unread }: InlinePort) => (unread.length > 0 ? { message: unread.shift() } : undefined)
  return { ...own, Worker, MessageChannel, receiveMessageOnPort }
}
