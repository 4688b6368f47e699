/**
 * Reads a list of pins in any of the forms that `docs/reference/ctl.md` lists, with any line end and encoding. It holds only a few lines at a time, so the list may
 * have any size. Called by `commands/pin-import.ts`.
 */

import { decodeChunks, maxLineBytes } from '@quorate/client'
import { type Entry, findCid } from './entry.ts'
import { JsonList } from './json-list.ts'
import { ignoredTitles, readHeader, readRow, splitCells, type Table } from './table.ts'
import { readTextLine } from './text-line.ts'

/** `line` counts from 1 on. An entry of several lines has the number of its last one. */
export type ListEntry = Entry & { readonly line: number }

/** Lines above the header of a table, such as a title. */
const MAX_TITLE_LINES = 20
/** More than the longest name. A quote that is not closed within this length is a mistake. */
const MAX_ROW_CHARACTERS = 16 * 1024

/** @throws {Error} if the source fails, or a line is too long */
export async function* readPinList(source: AsyncIterable<Uint8Array>): AsyncGenerator<ListEntry> {
  const reader = new ListReader()
  let isGuessed = false
  const chunks = decodeChunks(source, () => {
    isGuessed = true
  })
  let line = 0
  let rest = ''
  let endedWithReturn = false
  for await (const chunk of chunks) {
    if (chunk === '') continue
    if (chunk.includes('\0')) throw new Error('it is not a text file. Save a spreadsheet as CSV, and unpack an archive')
    const lines = chunk.slice(endedWithReturn && chunk.startsWith('\n') ? 1 : 0).split(/\r\n|\r|\n/)
    endedWithReturn = chunk.endsWith('\r')
    lines[0] = rest + lines[0]
    rest = lines.pop()!
    for (const text of lines) yield* reader.read(text, ++line)
    if (rest.length > maxLineBytes) throw new RangeError(`line ${line + 1} has more than ${maxLineBytes} characters`)
  }
  if (rest !== '') yield* reader.read(rest, ++line)
  yield* reader.end(line)
  if (isGuessed) yield { line, note: 'the file is not UTF-8 or UTF-16, and was read as Windows-1252' }
}

class ListReader {
  readonly #json = new JsonList()
  #table: Table | undefined
  /** The beginning of a row whose quoted cell has a line break. */
  #row: { readonly text: string; readonly line: number } | undefined
  /** The entries of the first lines, as long as none has a CID. They are dropped if a header follows. */
  #titles: ListEntry[] | undefined = [];

  *read(raw: string, line: number): Generator<ListEntry> {
    // Text from web pages and joined files has invisible characters at its ends.
    const text = raw.replace(/^[\u200b\ufeff]+|\u200b$/g, '')
    if (this.#table !== undefined) return yield* this.#readRow(text, line, this.#table)
    const trimmed = text.trim()
    if (trimmed === '' || isComment(trimmed)) return
    const isJson = this.#json.isOpen || /^[{[]/.test(trimmed)
    this.#table = isJson || this.#titles === undefined ? undefined : readHeader(text)
    if (this.#table !== undefined) {
      this.#titles = undefined
      const ignored = ignoredTitles(this.#table)
      if (ignored.length > 0) yield { line, note: `these columns are not imported: ${ignored.join(', ')}` }
      return
    }
    if (this.#titles !== undefined && (isJson || this.#titles.length >= MAX_TITLE_LINES || hasCid(trimmed))) {
      yield* this.#titles
      this.#titles = undefined
    }
    for (const entry of isJson ? this.#json.read(trimmed) : readTextLine(trimmed)) {
      if (this.#titles === undefined) yield { ...entry, line }
      else this.#titles.push({ ...entry, line })
    }
  }

  *end(line: number): Generator<ListEntry> {
    yield* this.#titles ?? []
    for (const entry of this.#json.end()) yield { ...entry, line }
    if (this.#row !== undefined) throw unclosedQuote(this.#row.line)
  }

  *#readRow(text: string, line: number, table: Table): Generator<ListEntry> {
    const row = { text: this.#row === undefined ? text : `${this.#row.text}\n${text}`, line: this.#row?.line ?? line }
    // A name in the first column may begin like a comment.
    if (isComment(row.text.trim()) && (table.columns.get('cid') === 0 || !hasCid(row.text))) return
    const cells = splitCells(row.text, table.delimiter)
    this.#row = cells === undefined ? row : undefined
    if (cells === undefined && row.text.length > MAX_ROW_CHARACTERS) throw unclosedQuote(row.line)
    // Empty rows, the rule of a Markdown table, and the header of a file that was appended.
    if (cells === undefined || cells.every((cell) => /^[-: ]*$/.test(cell)) || cells.join() === table.titles.join())
      return
    yield { ...readRow(cells, table), line }
  }
}

const isComment = (text: string): boolean => text.startsWith('#') || text.startsWith('//')

const hasCid = (text: string): boolean => text.split(/[\s,;|"'`]+/).some(findCid)

const unclosedQuote = (line: number): Error => new Error(`the quote in line ${line} is never closed`)
