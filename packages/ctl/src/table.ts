/**
 * Prints a stream of results as a table that fits the terminal. Rows are measured and written in batches, so memory use
 * does not grow with the number of rows. No cell is ever shortened. If the terminal is too narrow, optional columns are
 * left out, and then the first column gets a line of its own.
 */

import type { Io } from './io.ts'
import { printable } from './layout.ts'
import { widthOf, wrap } from './text-width.ts'

export interface Column<T> {
  readonly title: string
  cell(value: T): string
  /** A `wrapped` column may continue on further lines, and an `optional` column may be left out. */
  readonly fit?: 'wrapped' | 'optional'
}

export interface Table<T> {
  /** A column is not shown as long as all its cells are empty. */
  readonly columns: readonly Column<T>[]
  /** Returns the lines to print below a row, such as error messages. */
  notes?(value: T): readonly string[]
}

const BATCH_ROWS = 500
/** How long a row waits for the rest of its batch, so that the rows of a slow stream appear as they arrive. */
const BATCH_MS = 300
const GAP = '  '
/** Optional columns are left out before a wrapped column becomes narrower than this. */
const MIN_WRAPPED_WIDTH = 16

/**
 * Decides how to fit the columns into `room` cells.
 *
 * @param needed - the width of each column's widest cell
 * @returns the width of each column, which is 0 if it is left out, and whether the first column has a line of its own
 */
function arrange<T>(columns: readonly Column<T>[], needed: readonly number[], room: number) {
  const isWrapped = (at: number): boolean => columns[at]!.fit === 'wrapped'
  const attempt = (isStacked: boolean) => {
    const widths = needed.map((width, at) => (isWrapped(at) ? Math.min(width, MIN_WRAPPED_WIDTH) : width))
    // In a stacked row, the other columns are indented by one gap, as if the first column had no width.
    const spare = (): number =>
      widths.slice(1).reduce((left, width) => left - (width && width + GAP.length), room - (isStacked ? 0 : widths[0]!))
    for (let at = columns.length - 1; at > 0 && spare() < 0; at--) if (columns[at]!.fit === 'optional') widths[at] = 0
    const fits = spare() >= 0
    for (const [at, width] of widths.entries())
      if (isWrapped(at)) widths[at] = Math.min(needed[at]!, Math.max(columns[at]!.title.length, width + spare()))
    return { widths, isStacked, fits }
  }
  const plain = attempt(false)
  return plain.fits ? plain : attempt(true)
}

function layoutRow(cells: readonly string[], { widths, isStacked }: ReturnType<typeof arrange>): string {
  const parts = cells.flatMap((cell, at) => {
    const width = widths[at]!
    if (isStacked && at === 0) return { width: 0, lines: [] }
    return width === 0 ? [] : { width, lines: wrap(cell, width) }
  })
  let text = isStacked ? `${cells[0]}\n` : ''
  for (let at = 0; parts.some(({ lines }) => at < lines.length); at++) {
    const padded = parts.map(({ width, lines: { [at]: line = '' } }) =>
      line.padEnd(line.length + width - widthOf(line))
    )
    text += `${padded.join(GAP).trimEnd()}\n`
  }
  return text
}

/** Returns the width that output may use. Output to a pipe has no limit. */
const roomOf = (io: Io): number => (io.stdoutIsTty ? io.columns || 80 : Number.POSITIVE_INFINITY)

/** Formats a line of text that may contain anything, with an indentation, and wraps it for the terminal. */
export const layoutNote = (io: Io, text: string, indent = '    '): string =>
  wrap(printable(text), Math.max(MIN_WRAPPED_WIDTH, roomOf(io) - indent.length))
    .map((line) => `${indent}${line}\n`)
    .join('')

/** Prints the table, and returns its number of rows. The header is repeated whenever the widths change. */
export async function printTable<T>(
  io: Io,
  { columns, notes }: Table<T>,
  values: AsyncIterable<T> | Iterable<T>
): Promise<number> {
  const titles = columns.map(({ title }) => title)
  const needed = columns.map(() => 0)
  let header = ''
  const layoutBatch = (batch: readonly T[]): string => {
    const rows = batch.map((value) => columns.map(({ cell }) => printable(cell(value))))
    for (const cells of rows)
      for (const [at, cell] of cells.entries())
        if (cell !== '') needed[at] = Math.max(needed[at]!, titles[at]!.length, widthOf(cell))
    const arrangement = arrange(columns, needed, roomOf(io))
    const previous = header
    header = layoutRow(titles, arrangement)
    const body = rows.map(
      (cells, at) =>
        layoutRow(cells, arrangement) + (notes?.(batch[at]!) ?? []).map((note) => layoutNote(io, note)).join('')
    )
    return (header === previous ? '' : `${previous && '\n'}${header}`) + body.join('')
  }
  const waiting: T[] = []
  let timer: NodeJS.Timeout | undefined
  let written = Promise.resolve()
  const flush = (): void => {
    clearTimeout(timer)
    timer = undefined
    const batch = waiting.splice(0)
    if (batch.length > 0) written = written.then(() => io.writeOut(layoutBatch(batch)))
    // A failed write is reported by the next `await written`.
    written.catch(() => {})
  }
  let count = 0
  try {
    for await (const value of values) {
      count++
      if (waiting.push(value) === BATCH_ROWS) flush()
      else timer ??= setTimeout(flush, BATCH_MS)
      await written
    }
  } finally {
    // The rows that arrived before a failure are printed too.
    flush()
    await written
  }
  return count
}
