/**
 * Verifies a target (a backup folder or bucket) incrementally: each scheduled run reads the next part of its CAR files.
 *
 * The position is recorded in the target itself, so verification continues after a restart or on another server. The
 * size of a part is proportional to the time since the previous part, which makes up for runs that failed or were
 * missed.
 */

import { errorMessage } from '@quorate/base'
import { isDamage } from '../errors.ts'
import { parseObject, randomName } from '../format/layout.ts'
import type { Target } from '../ports.ts'
import { endOf } from './part.ts'
import { type VerifyOptions, type VerifyReport, verifyBackups } from './verify-backups.ts'

const CURSOR_PATH = 'verified.json'

interface Cursor {
  /** A random ID of the target, by which two servers can recognise that they use the same target. */
  readonly id: string
  /** The position at which the next part begins, from 0 to 1 (see `part.ts`). */
  readonly position: number
  /** When the verification of the previous part started. */
  readonly timeMs: number
}

export interface NextPartOptions extends Pick<VerifyOptions, 'onProgress'> {
  /** Every file is verified at least once within this period, provided that calls are at most `intervalMs` apart. */
  readonly withinMs: number
  readonly intervalMs: number
  /** The current time. @default the system clock */
  readonly nowMs?: number
}

export interface PartReport extends VerifyReport {
  /** A random ID that is the same for every caller that uses this target. It reveals nothing about the target. */
  readonly targetId: string
  /**
   * Set if the new position could not be recorded, and gives the reason. The next call then verifies this part again.
   */
  readonly unrecorded?: string
}

/**
 * Verifies the part of the target that is due, and records the new position.
 *
 * @throws the same errors as `verifyBackups`
 */
export async function verifyNextPart(
  target: Target,
  { withinMs, intervalMs, nowMs = Date.now(), onProgress }: NextPartOptions,
  signal: AbortSignal
): Promise<PartReport> {
  const { id, position, timeMs } = await readCursor(target, nowMs - intervalMs, signal)
  // A file that becomes due may wait up to one interval for the next call, so a full round must be one interval shorter
  // than `withinMs`.
  const roundMs = withinMs - intervalMs
  // If the clock has been set back, the time since the previous part is unknown. Assume one interval.
  const elapsedMs = nowMs >= timeMs ? nowMs - timeMs : intervalMs
  const part = { from: position, share: roundMs > intervalMs ? elapsedMs / roundMs : 1 }
  const report = { ...(await verifyBackups(target, { part, onProgress }, signal)), targetId: id }
  // If a damaged file could not be marked as damaged, do not advance the position. The file can only be found again by
  // reading this part again.
  if (report.unmarked !== undefined) return { ...report, unrecorded: report.unmarked }
  try {
    const json = { id, position: endOf(part), time: new Date(nowMs).toISOString() }
    await target.put(CURSOR_PATH, [Buffer.from(`${JSON.stringify(json)}\n`)], signal)
    return report
  } catch (error) {
    signal.throwIfAborted()
    return { ...report, unrecorded: errorMessage(error) }
  }
}

/**
 * Reads the recorded position. An unreadable record is treated as infinitely old, so that the whole target is verified.
 *
 * @param firstMs - the time to assume for the previous part if the target has no record yet
 */
async function readCursor(target: Target, firstMs: number, signal: AbortSignal): Promise<Cursor> {
  const bytes = await target.get(CURSOR_PATH, signal).catch((error: unknown) => {
    if (isDamage(error)) return new Uint8Array()
    throw error
  })
  if (bytes === undefined) return { id: randomName(), position: 0, timeMs: firstMs }
  const { id, position, time } = parseObject(bytes) ?? {}
  const timeMs = typeof time === 'string' ? Date.parse(time) : Number.NaN
  const isId = typeof id === 'string' && /^[0-9a-f]{16}$/.test(id)
  if (isId && typeof position === 'number' && position >= 0 && position < 1 && timeMs >= 0)
    return { id, position, timeMs }
  return { id: randomName(), position: 0, timeMs: Number.NEGATIVE_INFINITY }
}
