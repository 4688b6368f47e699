/**
 * Reads a list of pins in any of the forms that `docs/move-in/pin-lists.md` lists, with any line end and encoding. It holds only a few lines at a time, so
 * the list may have any size. Called by `commands/pin-import.ts`.
 */

import { decodeWithLineFeeds, isInvalidText, maxLineBytes } from '@quorate/client'
import { ignoredColumns } from './columns.ts'
import { hasCid, inLine, isComment, type ListEntry, mayBeHeader } from './entry.ts'
import { JsonList } from './json-list.ts'
import { DELIMITERS, type Header, readHeader, Table } from './table.ts'
import { TextList } from './text-list.ts'

export type { ListEntry }

/** Lines above the header of a table, such as a title. */
const MAX_TITLE_LINES = 20
/** A longer line of JSON is read in parts. */
const PART_CHARACTERS = 64 * 1024
/** A bracket that is not a check box, a number or a link of Markdown. */
const JSON_START = /^(?:\{|\[(?![ xX]\]\s+\S|\d+\]|[^\]"{]*\]\())/

/** @throws {Error} if the source fails or is not text, or if a line is too long */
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
      const [text = '', afterZero] = chunk.split('\0', 2)
      const lines = text.split('\n')
      lines[0] = rest + lines[0]
      rest = lines.pop()!
      for (const whole of lines) for (const entry of reader.read(whole, line++)) yield entry
      if (afterZero !== undefined) throw notText(line)
      if (rest.length <= restLimit) continue
      const part = reader.readPart(rest, line)
      for (const entry of part.entries) yield entry
      rest = part.rest
      if (rest.length > maxLineBytes) throw new RangeError(`line ${line} has more than ${maxLineBytes} characters`)
      // Text that has to wait is searched again only when it has doubled.
      restLimit = Math.min(Math.max(PART_CHARACTERS, 2 * rest.length), maxLineBytes)
    }
  } catch (cause) {
    throw isInvalidText(cause)
      ? new Error(`line ${line} is not valid UTF-16. Save the file as UTF-8`, { cause })
      : cause
  }
  yield* reader.read(rest, line)
  yield* reader.end()
  if (isGuessed) yield { line, note: 'the file is not UTF-8 or UTF-16, and was read as Windows-1252' }
}

const notText = (line: number): Error =>
  new Error(
    `line ${line} has a zero byte, so it is not a text file, or it mixes encodings. Save a spreadsheet as CSV in UTF-8, and unpack an archive`
  )

/** Finds the form of the list, and passes its lines to the reader of that form. */
class ListReader {
  readonly #json = new JsonList()
  readonly #text = new TextList()
  #table: Table | undefined
  #delimiters = DELIMITERS
  /** The first lines, as long as none has a CID. They are titles if a header follows. */
  #above: { readonly text: string; readonly line: number }[] | undefined = []
  /** The line of JSON of which a part has been read. */
  #partLine = 0

  read(raw: string, line: number): readonly ListEntry[] {
    if (line === this.#partLine) return this.#json.read(raw, line)
    // Text from web pages and joined files has invisible characters at its ends, and DOS ends a file with Ctrl-Z.
    const text = raw.replace(/^[\u200b\ufeff]+|[\u200b\cZ]$/g, '')
    if (this.#table !== undefined) return inLine(this.#table.read(text, line), line)
    const trimmed = text.trim()
    if (this.#json.isOpen) return this.#json.read(trimmed, line)
    // The second line of a name may begin with a bracket.
    const isJson = JSON_START.test(trimmed) && (!this.#text.isOpen || /[{[]$/.test(trimmed) || hasCid(trimmed))
    if (isJson) return [...this.#endText(), ...this.#json.read(trimmed, line)]
    return this.#above === undefined ? this.#text.read(text, line) : this.#readAtTop(text, line, this.#above)
  }

  /** Reads the beginning of a long line, if it is JSON. @returns also the text that must be read again with its continuation */
  readPart(text: string, line: number): ReturnType<JsonList['readPart']> {
    const isJson = line === this.#partLine || this.#json.isOpen || JSON_START.test(text.trimStart())
    if (this.#table !== undefined || !isJson) return { entries: [], rest: text }
    this.#partLine = line
    const before = this.#endText()
    const { entries, rest } = this.#json.readPart(text, line)
    return { entries: [...before, ...entries], rest }
  }

  /** @throws {Error} if a quote is not closed */
  end(): readonly ListEntry[] {
    this.#table?.end()
    return [...this.#endText(), ...this.#json.end()]
  }

  #readAtTop(text: string, line: number, above: { text: string; line: number }[]): readonly ListEntry[] {
    const trimmed = text.trim()
    // Excel takes the delimiter from such a line.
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

  /** The list has no header, so its first lines are read as the others are. */
  #endTop(): readonly ListEntry[] {
    const above = this.#above ?? []
    this.#above = undefined
    return above.flatMap(({ text, line }) => this.#text.read(text, line))
  }

  #endText(): readonly ListEntry[] {
    return [...this.#endTop(), ...this.#text.end()]
  }
}
