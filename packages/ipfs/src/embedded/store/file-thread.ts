/**
 * A helper thread that makes synchronous file calls for `disk-io.ts`. The calling thread blocks until the result
 * arrives or a timeout expires. A synchronous call made directly could not have a timeout.
 */

import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'

const START_MS = 60_000

/**
 * The code of the thread. It is a string because a separate file would have to be bundled, and would load several times
 * more slowly when running from the sources.
 */
const SOURCE = `
const fs = require('node:fs')
const { port, count } = require('node:worker_threads').workerData
function read(file, bytes, offset) {
  const data = Buffer.allocUnsafeSlow(bytes)
  let at = 0
  for (let more = 1; at < bytes && more > 0; at += more) more = fs.readSync(file, data, at, bytes - at, offset + at)
  return data.subarray(0, at)
}
function signal() {
  Atomics.add(count, 0, 1)
  Atomics.notify(count, 0)
}
port.on('message', ([name, args]) => {
  try {
    const value = name === 'read' ? read(...args) : fs[name](...args)
    port.postMessage({ value }, name === 'read' ? [value.buffer] : [])
  } catch ({ message, code, errno }) {
    port.postMessage({ error: { message, code, errno } })
  }
  signal()
})
signal()
`

export interface FileAnswer {
  /** The result of the call. It is a structured clone, so it has no methods. */
  readonly value?: unknown
  readonly error?: Pick<NodeJS.ErrnoException, 'message' | 'code' | 'errno'>
}

export class FileThread {
  readonly #worker: Worker
  readonly #port: MessagePort
  /** Shared counter that the caller waits on. The thread increments it when it has started, and after each response. */
  readonly #count = new Int32Array(new SharedArrayBuffer(4))

  /** Starts the thread, and blocks until it is running. The thread does not keep the process alive. */
  constructor() {
    const { port1, port2: port } = new MessageChannel()
    this.#port = port1
    this.#worker = new Worker(SOURCE, {
      name: 'quorate-files',
      eval: true,
      execArgv: [],
      workerData: { port, count: this.#count },
      transferList: [port],
      // Files must stay open when this thread ends. The thread that replaces it closes them.
      trackUnmanagedFds: false
    })
    this.#worker.unref()
    if (Atomics.wait(this.#count, 0, 0, START_MS) === 'timed-out') throw new Error('cannot start a thread for files')
  }

  /**
   * Makes a call in the thread, and blocks until the response arrives.
   *
   * @param name - the name of a function of `node:fs`, or `read`
   * @returns undefined if the call timed out. After that, only `retire` may be called.
   */
  call(name: string, args: readonly unknown[], limitMs: number): FileAnswer | undefined {
    const before = Atomics.load(this.#count, 0)
    this.#port.postMessage([name, args])
    // Wait in a loop, because a late notification for the previous response can wake this thread early.
    while (Atomics.load(this.#count, 0) === before)
      if (Atomics.wait(this.#count, 0, before, limitMs) === 'timed-out') return undefined
    return receiveMessageOnPort(this.#port)!.message
  }

  /** Waits for the response to the call that timed out, then terminates the thread. Resolves to that response. */
  async retire(): Promise<FileAnswer> {
    const answer = new Promise<FileAnswer>((resolve) => this.#port.once('message', resolve).unref())
    return await answer.finally(() => void this.#worker.terminate())
  }
}
