/**
 * A thread that makes synchronous file calls for `disk-io.ts`. The caller waits for each, but only for a limited time, which is not possible for a call
 * on its own thread.
 */

import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'

const START_MS = 60_000

/** As text, because a file would have to be bundled, and takes several times as long to load from the sources. */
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
  /** A copy, without its methods. */
  readonly value?: unknown
  readonly error?: Pick<NodeJS.ErrnoException, 'message' | 'code' | 'errno'>
}

export class FileThread {
  readonly #worker: Worker
  readonly #port: MessagePort
  /** One for the start, and one for each answer. */
  readonly #count = new Int32Array(new SharedArrayBuffer(4))

  /** Waits until the thread runs. It does not keep the process alive. */
  constructor() {
    const { port1, port2: port } = new MessageChannel()
    this.#port = port1
    this.#worker = new Worker(SOURCE, {
      name: 'quorate-files',
      eval: true,
      execArgv: [],
      workerData: { port, count: this.#count },
      transferList: [port],
      // Its files outlive it, and the next thread closes them.
      trackUnmanagedFds: false
    })
    this.#worker.unref()
    if (Atomics.wait(this.#count, 0, 0, START_MS) === 'timed-out') throw new Error('cannot start a thread for files')
  }

  /**
   * @param name - of a function of `node:fs`, or `read`
   * @returns undefined if the time is over. Only `retire` may be called then
   */
  call(name: string, args: readonly unknown[], limitMs: number): FileAnswer | undefined {
    const before = Atomics.load(this.#count, 0)
    this.#port.postMessage([name, args])
    // The notice of the previous answer may arrive only now.
    while (Atomics.load(this.#count, 0) === before)
      if (Atomics.wait(this.#count, 0, before, limitMs) === 'timed-out') return undefined
    return receiveMessageOnPort(this.#port)!.message
  }

  /** Resolves to the late answer, and ends the thread. */
  async retire(): Promise<FileAnswer> {
    const answer = new Promise<FileAnswer>((resolve) => this.#port.once('message', resolve).unref())
    return await answer.finally(() => void this.#worker.terminate())
  }
}
