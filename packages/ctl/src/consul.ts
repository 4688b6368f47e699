/**
 * Reproduces the output format and exit codes of `consul` for the commands that are named after its commands. Errors
 * are written to standard error, and always give exit code 1.
 */

import { ApiError, type Codec, TransportError } from '@quorate/client'
import type { Command } from './command.ts'
import type { Context } from './context.ts'
import { exitCodes, QuietExit } from './io.ts'
import { printable } from './layout.ts'
import { withAdvice } from './report-failure.ts'

/**
 * Wraps a command so that API and connection errors are printed as `Error <doing>: <message>`.
 *
 * @param doing - describes the activity, for example `leaving`
 * @param options.hasLines - whether the peer's error is a list, whose line breaks must be kept
 */
export function likeConsul(doing: string, run: Command['run'], { hasLines = false } = {}): Command['run'] {
  return async (args, context) => {
    try {
      await run(args, context)
    } catch (error) {
      if (context.signal.aborted || !(error instanceof ApiError || error instanceof TransportError)) throw error
      const lines = hasLines ? withAdvice(error).split('\n') : [withAdvice(error)]
      await context.io.writeErr(`Error ${doing}: ${lines.map(printable).join('\n')}\n`)
      throw new QuietExit(exitCodes.failed)
    }
  }
}

/**
 * Prints a list as a table or, with `--enc=json`, as one JSON document per item.
 *
 * @param header - the titles of the columns that `row` returns
 */
export async function printColumns<T>(
  { io, json, print }: Pick<Context, 'io' | 'json' | 'print'>,
  codec: Codec<T>,
  items: readonly T[],
  header: readonly string[],
  row: (item: T) => readonly string[]
): Promise<void> {
  if (json) for (const item of items) await print(codec, item, () => '')
  else await io.writeOut(`${layoutColumns([header, ...items.map(row)])}\n`)
}

/**
 * Formats rows as left-aligned columns, separated by two spaces. Control characters are escaped, so that text from a
 * peer cannot control the terminal.
 */
export function layoutColumns(texts: readonly (readonly string[])[]): string {
  const rows = texts.map((cells) => cells.map(printable))
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)))
  return rows
    .map((row) =>
      row.map((cell, column) => (column === row.length - 1 ? cell : cell.padEnd(widths[column] ?? 0))).join('  ')
    )
    .join('\n')
}
