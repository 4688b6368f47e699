/**
 * Creates the worker thread of the embedded node. This file imports no other module of the project, so a peer can start
 * the thread early, and both threads load their code in parallel.
 */

import { Worker } from 'node:worker_threads'

let prepared: Worker | undefined

/**
 * Returns a worker thread for the node: the prepared thread if there is one, otherwise a new one. The thread does
 * nothing until it receives `WorkerData` as its first message.
 */
export function newThread(): Worker {
  const spare = prepared
  prepared = undefined
  // A `threadId` of -1 means that the prepared thread has failed. A new thread is then created, which will hit the same
  // error and report it.
  if (spare !== undefined && spare.threadId !== -1) {
    spare.ref()
    return spare
  }
  // The worker has the same extension as this file: .ts in the source, .js in the build.
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  return new Worker(new URL(`./worker.${extension}`, import.meta.url), { name: 'quorate-ipfs' })
}

/**
 * Starts a thread in advance, which the next call of `newThread` returns. Until then, the thread does not keep the
 * process alive.
 */
export function prepareThread(): void {
  prepared = newThread().on('error', () => undefined)
  prepared.unref()
}

export function dropPreparedThread(): void {
  void prepared?.terminate()
  prepared = undefined
}
