/** Work that runs beside its owner, and ends with it. */

import { pause } from './pause.ts'
import { Activity, type BackgroundWorker, type WorkerStatus } from './workers.ts'

type Work = (signal: AbortSignal) => Promise<unknown>

/** The running work of one owner. Work handles its own errors: one that escapes before the stop is an unhandled rejection. */
export class Tasks {
  readonly #stopping = new AbortController()
  readonly #running = new Set<Promise<unknown>>()
  /** Aborts at `stop`. */
  readonly signal: AbortSignal = this.#stopping.signal

  /** Begins the work at once. Does nothing after `stop`. */
  run(work: Work): void {
    if (this.signal.aborted) return
    const running = work(this.signal)
      .catch((error: unknown) => {
        if (!this.signal.aborted) throw error
      })
      .finally(() => this.#running.delete(running))
    this.#running.add(running)
  }

  /** Repeats the work with a pause before each run. The timer does not keep the process alive. */
  every(pauseMs: number, work: (signal: AbortSignal) => unknown): void {
    this.run(async (signal) => {
      while (await pause(pauseMs, signal, { ref: false })) await work(signal)
    })
  }

  /** Resolves when all work has ended. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#running)
  }
}

/** A worker that is one loop. A subclass may add more work to `tasks`. */
export abstract class LoopWorker implements BackgroundWorker {
  protected readonly activity: Activity
  protected readonly tasks: Tasks = new Tasks()

  constructor(name: string) {
    this.activity = new Activity(name)
  }

  /** Runs until the signal aborts. An error ends the worker, and is in its status. */
  protected abstract run(signal: AbortSignal): Promise<unknown>

  start(): void {
    this.tasks.run((signal) => this.run(signal).catch((error: unknown) => signal.aborted || this.activity.fail(error)))
  }

  stop(): Promise<void> {
    return this.tasks.stop()
  }

  status(): WorkerStatus {
    return this.activity.status()
  }
}
