/**
 * Reads a list of pins in any of the formats described in `docs/move-in/pin-lists.md`, and detects its line endings and
 * text encoding. Only a few lines are buffered at a time, so the list can have any size. Called by
 * `commands/pin-import.ts`.
 */

import { decodeWithLineFeeds, InvalidTextError, maxLineBytes } from '@quorate/client'
import { ignoredColumns } from './columns.ts'
import { hasCid, inLine, isComment, type ListEntry, mayBeHeader } from './entry.ts'
import { JsonList } from './json-list.ts'
import { DELIMITERS, type Header, readHeader, Table } from './table.ts'
import { TextList } from './text-list.ts'

export type { ListEntry }

/** Maximum number of lines, such as a title, that may precede the header of a table. */
const MAX_TITLE_LINES = 20
/** A line of JSON that is longer than this is parsed in parts. */
const PART_CHARACTERS = 64 * 1024
/**
 * Matches the start of JSON: a brace, or a bracket that does not begin a Markdown check box, a bracketed number or a
 * link.
 */
const JSON_START = /^(?:\{|\[(?![ xX]\]\s+\S|\d+\]|[^\]"{]*\]\())/

/**
 * Yields the entries of a list of pins.
 *
 * @throws {Error} if the source fails or is not text, or if a line is too long
 */
export async function* readPinList(source: AsyncIterable<Uint8Array>): AsyncGenerator<ListEntry> {
  const reader = new ListReader()
  let isGuessed = false
  const chunks = decodeWithLineFeeds(source, () => {
    isGuessed = true
  })
  let line = 1
  let rest = ''
  let restLimit = PART_CHARACTERS
  try {
    for await (const chunk of chunks) {
      const lines = chunk.split('\n')
      lines[0] = rest + lines[0]
      rest = lines.pop()!
      for (const whole of lines) for (const entry of reader.read(whole, line++)) yield entry
      if (rest.length <= restLimit) continue
      const part = reader.readPart(rest, line)
      for (const entry of part.entries) yield entry
      rest = part.rest
      if (rest.length > maxLineBytes) throw new RangeError(`line ${line} has more than ${maxLineBytes} characters`)
      // Parse the leftover text again only after it has doubled in length, so that it is not rescanned for every chunk.
      restLimit = Math.min(Math.max(PART_CHARACTERS, 2 * rest.length), maxLineBytes)
    }
  } catch (cause) {
    throw cause instanceof InvalidTextError ? new Error(`line ${line}: ${cause.message}`, { cause }) : cause
  }
  yield* reader.read(rest, line)
  yield* reader.end()
  if (isGuessed) yield { line, note: 'the file is not UTF-8 or UTF-16, and was read as Windows-1252' }
}

/** Detects the format of the list, and passes each line to the parser for that format. */
class ListReader {
  readonly #json = new JsonList()
  readonly #text = new TextList()
  #table: Table | undefined
  #delimiters = DELIMITERS
  /**
   * The leading lines, which are buffered until a header or a CID appears. If a header follows, they are treated as
   * titles. Undefined once the format is decided.
   */
  #above: { readonly text: string; readonly line: number }[] | undefined = []
  /** The number of the JSON line that `readPart` has partly parsed. */
  #partLine = 0

  read(raw: string, line: number): readonly ListEntry[] {
    if (line === this.#partLine) return this.#json.read(raw, line)
    // Strip invisible characters at the ends of the line. They come from web pages and concatenated files, and DOS ends
    // a file with Ctrl-Z.
    const text = raw.replace(/^[\u200b\ufeff]+|[\u200b\cZ]$/g, '')
    if (this.#table !== undefined) return inLine(this.#table.read(text, line), line)
    const trimmed = text.trim()
    if (this.#json.isOpen) return this.#json.read(trimmed, line)
    // While a multi-line name may be in progress, a leading bracket alone does not prove that the line is JSON.
    const isJson = JSON_START.test(trimmed) && (!this.#text.isOpen || /[{[]$/.test(trimmed) || hasCid(trimmed))
    if (isJson) return [...this.#endText(), ...this.#json.read(trimmed, line)]
    return this.#above === undefined ? this.#text.read(text, line) : this.#readAtTop(text, line, this.#above)
  }

  /**
   * Parses the beginning of a long line if that line is JSON.
   *
   * @returns the entries found, and `rest`, the unparsed text that must be passed in again with its continuation
   */
  readPart(text: string, line: number): ReturnType<JsonList['readPart']> {
    const isJson = line === this.#partLine || this.#json.isOpen || JSON_START.test(text.trimStart())
    if (this.#table !== undefined || !isJson) return { entries: [], rest: text }
    this.#partLine = line
    const before = this.#endText()
    const { entries, rest } = this.#json.readPart(text, line)
    return { entries: [...before, ...entries], rest }
  }

  /**
   * Finishes the input, and returns the entries that are still buffered.
   *
   * @throws {Error} if a quote in a table is not closed
   */
  end(): readonly ListEntry[] {
    this.#table?.end()
    return [...this.#endText(), ...this.#json.end()]
  }

  #readAtTop(text: string, line: number, above: { text: string; line: number }[]): readonly ListEntry[] {
    const trimmed = text.trim()
    // A line such as `sep=;` is Excel's way of declaring the delimiter.
    const delimiter = /^"?sep=(.)/i.exec(text)?.[1]
    if (delimiter !== undefined) this.#delimiters = [delimiter]
    const isInQuotes = above.flatMap((title) => title.text.match(/"/g) ?? []).length % 2 === 1
    const isSkipped = !isInQuotes && (/^[\s,;|]*$/.test(text) || (isComment(trimmed) && !mayBeHeader(trimmed)))
    if (delimiter !== undefined || isSkipped || /^(?:cid|hash) name$/i.test(trimmed)) return []
    const header = readHeader(text, this.#delimiters)
    if (header !== undefined) return this.#beginTable(header, line, above)
    if (isComment(trimmed) && !isInQuotes) return []
    const isRow = hasCid(trimmed)
    const last = above.at(-1)
    const inferred = isRow && last !== undefined ? readHeader(last.text, this.#delimiters, text) : undefined
    if (inferred !== undefined)
      return [...this.#beginTable(inferred, last!.line, above.slice(0, -1)), ...this.read(text, line)]
    above.push({ text, line })
    return isRow || above.length > MAX_TITLE_LINES ? this.#endTop() : []
  }

  #beginTable(header: Header, line: number, titles: readonly { line: number }[]): readonly ListEntry[] {
    this.#table = new Table(header)
    this.#above = undefined
    const note = `these lines above the header are not imported: ${titles.map((title) => title.line).join(', ')}`
    return inLine([...(titles.length > 0 ? [{ note }] : []), ...ignoredColumns(header)], line)
  }

  /**
   * Parses the buffered leading lines as ordinary lines of text. Called once it is clear that the list has no header.
   */
  #endTop(): readonly ListEntry[] {
    const above = this.#above ?? []
    this.#above = undefined
    return above.flatMap(({ text, line }) => this.#text.read(text, line))
  }

  #endText(): readonly ListEntry[] {
    return [...this.#endTop(), ...this.#text.end()]
  }
}
