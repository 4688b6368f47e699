/** The JSON format of `/workers`, which lists the background workers of a peer. */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

/**
 * The states of a background worker:
 *
 * - `working`: a run is in progress.
 * - `idle`: the worker is waiting for its next run.
 * - `failing`: the last run failed, and no run has succeeded since.
 * - `standby`: another peer does this work.
 * - `off`: the worker is disabled in the configuration.
 * - `unknown`: the peer cannot get the worker's status, or reports a state that a later release added.
 */
const workerStates = ['working', 'idle', 'failing', 'standby', 'off', 'unknown'] as const

const workerStatus = {
  name: s.text,
  state: s.converted(s.text, (found) => workerStates.find((known) => known === found) ?? 'unknown'),
  /** A description of what the worker is doing or waiting for. May be empty. */
  detail: s.omitEmpty(s.text),
  /** The progress of the current run, or of the last run if none is in progress. `total` is absent if it is unknown. */
  progress: s.optional(s.object('worker.progress', { done: s.integer, total: s.optional(s.integer), unit: s.text })),
  /** When a run last succeeded. */
  finishedAtMs: s.named('finished_at', s.optional(s.timeOrNever as s.Field<number>)),
  /** The most recent error. It is kept even after a later run has succeeded. */
  lastError: s.optional(s.object('worker.last_error', { message: s.text, atMs: s.named('at', s.time) }))
}
/** The status of one background worker of a peer. Times are milliseconds since the Unix epoch. */
export interface WorkerStatus extends s.Shape<typeof workerStatus> {}
export const workerCodec: Codec<WorkerStatus> = s.object('worker', workerStatus)
