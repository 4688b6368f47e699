/**
 * Reads CSV with a header, as spreadsheets and pinning services save it. Called by `read-pin-list.ts`.
 *
 * @see https://www.rfc-editor.org/rfc/rfc4180
 */

import { type Columns, entryOfCells, findColumns, ignoredColumns } from './columns.ts'
import { type Entry, hasCid, isCid, isComment, mayBeHeader } from './entry.ts'

/** Stands for two or more spaces, which align the columns of a table in a terminal. */
const SPACES = '  '
export const DELIMITERS: readonly string[] = ['\t', ';', '|', ',', SPACES]

/** More than the longest name. A quote that is not closed within this length is a mistake. */
const MAX_ROW_CHARACTERS = 16 * 1024

export interface Header extends Columns {
  readonly delimiter: string
}

/** Splits a row into its cells. @returns undefined if a quoted cell continues in the next line */
export function splitCells(row: string, delimiter: string): string[] | undefined {
  if (delimiter === SPACES) return row.trim().split(/\s{2,}/)
  const cells: string[] = []
  for (let at = 0; at <= row.length; ) {
    while (delimiter !== ' ' && (row[at] === ' ' || row[at] === '\u00a0')) at++
    const start = at
    let quoted = ''
    // Each turn reads up to the next quote. Two quotes in a row stand for one.
    while (row[at] === '"') {
      const close = row.indexOf('"', at + 1)
      if (close < 0) return undefined
      quoted += row.slice(at === start ? at + 1 : at, close)
      at = close + 1
    }
    const found = row.indexOf(delimiter, at)
    const end = found < 0 ? row.length : found
    // If text follows the quotes, they belong to the cell.
    cells.push(row.slice(at, end).trim() === '' ? quoted : row.slice(start, end).trim())
    at = end + 1
  }
  return cells
}

/**
 * @param firstRow - the row below the line. With it, the column of the CID may have any title, if another column is known
 * @returns undefined if the line is not a header with a column for the CID
 */
export function readHeader(line: string, delimiters: readonly string[], firstRow = ''): Header | undefined {
  const used = delimiters.filter((delimiter) => line.includes(delimiter))
  // A table may have a single column.
  for (const delimiter of [...used, ...(delimiters.length === 1 ? delimiters : [','])]) {
    const { titles, columns, marks } = findColumns(splitCells(line, delimiter) ?? [])
    if (titles.some(isCid)) continue
    if (columns.has('cid')) return { delimiter, titles, columns, marks }
    const cids = (splitCells(firstRow, delimiter) ?? []).flatMap((cell, at) => (isCid(cell) ? at : []))
    if (columns.size > 0 && cids.length === 1 && cids[0]! < titles.length && ![...columns.values()].includes(cids[0]!))
      return { delimiter, titles, marks, columns: new Map([['cid', cids[0]!], ...columns]) }
  }
  return undefined
}

/** Reads the lines below a header. */
export class Table {
  #header: Header
  #hasRows = false
  /** The beginning of a row whose quoted cell has a line break. */
  #open: { readonly text: string; readonly line: number } | undefined

  constructor(header: Header) {
    this.#header = header
  }

  /** @throws {Error} if a quote is not closed */
  read(text: string, line: number): readonly Entry[] {
    const { delimiter, columns } = this.#header
    const row = this.#open === undefined ? { text, line } : { ...this.#open, text: `${this.#open.text}\n${text}` }
    // A name in the first column may begin like a comment.
    const isNumbered = mayBeHeader(row.text) && this.#nextHeader(row.text) !== undefined
    if (isComment(row.text.trim()) && !isNumbered && (columns.get('cid') === 0 || !hasCid(row.text))) return []
    const cells = splitCells(row.text, delimiter)
    this.#open = cells === undefined ? row : undefined
    if (cells === undefined && row.text.length > MAX_ROW_CHARACTERS) this.end()
    // Empty rows, and the rules and code marks of Markdown.
    if (cells === undefined || cells.every((cell) => /^(?:[-:=+ ]*|```\w*)$/.test(cell))) return []
    const fault = this.#shapeFault(cells) ?? (row.line < line ? this.#quoteFault(row) : undefined)
    const hasAddress = isCid(cells[columns.get('cid')!] ?? '')
    const header = hasAddress ? undefined : this.#nextHeader(row.text)
    if (header !== undefined) {
      this.#header = header
      return ignoredColumns(header)
    }
    this.#hasRows = true
    return [fault === undefined ? entryOfCells(cells, this.#header) : { error: fault }]
  }

  /** @throws {Error} if a quote is not closed */
  end(): void {
    if (this.#open !== undefined) throw new Error(`the quote in line ${this.#open.line} is never closed`)
  }

  /** The header of a file that was appended, or the real one below a title such as "CIDs". */
  #nextHeader(text: string): Header | undefined {
    const header = readHeader(text, [...new Set([this.#header.delimiter, ...DELIMITERS])])
    const isSame = header?.titles.join() === this.#header.titles.join()
    return header !== undefined && (isSame || !this.#hasRows || header.columns.size > 1) ? header : undefined
  }

  #shapeFault(cells: readonly string[]): string | undefined {
    const { titles, delimiter } = this.#header
    const counts = `the line has ${cells.length} cells, and the header has ${titles.length}`
    if (delimiter === SPACES) {
      const fits = cells.length === titles.length || cells.length === 1
      return fits ? undefined : `${counts}. Separate the columns by commas or tabs`
    }
    // If each line ends with the delimiter, a split cell moves into the last column, which has no title.
    const width = cells.length > titles.length && titles.at(-1) === '' ? titles.length - 1 : titles.length
    if (cells.slice(width).every((cell) => cell === '')) return undefined
    return `${counts}. Put quotes around a cell that contains ${JSON.stringify(delimiter)}`
  }

  /** A quote that was left open ends at the next quote, and would turn the rows between them into a name. */
  #quoteFault({ text, line }: { readonly text: string; readonly line: number }): string | undefined {
    const { delimiter, columns } = this.#header
    const rows = text.split('\n').filter((part) => isCid(part.split(delimiter)[columns.get('cid')!]?.trim() ?? ''))
    if (rows.length < 2) return undefined
    return `the quote in line ${line} ends only here, and none of the ${rows.length} rows is imported. Close it in its line`
  }
}
