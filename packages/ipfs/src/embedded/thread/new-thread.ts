/** Creates the thread of the embedded node. It imports nothing else, so that a peer can let the thread load its code beside the main thread. */

import { Worker } from 'node:worker_threads'

let prepared: Worker | undefined

/** The thread does nothing until it gets `WorkerData` as its first message. */
export function newThread(): Worker {
  const spare = prepared
  prepared = undefined
  // A thread that has ended has no ID. The next one then reports the same fault.
  if (spare !== undefined && spare.threadId !== -1) {
    spare.ref()
    return spare
  }
  // The worker has the same extension as this file: .ts in the source, .js in the build.
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  return new Worker(new URL(`./worker.${extension}`, import.meta.url), { name: 'quorate-ipfs' })
}

/** Begins the thread that the next `newThread` returns. Until then it does not keep the process alive. */
export function prepareThread(): void {
  prepared = newThread().on('error', () => undefined)
  prepared.unref()
}

export function dropPreparedThread(): void {
  void prepared?.terminate()
  prepared = undefined
}
