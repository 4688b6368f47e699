/** The interface of all background work, which `quorate-ctl workers` lists, and a helper that records what a worker does. */

import { errorMessage } from './thrown.ts'

/**
 * - `working`: a run is in progress.
 * - `idle`: it waits for the next run.
 * - `failing`: the last run has failed, and none has succeeded since.
 * - `standby`: another peer does this work.
 * - `off`: the configuration turns it off.
 * - `unknown`: it cannot be asked.
 */
export type WorkerState = 'working' | 'idle' | 'failing' | 'standby' | 'off' | 'unknown'

/** Plain data, so that it can be sent between threads. Times are milliseconds since the Unix epoch. */
export interface WorkerStatus {
  readonly name: string
  readonly state: WorkerState
  /** What it does or waits for, in words. May be empty. */
  readonly detail: string
  /** Of the current run, or else of the last one. `total` is missing if it is not known. */
  readonly progress?: { readonly done: number; readonly total?: number; readonly unit: string }
  /** When a run last succeeded. */
  readonly finishedAtMs?: number
  /** It stays after a later run has succeeded. */
  readonly lastError?: { readonly message: string; readonly atMs: number }
}

/** Work that a process does without being asked. Started and stopped once. */
export interface BackgroundWorker {
  /** Returns at once. A failure of the work is in the status. */
  start(): void
  /** Resolves when the work has ended. */
  stop(): Promise<void>
  /** Answers from memory. */
  status(): WorkerStatus
}

/** Records the runs of one worker, which are not concurrent. */
export class Activity {
  #status: WorkerStatus
  /** Kept outside of `#status`, because `advance` is called for each block or pin. */
  #done = 0
  #isFailing = false

  constructor(name: string) {
    this.#status = { name, state: 'idle', detail: '' }
  }

  /** A run begins. @param unit - what `advance` counts, such as `pins checked` */
  begin(unit: string, total?: number): void {
    this.#done = 0
    const progress = { done: 0, unit, ...(total !== undefined && { total }) }
    this.#status = { ...this.#status, state: 'working', detail: '', progress }
  }

  advance(count = 1): void {
    this.#done += count
  }

  /** The run has succeeded. */
  finish(detail = ''): void {
    this.#isFailing = false
    this.#status = { ...this.#status, state: 'idle', detail, finishedAtMs: Date.now() }
  }

  /** The run has failed. The state is `failing` until one succeeds, also during further attempts. */
  fail(error: unknown): void {
    this.#isFailing = true
    this.#status = { ...this.#status, state: 'idle', detail: '' }
    this.noteError(error)
  }

  /** Records an error that does not end a run. */
  noteError(error: unknown): void {
    this.#status = { ...this.#status, lastError: { message: errorMessage(error), atMs: Date.now() } }
  }

  /** No run is in progress, for this reason. */
  wait(state: 'idle' | 'standby' | 'off', detail: string): void {
    if (state !== 'idle') this.#isFailing = false
    this.#status = { ...this.#status, state, detail }
  }

  status(): WorkerStatus {
    const { state, progress } = this.#status
    return {
      ...this.#status,
      state: this.#isFailing ? 'failing' : state,
      ...(progress && { progress: { ...progress, done: this.#done } })
    }
  }
}
