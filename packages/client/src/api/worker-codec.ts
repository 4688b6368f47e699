import type { Codec } from './json.ts'
import {
  converted,
  type Field,
  integer,
  named,
  object,
  omitEmpty,
  optional,
  type Shape,
  text,
  time,
  timeOrNever
} from './shape.ts'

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
  name: text,
  state: converted(text, (found) => workerStates.find((known) => known === found) ?? 'unknown'),
  /** What it does or waits for, in words. May be empty. */
  detail: omitEmpty(text),
  /** Of the current run, or else of the last one. `total` is missing if it is not known. */
  progress: optional(object('worker.progress', { done: integer, total: optional(integer), unit: text })),
  /** When a run last succeeded. */
  finishedAtMs: named('finished_at', optional(timeOrNever as Field<number>)),
  /** It stays after a later run has succeeded. */
  lastError: optional(object('worker.last_error', { message: text, atMs: named('at', time) }))
}
/** Times are milliseconds since the Unix epoch. */
export interface WorkerStatus extends Shape<typeof workerStatus> {}
export const workerCodec: Codec<WorkerStatus> = object('worker', workerStatus)
