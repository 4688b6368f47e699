/** Background tasks that belong to a component and are stopped together with it. */

import { nextBeat } from './beat.ts'
import { Activity, type BackgroundWorker, type WorkerStatus } from './workers.ts'

type Work = (signal: AbortSignal) => Promise<unknown>

/**
 * Tracks the background tasks of one component. Each task must handle its own errors. An error that escapes before
 * `stop` is called becomes an unhandled rejection.
 */
export class Tasks {
  readonly #stopping = new AbortController()
  readonly #running = new Set<Promise<unknown>>()
  /** Aborts when `stop` is called. */
  readonly signal: AbortSignal = this.#stopping.signal

  /** Starts a task immediately. Does nothing once `stop` has been called. */
  run(work: Work): void {
    if (this.signal.aborted) return
    const running = work(this.signal)
      .catch((error: unknown) => {
        if (!this.signal.aborted) throw error
      })
      .finally(() => this.#running.delete(running))
    this.#running.add(running)
  }

  /** Repeats the work with a pause before each run, which may end early on a beat (`beat.ts`). */
  every(pauseMs: number, work: (signal: AbortSignal) => unknown): void {
    this.run(async (signal) => {
      while (await nextBeat(pauseMs, signal)) await work(signal)
    })
  }

  /** Aborts all tasks, and resolves when they have finished. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#running)
  }
}

/** Base class for a background worker that consists of one loop. A subclass may start further tasks through `tasks`. */
export abstract class LoopWorker implements BackgroundWorker {
  protected readonly activity: Activity
  protected readonly tasks: Tasks = new Tasks()

  constructor(name: string) {
    this.activity = new Activity(name)
  }

  /**
   * The worker's loop, which runs until the signal aborts. If it throws, the worker stops and its status shows the
   * error.
   */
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
