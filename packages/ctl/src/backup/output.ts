/** Prints the results of the `backup` commands. */

import type { BackupInfo, Omission, RestoredKind } from '@quorate/backup'
import { formatTime } from '@quorate/client'
import { type Context, jsonIndentSpaces } from '../context.ts'
import { BrokenPipeError } from '../io.ts'
import { counted, printable } from '../layout.ts'

/** Maximum number of items of one kind, such as missing pins, in the text output. The JSON output lists all items. */
const MAX_LINES = 100

export const layoutNamedPin = ({ cid, name }: { readonly cid: string; readonly name: string }): string =>
  name === '' ? cid : `${cid} (${name})`

/**
 * Returns a labelled line for each of the first `MAX_LINES` items, followed by a line that says how many were omitted.
 */
export function linesOf<T>(label: string, items: readonly T[], layout: (item: T) => string = String): string[] {
  const lines = items.slice(0, MAX_LINES).map((item) => `${label}: ${layout(item)}`)
  if (items.length > MAX_LINES) lines.push(`${label}: ${items.length - MAX_LINES} more. --enc json lists them`)
  return lines
}

/**
 * Prints a result as JSON or as lines of text. A broken pipe is ignored, so that the command still exits with its error
 * code if a reader such as `head` closes the output early.
 */
export async function printResult({ io, json }: Context, value: object, lines: readonly string[]): Promise<void> {
  const text = json ? JSON.stringify(value, undefined, jsonIndentSpaces) : lines.map(printable).join('\n')
  await io.writeOut(`${text}\n`).catch((error: unknown) => {
    if (!(error instanceof BrokenPipeError)) throw error
  })
}

const omittedItems: Readonly<Record<RestoredKind | 'reasons', (count: number) => string>> = {
  names: (count) => `the keys of ${counted(count, 'name')}`,
  services: (count) => counted(count, 'service'),
  tokens: (count) => counted(count, 'access token'),
  reasons: (count) => `the reasons for ${counted(count, 'denial')}`,
  shares: (count) => `the links of ${counted(count, 'share')}`
}

export const layoutOmission = ({ kind, count, reason }: Omission<keyof typeof omittedItems>): string =>
  `${omittedItems[kind](count)}, because ${reason}`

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
