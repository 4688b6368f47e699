/** The background workers that run in the main thread. Those of the embedded IPFS node run in its thread, and its connector lists them. */

import type { BackgroundWorker, WorkerStatus } from '@quorate/base'

export class Workers {
  readonly #running = new Set<BackgroundWorker>()
  readonly #ofProcess: () => readonly WorkerStatus[]

  /** @param ofProcess - the work that began before the role, and outlasts it */
  constructor(ofProcess: () => readonly WorkerStatus[] = () => []) {
    this.#ofProcess = ofProcess
  }

  /** Starts a worker and lists it. @returns stops it */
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
