/**
 * Verifies the part of a target that is due, for a schedule. The target itself records how far it has been read, so the work continues after a restart and on
 * another server. A part grows with the time since the last one, so it makes up for runs that have failed or were missed.
 */

import { errorMessage } from '@quorate/base'
import { isDamage } from '../errors.ts'
import { parseObject, randomName } from '../format/layout.ts'
import type { Target } from '../ports.ts'
import { endOf } from './part.ts'
import { type VerifyOptions, type VerifyReport, verifyBackups } from './verify-backups.ts'

const CURSOR_PATH = 'verified.json'

interface Cursor {
  /** Random. It tells two servers that they have the same target. */
  readonly id: string
  /** Where the next part begins. */
  readonly position: number
  /** When the last part began. */
  readonly timeMs: number
}

export interface NextPartOptions extends Pick<VerifyOptions, 'onProgress'> {
  /** The longest time between two readings of a file, if the calls are at most `intervalMs` apart. */
  readonly withinMs: number
  readonly intervalMs: number
  /** @default the clock of the system */
  readonly nowMs?: number
}

export interface PartReport extends VerifyReport {
  /** The same for all callers with this target. It tells nothing about the target. */
  readonly targetId: string
  /** Why the progress could not be recorded. The next call then reads this part again. */
  readonly unrecorded?: string
}

/** @throws as `verifyBackups` */
export async function verifyNextPart(
  target: Target,
  { withinMs, intervalMs, nowMs = Date.now(), onProgress }: NextPartOptions,
  signal: AbortSignal
): Promise<PartReport> {
  const { id, position, timeMs } = await readCursor(target, nowMs - intervalMs, signal)
  // A file waits up to an interval for the call that reads it.
  const roundMs = withinMs - intervalMs
  // After a clock has gone back, the time since the last part is unknown.
  const elapsedMs = nowMs >= timeMs ? nowMs - timeMs : intervalMs
  const part = { from: position, share: roundMs > intervalMs ? elapsedMs / roundMs : 1 }
  const report = { ...(await verifyBackups(target, { part, onProgress }, signal)), targetId: id }
  // A damaged file without its mark is only found by reading this part again.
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

/** An unreadable file counts as very old, so that everything is read. @param firstMs - the time for a target without the file */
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
