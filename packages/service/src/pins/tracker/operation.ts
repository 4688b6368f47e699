/**
 * An operation pins or unpins one CID on the IPFS node. This file has the pure functions that define its states and
 * the time of its next attempt. `operation-store.ts` stores operations, `runner.ts` runs them, and `status.ts` reports
 * their status.
 *
 *   queued ──► running ──► done (the record is deleted, and the status comes from the IPFS node)
 *     ▲           │
 *     └── error ◄─┘   waits until `dueAtMs`, with a delay that grows with each attempt
 *
 * The state `running` is not stored, so interrupted operations are still queued after a restart. In contrast, IPFS
 * Cluster (pintracker/optracker) loses its operations at a restart, uses the same delay for all attempts, and does not
 * retry a failed unpin.
 */

import { ByteReader, ByteWriter, backoffMs } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import { isWithheld } from '@quorate/client/api'
import { PARTS_UNTIL } from '../../state/pins/marks.ts'
import { decodePin, encodePin } from '../../state/pins/pin-codec.ts'

export interface TrackerConfig {
  /** Maximum number of concurrent pin operations. @default 10 */
  readonly concurrentPins: number
  /** Pins that are younger than this age have priority over older pins. @default 24 h */
  readonly priorityPinMaxAgeMs: number
  /** A pin loses its priority when it has failed more than this many times. @default 5 */
  readonly priorityPinMaxRetries: number
  /** A pin attempt fails after this time without progress. 0 means no timeout. @default 2 min */
  readonly pinTimeoutMs: number
  /** Timeout of an unpin attempt. 0 means no timeout. @default 3 h */
  readonly unpinTimeoutMs: number
  /**
   * Interval between comparisons of the pinset with the IPFS node. It also caps the delay between retries, before a
   * random part of up to a quarter is added.
   *
   * @default 12 min
   */
  readonly recoverIntervalMs: number
  /**
   * A pin that makes no progress for this time is considered stalled, and may be interrupted to make room for waiting
   * pins.
   *
   * @default 5 s
   */
  readonly stallGraceMs?: number
  /** Delay after the first failure. It doubles with each further failure. @default 5 s */
  readonly retryDelayMs?: number
}

const DEFAULT_RETRY_DELAY_MS = 5_000

export type OperationKind = 'pin' | 'unpin'

/** A pending pin or unpin of one CID. Operations are immutable: each change of state creates a new object. */
export interface Operation {
  readonly kind: OperationKind
  /** The latest known version of the pin. */
  readonly pin: Pin
  readonly phase: 'queued' | 'error'
  /** Number of failed attempts. */
  readonly attempts: number
  /** When the operation entered its current phase. Further failed attempts do not change this time. */
  readonly changedAtMs: number
  /** Earliest time of the next attempt. */
  readonly dueAtMs: number
  /** True if the last attempt was aborted before it had fetched any block. */
  readonly stalled: boolean
  /** The error of the last failed attempt; empty if there was none. */
  readonly error: string
  /**
   * True if a check has found a damaged block. The content must then be repaired even though the IPFS node reports it
   * as pinned.
   */
  readonly isRepair?: boolean
  /**
   * True if the pin has failed because it contains an erased block. Such a pin is not retried until it is explicitly
   * queued again.
   */
  readonly isErased?: boolean
  /** True if the last attempt has failed because the IPFS node had no room for a block. */
  readonly isFull?: boolean
}

/**
 * The queue in which an operation waits. The `fresh` lanes contain pins that have not failed, and the `retry` lanes
 * contain pins that have failed. The `erased` lane contains pins that failed because of an erased block, and these are
 * never run.
 *
 * Fresh pins run before retries, so that content without a source does not delay new pins. But `runner.ts` reserves a
 * few of its slots for retries, so that retries still make progress.
 */
export type Lane = 'unpin' | 'fresh-priority' | 'fresh' | 'retry-priority' | 'retry' | 'erased'

/**
 * Creates an operation that is due immediately. If `previous` is of the same kind, its number of attempts, its error
 * and its repair flag are carried over.
 */
export function queuedOperation(kind: OperationKind, pin: Pin, nowMs: number, previous?: Operation): Operation {
  const carried = previous?.kind === kind ? previous : undefined
  return {
    kind,
    pin,
    phase: 'queued',
    attempts: carried?.attempts ?? 0,
    changedAtMs: nowMs,
    dueAtMs: nowMs,
    stalled: false,
    error: carried?.error ?? '',
    ...(carried?.isRepair === true && { isRepair: true })
  }
}

/**
 * Returns the operation as it should be stored after a failed attempt.
 *
 * The delay until the next attempt is `retryDelayMs × 2^(attempts - 1)`, capped at `recoverIntervalMs`. It is then
 * multiplied by a random factor in [0.75, 1.25) to spread out the retries. With the defaults, the delays are about 5,
 * 10, 20, 40 s, and so on up to 12 min.
 *
 * @param random - a random number in [0, 1)
 */
export function failedOperation(
  operation: Operation,
  failure: { error: string; stalled: boolean },
  config: TrackerConfig,
  nowMs: number,
  random: number
): Operation {
  const attempts = operation.attempts + 1
  const first = config.retryDelayMs ?? DEFAULT_RETRY_DELAY_MS
  const delay = backoffMs(first, config.recoverIntervalMs, attempts - 1)
  return {
    ...operation,
    phase: 'error',
    attempts,
    changedAtMs: operation.phase === 'error' ? operation.changedAtMs : nowMs,
    dueAtMs: nowMs + Math.round(delay * (0.75 + random / 2)),
    stalled: failure.stalled,
    error: failure.error
  }
}

/**
 * Returns the operation as it should be stored after an attempt that came too early, such as an unpin of a copy that
 * other peers still need. The attempt is not counted as a failure, and the next attempt is due after `retryDelayMs`.
 */
export function postponedOperation(before: Operation, error: string, config: TrackerConfig, nowMs: number): Operation {
  const dueAtMs = nowMs + (config.retryDelayMs ?? DEFAULT_RETRY_DELAY_MS)
  return { ...before, error, dueAtMs }
}

/**
 * Whether the next attempt is due. A due time that is further in the future than any possible retry delay is also
 * treated as due, because the system clock must have been set back after it was written.
 */
export function isDue(dueAtMs: number, config: TrackerConfig, nowMs: number): boolean {
  const longestDelayMs = 2 * Math.max(config.recoverIntervalMs, config.retryDelayMs ?? DEFAULT_RETRY_DELAY_MS)
  return dueAtMs <= nowMs || dueAtMs > nowMs + longestDelayMs
}

export function hasPriority(operation: Operation, config: TrackerConfig, nowMs: number): boolean {
  return (
    operation.kind === 'pin' &&
    operation.attempts <= config.priorityPinMaxRetries &&
    nowMs - operation.pin.timestampMs < config.priorityPinMaxAgeMs
  )
}

export function laneOf(operation: Operation, config: TrackerConfig): Lane {
  if (operation.kind === 'unpin') return 'unpin'
  if (operation.isErased === true) return 'erased'
  // Priority is evaluated at `changedAtMs` instead of the current time, so that an operation does not change lanes
  // while it waits.
  const priority = hasPriority(operation, config, operation.changedAtMs)
  if (operation.phase === 'error') return priority ? 'retry-priority' : 'retry'
  return priority ? 'fresh-priority' : 'fresh'
}

/**
 * True if a running attempt for operation `a` also completes operation `b`, so that the attempt does not have to be
 * restarted.
 *
 * One special case is a DAG that is uploaded as several CAR files. Its pin has the metadata key `PARTS_UNTIL` until the
 * last file arrives. When that key disappears, the attempt must be restarted: it has been waiting for the missing
 * blocks, and might time out before it requests them again.
 */
export function sameWork(a: Operation, b: Operation): boolean {
  return (
    a.kind === b.kind &&
    (a.kind === 'unpin' ||
      (a.pin.mode === b.pin.mode &&
        isWithheld(a.pin) === isWithheld(b.pin) &&
        a.isRepair === b.isRepair &&
        a.pin.pinUpdate === b.pin.pinUpdate &&
        PARTS_UNTIL in a.pin.metadata === PARTS_UNTIL in b.pin.metadata &&
        a.pin.origins.length === b.pin.origins.length &&
        a.pin.origins.every((origin, position) => origin === b.pin.origins[position])))
  )
}

/** Formats a duration for a message, rounded to seconds, minutes or hours, for example `45s` or `12m`. */
export function formatSeconds(durationMs: number): string {
  const seconds = Math.max(1, Math.round(durationMs / 1000))
  if (seconds < 120) return `${seconds}s`
  const minutes = Math.round(seconds / 60)
  return minutes < 120 ? `${minutes}m` : `${Math.round(minutes / 60)}h`
}

const OPERATION_VERSION = 1

export function encodeOperation(operation: Operation): Uint8Array {
  const writer = new ByteWriter()
  writer.u8(OPERATION_VERSION)
  const { kind, phase, stalled, isRepair, isErased, isFull } = operation
  writer.u8(
    (kind === 'unpin' ? 1 : 0) |
      (phase === 'error' ? 2 : 0) |
      (stalled ? 4 : 0) |
      (isRepair ? 8 : 0) |
      (isErased ? 16 : 0) |
      (isFull ? 32 : 0)
  )
  writer.varint(operation.attempts)
  writer.varint(Math.max(0, Math.floor(operation.changedAtMs)))
  writer.varint(Math.max(0, Math.floor(operation.dueAtMs)))
  writer.string(operation.error)
  writer.bytes(encodePin(operation.pin))
  return writer.finish()
}

/**
 * Decodes an operation that `encodeOperation` has encoded.
 *
 * @throws if another release wrote the operation in a different format. The tracker then queues the operation again
 *   when it compares the pinset with the IPFS node at startup
 */
export function decodeOperation(bytes: Uint8Array): Operation {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== OPERATION_VERSION) throw new TypeError('unknown version of an operation')
  const flags = reader.u8()
  return {
    kind: (flags & 1) === 0 ? 'pin' : 'unpin',
    phase: (flags & 2) === 0 ? 'queued' : 'error',
    stalled: (flags & 4) !== 0,
    ...((flags & 8) !== 0 && { isRepair: true }),
    ...((flags & 16) !== 0 && { isErased: true }),
    ...((flags & 32) !== 0 && { isFull: true }),
    attempts: reader.varint(),
    changedAtMs: reader.varint(),
    dueAtMs: reader.varint(),
    error: reader.string(),
    pin: decodePin(reader.bytes()).pin
  }
}

export interface StoredOperation {
  readonly id: string
  readonly operation: Operation
}
