/**
 * Starts and lists the background workers of the main thread. The workers of the embedded IPFS node run in that node's
 * own thread, and its connector lists them.
 */

import type { BackgroundWorker, WorkerStatus } from '@quorate/base'

export class Workers {
  readonly #running = new Set<BackgroundWorker>()
  readonly #ofProcess: () => readonly WorkerStatus[]

  /**
   * @param ofProcess - lists the workers that belong to the whole process. They start before the peer takes its role as
   *   a server or client, and outlast that role
   */
  constructor(ofProcess: () => readonly WorkerStatus[] = () => []) {
    this.#ofProcess = ofProcess
  }

  /**
   * Starts a worker and adds it to the list.
   *
   * @returns a disposable that stops the worker and removes it from the list
   */
  run(worker: BackgroundWorker): AsyncDisposable {
    worker.start()
    this.#running.add(worker)
    return {
      [Symbol.asyncDispose]: async () => {
        await worker.stop()
        this.#running.delete(worker)
      }
    }
  }

  list(): WorkerStatus[] {
    return [...this.#running].map((worker) => worker.status()).concat(this.#ofProcess())
  }
}
