/**
 * An operation pins or unpins one CID on the IPFS node. This file defines its states and the time of the next attempt, as pure functions.
 * `operation-store.ts` stores operations, `runner.ts` runs them, and `status.ts` shows them.
 *
 *   queued ──► running ──► done (the record is deleted, and the status comes from the IPFS node)
 *     ▲           │
 *     └── error ◄─┘   waits until `dueAtMs`, with a delay that grows with each attempt
 *
 * `running` is not stored: after a restart, interrupted operations are queued again. IPFS Cluster (pintracker/optracker) loses operations at a
 * restart, uses the same delay for all attempts, and does not retry a failed unpin.
 */

import { ByteReader, ByteWriter, backoffMs } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import { PARTS_UNTIL } from '../../state/marks.ts'
import { decodePin, encodePin } from '../../state/pin-codec.ts'

export interface TrackerConfig {
  /** Limit of concurrent pins. @default 10 */
  readonly concurrentPins: number
  /** Pins that are newer than this have priority over older ones. @default 24 h */
  readonly priorityPinMaxAgeMs: number
  /** A pin loses its priority after more failed attempts than this. @default 5 */
  readonly priorityPinMaxRetries: number
  /** A pin fails after this time without progress; 0: no limit. @default 2 min */
  readonly pinTimeoutMs: number
  /** Timeout of an unpin; 0: no limit. @default 3 h */
  readonly unpinTimeoutMs: number
  /** How often the pinset is compared with the IPFS node; also the longest delay between attempts. @default 12 min */
  readonly recoverIntervalMs: number
  /** A pin without progress for this time is stalled, and may be interrupted in favour of waiting pins. @default 5 s */
  readonly stallGraceMs?: number
  /** Delay after the first failure. It doubles with each further failure. @default 5 s */
  readonly retryDelayMs?: number
}

const DEFAULT_RETRY_DELAY_MS = 5_000

export type OperationKind = 'pin' | 'unpin'

/** Immutable: each change of state creates a new object. */
export interface Operation {
  readonly kind: OperationKind
  /** The latest known version of the pin. */
  readonly pin: Pin
  readonly phase: 'queued' | 'error'
  /** Number of failed attempts. */
  readonly attempts: number
  /** Since when the operation is in this phase. Further failed attempts do not change it. */
  readonly changedAtMs: number
  /** Earliest time of the next attempt. */
  readonly dueAtMs: number
  /** The last attempt fetched no data. */
  readonly stalled: boolean
  /** The error of the last failed attempt; empty if there was none. */
  readonly error: string
  /** A check has found a damaged block, so the pin that the IPFS node lists is not enough. */
  readonly isRepair?: boolean
  /** The pin has failed because it contains an erased block. It is not retried until it is queued again. */
  readonly isErased?: boolean
}

/**
 * The queue of an operation. Retries come after new pins, except for the slots that `runner.ts` reserves for them, so that content without a
 * provider does not delay new pins. The runner takes nothing from the lane `erased`.
 */
export type Lane = 'unpin' | 'fresh-priority' | 'fresh' | 'retry-priority' | 'retry' | 'erased'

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
 * Returns the operation after a failed attempt. The next attempt is due after `retryDelayMs × 2^(attempts - 1)`, at most `recoverIntervalMs`,
 * times a random factor in [0.75, 1.25) that spreads the retries. With the defaults: about 5, 10, 20, 40 s, … 12 min.
 *
 * @param random in [0, 1)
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

/** Returns the operation after an attempt that came too early: it is still queued, and the next attempt follows after the shortest delay. */
export function postponedOperation(before: Operation, error: string, config: TrackerConfig, nowMs: number): Operation {
  const dueAtMs = nowMs + (config.retryDelayMs ?? DEFAULT_RETRY_DELAY_MS)
  return { ...before, error, dueAtMs }
}

/** Whether the time of the next attempt has come. A time beyond the longest delay was written before the system clock was set back. */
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
  // Uses the time of the last change, so that an operation does not change its lane while it waits.
  const priority = hasPriority(operation, config, operation.changedAtMs)
  if (operation.phase === 'error') return priority ? 'retry-priority' : 'retry'
  return priority ? 'fresh-priority' : 'fresh'
}

/**
 * True if a running attempt at `a` also completes `b`. The last part of a DAG needs a new attempt, because the running one has waited for the parts, and
 * may time out before it asks for their blocks again.
 */
export function sameWork(a: Operation, b: Operation): boolean {
  return (
    a.kind === b.kind &&
    (a.kind === 'unpin' ||
      (a.pin.mode === b.pin.mode &&
        a.isRepair === b.isRepair &&
        a.pin.pinUpdate === b.pin.pinUpdate &&
        PARTS_UNTIL in a.pin.metadata === PARTS_UNTIL in b.pin.metadata &&
        a.pin.origins.length === b.pin.origins.length &&
        a.pin.origins.every((origin, position) => origin === b.pin.origins[position])))
  )
}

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
  const { kind, phase, stalled, isRepair, isErased } = operation
  writer.u8(
    (kind === 'unpin' ? 1 : 0) |
      (phase === 'error' ? 2 : 0) |
      (stalled ? 4 : 0) |
      (isRepair ? 8 : 0) |
      (isErased ? 16 : 0)
  )
  writer.varint(operation.attempts)
  writer.varint(Math.max(0, Math.floor(operation.changedAtMs)))
  writer.varint(Math.max(0, Math.floor(operation.dueAtMs)))
  writer.string(operation.error)
  writer.bytes(encodePin(operation.pin))
  return writer.finish()
}

/** @throws if another release wrote it. The comparison at the start creates the operation again */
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
