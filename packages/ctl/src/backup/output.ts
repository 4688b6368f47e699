/** Prints the results of the `backup` commands. */

import type { BackupInfo } from '@quorate/backup'
import { formatTime } from '@quorate/client'
import { type Context, jsonIndentSpaces } from '../context.ts'
import { BrokenPipeError } from '../io.ts'
import { printable } from '../layout.ts'

/** Of each kind. The JSON has all. */
const MAX_LINES = 100

/** `1 pin`, `2 pins` */
export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

export const layoutNamedPin = ({ cid, name }: { readonly cid: string; readonly name: string }): string =>
  name === '' ? cid : `${cid} (${name})`

/** A line for each of the first items. */
export function linesOf<T>(label: string, items: readonly T[], layout: (item: T) => string = String): string[] {
  const lines = items.slice(0, MAX_LINES).map((item) => `${label}: ${layout(item)}`)
  if (items.length > MAX_LINES) lines.push(`${label}: ${items.length - MAX_LINES} more. --enc json lists them`)
  return lines
}

/** A reader that leaves early, such as `head`, does not hide the exit code of a problem. */
export async function printResult({ io, json }: Context, value: object, lines: readonly string[]): Promise<void> {
  const text = json ? JSON.stringify(value, undefined, jsonIndentSpaces) : lines.map(printable).join('\n')
  await io.writeOut(`${text}\n`).catch((error: unknown) => {
    if (!(error instanceof BrokenPipeError)) throw error
  })
}

export const backupJson = (backup: BackupInfo): object => ({
  id: backup.id,
  time: formatTime(backup.timeMs),
  cluster: backup.cluster,
  index: backup.index,
  pin_count: backup.pinCount,
  block_count: backup.blockCount,
  bytes: backup.bytes,
  complete: backup.isComplete,
  missing_count: backup.missingCount,
  includes: backup.extraKinds,
  ...(backup.namesLeftOut !== undefined && { names_left_out: backup.namesLeftOut })
})
