/** The JSON of `/workers`: the background work of one peer. */

import { type Codec, omitEmpty, readInteger, readObject, readOptional, readString } from './json.ts'
import { formatTime, parseTime } from './times.ts'

/**
 * - `working`: a run is in progress.
 * - `idle`: it waits for the next run.
 * - `failing`: the last run has failed, and none has succeeded since.
 * - `standby`: another peer does this work.
 * - `off`: the configuration turns it off.
 * - `unknown`: the peer cannot ask the worker, or reports a state of a later release.
 */
const workerStates = ['working', 'idle', 'failing', 'standby', 'off', 'unknown'] as const

/** Times are milliseconds since the Unix epoch. */
export interface WorkerStatus {
  readonly name: string
  readonly state: (typeof workerStates)[number]
  /** What it does or waits for, in words. May be empty. */
  readonly detail: string
  /** Of the current run, or else of the last one. `total` is missing if it is not known. */
  readonly progress?: { readonly done: number; readonly total?: number; readonly unit: string }
  /** When a run last succeeded. */
  readonly finishedAtMs?: number
  /** It stays after a later run has succeeded. */
  readonly lastError?: { readonly message: string; readonly atMs: number }
}

export const workerCodec: Codec<WorkerStatus> = {
  encode: ({ name, state, detail, progress, finishedAtMs, lastError }) => ({
    name,
    state,
    detail: omitEmpty(detail),
    progress: progress && { done: progress.done, total: progress.total, unit: progress.unit },
    finished_at: finishedAtMs === undefined ? undefined : formatTime(finishedAtMs),
    last_error: lastError && { message: lastError.message, at: formatTime(lastError.atMs) }
  }),
  decode: (value) => {
    const at = 'worker'
    const json = readObject(value, at)
    const state = readString(json, 'state', at)
    const finishedAtMs = readOptional(json, 'finished_at', at, parseTime)
    return {
      name: readString(json, 'name', at),
      state: workerStates.find((known) => known === state) ?? 'unknown',
      detail: readString(json, 'detail', at),
      ...(json.progress !== undefined && { progress: readProgress(json.progress) }),
      ...(finishedAtMs !== undefined && { finishedAtMs }),
      ...(json.last_error !== undefined && { lastError: readError(json.last_error) })
    }
  }
}

function readProgress(value: unknown): NonNullable<WorkerStatus['progress']> {
  const at = 'worker.progress'
  const json = readObject(value, at)
  return {
    done: readInteger(json, 'done', at),
    ...(json.total !== undefined && { total: readInteger(json, 'total', at) }),
    unit: readString(json, 'unit', at)
  }
}

function readError(value: unknown): NonNullable<WorkerStatus['lastError']> {
  const at = 'worker.last_error'
  const json = readObject(value, at)
  return { message: readString(json, 'message', at), atMs: readOptional(json, 'at', at, parseTime) ?? 0 }
}
