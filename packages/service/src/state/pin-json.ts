/**
 * Reads and writes pins as text, in the format of `ipfs-cluster-service state export`: one JSON object for each line. Like `state import`
 * of IPFS Cluster, this also reads objects with any layout, and the array that releases before 0.12 wrote. Used by `cli/state-command.ts`.
 */

import { decodeWithLineFeeds, encodeLine, isInvalidText, type Pin, parseJson, pinCodec } from '@quorate/client/api'
import { completePin } from './complete-pin.ts'

/** The maximum size of one object. A pin has a few kilobytes. The limit matters for a file in which an object never ends. */
const MAX_PIN_CHARACTERS = 16 * 1024 * 1024

export const writePinLine = (pin: Pin): string => encodeLine(pinCodec, pin)

/** The file contains no pins, or an invalid one. */
export class PinFileError extends Error {
  static override readonly name = 'PinFileError'
  override readonly name = 'PinFileError'
}

/**
 * Reads the pins in the order of the file. Each result has all pins that ended in one chunk.
 *
 * @param name - the name of the file, for errors
 * @throws {PinFileError} with the number and the line of the pin that cannot be read, or if there is none
 */
export async function* readPins(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<readonly Pin[]> {
  let number = 0
  for await (const texts of splitObjects(chunks, name)) {
    const pins: Pin[] = []
    for (const { text, line } of texts) {
      number++
      try {
        pins.push(completePin(parseJson(text, 'the text') as Record<string, unknown>))
      } catch (error) {
        throw new PinFileError(
          `Pin ${number} of ${name} cannot be imported: ${(error as Error).message} (line ${line})`,
          {
            cause: error
          }
        )
      }
    }
    yield pins
  }
  // An empty input is usually what an export that failed has left. Its import would unpin everything.
  if (number === 0) throw new PinFileError(`There are no pins in ${name}. Nothing was changed`)
}

const LINE_FEED = 0x0a
const QUOTE = 0x22
const COMMA = 0x2c
const OPEN_LIST = 0x5b
const BACKSLASH = 0x5c
const CLOSE_LIST = 0x5d
const OPEN = 0x7b
const CLOSE = 0x7d
const SPACE = 0x20
/** In the middle of files that were joined. */
const BYTE_ORDER_MARK = 0xfeff

/**
 * Returns the end of the line that starts at `at`, if the line is one complete object. This is the usual case, and much faster than a
 * search by character.
 */
function endOfLine(text: string, at: number): number | undefined {
  if (text.charCodeAt(at) !== OPEN) return undefined
  const end = text.indexOf('\n', at)
  if (end < 0 || text.charCodeAt(end - 1) !== CLOSE) return undefined
  return /\}[\s,]*\{/.test(text.slice(at, end)) ? undefined : end
}

interface ObjectText {
  readonly text: string
  /** The line in which the object begins, from 1 on. */
  readonly line: number
}

/** Returns the texts of the objects that end in each chunk. */
async function* splitObjects(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<readonly ObjectText[]> {
  const splitter = new ObjectSplitter(name)
  try {
    for await (const chunk of decodeWithLineFeeds(chunks)) {
      yield splitter.read(chunk)
      splitter.keepRest()
    }
  } catch (cause) {
    if (!isInvalidText(cause)) throw cause
    // Programs write backups in Unicode, so other bytes are more likely damage than another encoding.
    const advice = 'If it was saved as Windows-1252 (ANSI), save it as UTF-8'
    throw new PinFileError(`${name} is not text in UTF-8 or UTF-16 (line ${splitter.line}). ${advice}`, { cause })
  }
  splitter.end()
}

/** Finds JSON objects in a text. Only white space, and the brackets and commas of an array, may be between them. */
class ObjectSplitter {
  line = 1
  readonly #name: string
  #text = ''
  /** The position up to which the text was searched. */
  #at = 0
  /** The position and the line at which the current object begins. */
  #start = 0
  #firstLine = 1
  #depth = 0
  #inString = false
  #inList = false

  constructor(name: string) {
    this.#name = name
  }

  read(chunk: string): ObjectText[] {
    this.#text += chunk
    const text = this.#text
    const objects: ObjectText[] = []
    // Without a line feed, each object would search the whole chunk for one.
    const hasLines = chunk.includes('\n')
    for (; this.#at < text.length; this.#at++) {
      const end = this.#depth === 0 && hasLines ? endOfLine(text, this.#at) : undefined
      if (end !== undefined) {
        objects.push({ text: text.slice(this.#at, end), line: this.line++ })
        this.#at = end
        continue
      }
      const code = text.charCodeAt(this.#at)
      if (code === LINE_FEED) this.line++
      if (this.#depth === 0) this.#readBetween(code)
      else if (this.#endsObject(code))
        objects.push({ text: text.slice(this.#start, this.#at + 1), line: this.#firstLine })
    }
    return objects
  }

  #readBetween(code: number): void {
    if (code === OPEN) [this.#depth, this.#start, this.#firstLine] = [1, this.#at, this.line]
    else if (code === OPEN_LIST || code === CLOSE_LIST) this.#inList = code === OPEN_LIST
    else if (code > SPACE && code !== COMMA && code !== BYTE_ORDER_MARK) {
      const found = JSON.stringify(this.#text.slice(this.#at, this.#at + 40))
      throw new PinFileError(`${this.#name} does not hold pins: ${found} is not a JSON object (line ${this.line})`)
    }
  }

  /** Reads a character within an object. */
  #endsObject(code: number): boolean {
    if (code === QUOTE) this.#inString = !this.#inString
    else if (this.#inString) this.#at += code === BACKSLASH ? 1 : 0
    else if (code === OPEN) this.#depth++
    else if (code === CLOSE) this.#depth--
    return this.#depth === 0
  }

  /** Drops the text before the object that has not ended yet. */
  keepRest(): void {
    const start = this.#depth === 0 ? this.#at : this.#start
    this.#text = this.#text.slice(start)
    this.#at -= start
    this.#start = 0
    if (this.#text.length > MAX_PIN_CHARACTERS)
      throw new PinFileError(
        `${this.#name} has an object of more than ${MAX_PIN_CHARACTERS} characters (line ${this.#firstLine})`
      )
  }

  /** @throws {PinFileError} if the text is cut off, because the import of the first part of a backup would unpin the rest */
  end(): void {
    if (this.#depth > 0) throw new PinFileError(`${this.#name} ends in the middle of a pin (line ${this.#firstLine})`)
    if (this.#inList)
      throw new PinFileError(`${this.#name} ends in the middle of its array: the closing bracket is missing`)
  }
}
