/**
 * Reads CSV with a header, as spreadsheets and pinning services save it. Called by `read-pin-list.ts`.
 *
 * @see https://www.rfc-editor.org/rfc/rfc4180
 */

import { type Columns, entryOfCells, findColumns, ignoredColumns } from './columns.ts'
import { type Entry, hasCid, isCid, isComment, mayBeHeader } from './entry.ts'

/** The delimiter that stands for a run of two or more spaces, as used to align columns in terminal output. */
const SPACES = '  '
export const DELIMITERS: readonly string[] = ['\t', ';', '|', ',', SPACES]

/**
 * Maximum length of a row with an open quote. This exceeds the longest valid name, so a quote that is still open at
 * this length is a mistake.
 */
const MAX_ROW_CHARACTERS = 16 * 1024

export interface Header extends Columns {
  readonly delimiter: string
}

/**
 * Splits a row into its cells.
 *
 * @returns undefined if a quoted cell continues on the next line
 */
export function splitCells(row: string, delimiter: string): string[] | undefined {
  if (delimiter === SPACES) return row.trim().split(/\s{2,}/)
  const cells: string[] = []
  for (let at = 0; at <= row.length; ) {
    while (delimiter !== ' ' && (row[at] === ' ' || row[at] === '\u00a0')) at++
    const start = at
    let quoted = ''
    // Each iteration reads up to the next quote. Two consecutive quotes stand for one literal quote.
    while (row[at] === '"') {
      const close = row.indexOf('"', at + 1)
      if (close < 0) return undefined
      quoted += row.slice(at === start ? at + 1 : at, close)
      at = close + 1
    }
    const found = row.indexOf(delimiter, at)
    const end = found < 0 ? row.length : found
    // If text follows the closing quote, treat the quotes as part of the cell's content.
    cells.push(row.slice(at, end).trim() === '' ? quoted : row.slice(start, end).trim())
    at = end + 1
  }
  return cells
}

/**
 * Tries to parse a line as the header of a table.
 *
 * @param firstRow - the line below the header. If it is given, the CID column may have any title, provided that another
 *   column has a known title
 * @returns undefined if the line is not a header with a CID column
 */
export function readHeader(line: string, delimiters: readonly string[], firstRow = ''): Header | undefined {
  const used = delimiters.filter((delimiter) => line.includes(delimiter))
  // Also try a delimiter that does not occur in the line, because the table may have a single column.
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

/** Parses the rows that follow a table's header. */
export class Table {
  #header: Header
  #hasRows = false
  /** The incomplete row so far, if a quoted cell continues on the next line. */
  #open: { readonly text: string; readonly line: number } | undefined

  constructor(header: Header) {
    this.#header = header
  }

  /**
   * Parses one line of the table.
   *
   * @throws {Error} if a quote is not closed within `MAX_ROW_CHARACTERS`
   */
  read(text: string, line: number): readonly Entry[] {
    const { delimiter, columns } = this.#header
    const row = this.#open === undefined ? { text, line } : { ...this.#open, text: `${this.#open.text}\n${text}` }
    // A line that begins like a comment is not skipped if it is a header, or a row with a CID. The name in the first
    // column may begin with `#` or `//`.
    const isNumbered = mayBeHeader(row.text) && this.#nextHeader(row.text) !== undefined
    if (isComment(row.text.trim()) && !isNumbered && (columns.get('cid') === 0 || !hasCid(row.text))) return []
    const cells = splitCells(row.text, delimiter)
    this.#open = cells === undefined ? row : undefined
    if (cells === undefined && row.text.length > MAX_ROW_CHARACTERS) this.end()
    // Skip empty rows, and Markdown's separator lines and code block markers.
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

  /**
   * Finishes the table.
   *
   * @throws {Error} if a quote is still open
   */
  end(): void {
    if (this.#open !== undefined) throw new Error(`the quote in line ${this.#open.line} is never closed`)
  }

  /**
   * Returns the new header if this line is one. That happens if several files were concatenated, or if a title such as
   * "CIDs" was mistaken for the header.
   */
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
    // If every line ends with the delimiter, the last column has no title. A cell that was wrongly split shifts data
    // into that column, so require it to be empty.
    const width = cells.length > titles.length && titles.at(-1) === '' ? titles.length - 1 : titles.length
    if (cells.slice(width).every((cell) => cell === '')) return undefined
    return `${counts}. Put quotes around a cell that contains ${JSON.stringify(delimiter)}`
  }

  /**
   * Detects a quote that was left open by mistake. It is closed only by the next quote in the file, which would turn
   * the rows in between into part of a name.
   */
  #quoteFault({ text, line }: { readonly text: string; readonly line: number }): string | undefined {
    const { delimiter, columns } = this.#header
    const rows = text.split('\n').filter((part) => isCid(part.split(delimiter)[columns.get('cid')!]?.trim() ?? ''))
    if (rows.length < 2) return undefined
    return `the quote in line ${line} ends only here, and none of the ${rows.length} rows is imported. Close it in its line`
  }
}
