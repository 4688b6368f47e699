import type { Codec } from './json.ts'
import * as s from './shape.ts'

/**
 * - `working`: a run is in progress.
 * - `idle`: it waits for the next run.
 * - `failing`: the last run has failed, and none has succeeded since.
 * - `standby`: another peer does this work.
 * - `off`: the configuration turns it off.
 * - `unknown`: the peer cannot ask the worker, or reports a state of a later release.
 */
const workerStates = ['working', 'idle', 'failing', 'standby', 'off', 'unknown'] as const

const workerStatus = {
  name: s.text,
  state: s.converted(s.text, (found) => workerStates.find((known) => known === found) ?? 'unknown'),
  /** What it does or waits for, in words. May be empty. */
  detail: s.omitEmpty(s.text),
  /** Of the current run, or else of the last one. `total` is missing if it is not known. */
  progress: s.optional(s.object('worker.progress', { done: s.integer, total: s.optional(s.integer), unit: s.text })),
  /** When a run last succeeded. */
  finishedAtMs: s.named('finished_at', s.optional(s.timeOrNever as s.Field<number>)),
  /** It stays after a later run has succeeded. */
  lastError: s.optional(s.object('worker.last_error', { message: s.text, atMs: s.named('at', s.time) }))
}
/** Times are milliseconds since the Unix epoch. */
export interface WorkerStatus extends s.Shape<typeof workerStatus> {}
export const workerCodec: Codec<WorkerStatus> = s.object('worker', workerStatus)
