/**
 * Reads and writes pins as text, in the format of `ipfs-cluster-service state export`: one JSON object per line. Like
 * IPFS Cluster's `state import`, the reader also accepts objects with any layout, and the JSON array that releases
 * before 0.12 wrote. Used by `cli/state-command.ts` and `features/move-in/`.
 */

import {
  decodeWithLineFeeds,
  encodeLine,
  InvalidTextError,
  isPrivate,
  type Pin,
  parseJson,
  pinCodec,
  resemblesTreePin,
  treeMark
} from '@quorate/client/api'
import { completePin } from './complete-pin.ts'

/**
 * Maximum size of one JSON object. A pin has only a few kilobytes, so this limit only guards against a file in which an
 * object is never closed.
 */
const MAX_PIN_CHARACTERS = 16 * 1024 * 1024

export function writePinLine(pin: Pin): string {
  const line = encodeLine(pinCodec, pin)
  return isNamedLikeTree(pin) && !isPrivate(pin) ? `${line.slice(0, -2)},"private":false}\n` : line
}

/** Whether a pin may be the root of a tree, or an upload into one, as an export without privacy has written it. */
const isNamedLikeTree = ({ name, metadata, expireAtMs }: Pin): boolean =>
  /^(?:files|upload)/.test(name) &&
  Object.keys(metadata).length === 0 &&
  resemblesTreePin({ name, metadata: { [treeMark]: expireAtMs === undefined ? 'files' : 'upload' } })

/** Whether a pin that was read from a file is private although it does not say so. */
export const isFormerTree = (pin: Pin): boolean => pin.private === undefined && isNamedLikeTree(pin)

/** The file contains no pins, or an invalid one. */
export class PinFileError extends Error {
  static override readonly name = 'PinFileError'
  override readonly name = 'PinFileError'
}

/**
 * Reads the pins in the order of the file. For each chunk of input, it yields the pins that were completed in that
 * chunk.
 *
 * @param name - the name of the file, for error messages
 * @throws {PinFileError} if the file has no pins, or if a pin cannot be read. The message gives the number and line of
 *   that pin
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
  // An empty file is usually the result of a failed export, and importing it would unpin everything.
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
/** A byte order mark can appear between objects if several files were concatenated. */
const BYTE_ORDER_MARK = 0xfeff

/**
 * Returns the position of the end of the line that starts at `at`, if that line is one complete object. Otherwise
 * returns undefined. This fast path handles the usual case without scanning character by character.
 */
function endOfLine(text: string, at: number): number | undefined {
  if (text.charCodeAt(at) !== OPEN) return undefined
  const end = text.indexOf('\n', at)
  if (end < 0 || text.charCodeAt(end - 1) !== CLOSE) return undefined
  return /\}[\s,]*\{/.test(text.slice(at, end)) ? undefined : end
}

interface ObjectText {
  readonly text: string
  /** The number of the line in which the object begins, starting at 1. */
  readonly line: number
}

/** For each chunk of input, yields the texts of the objects that were completed in that chunk. */
async function* splitObjects(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<readonly ObjectText[]> {
  const splitter = new ObjectSplitter(name)
  try {
    for await (const chunk of decodeWithLineFeeds(chunks)) {
      yield splitter.read(chunk)
      splitter.keepRest()
    }
  } catch (cause) {
    if (!(cause instanceof InvalidTextError)) throw cause
    // Programs write exports in Unicode, so invalid bytes more likely mean damage than another encoding. No other
    // encoding is tried.
    throw new PinFileError(`cannot read ${name} at line ${splitter.line}: ${cause.message}`, { cause })
  }
  splitter.end()
}

/**
 * Splits a text into its JSON objects. Only white space, and the brackets and commas of an array, may appear between
 * the objects.
 */
class ObjectSplitter {
  line = 1
  readonly #name: string
  #text = ''
  /** The position up to which `#text` has been scanned. */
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
    // Skip the fast path if the chunk has no line feed. Otherwise `endOfLine` would scan the whole chunk again for each
    // object.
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

  /** Processes one character inside an object. Returns true if the character closes the object. */
  #endsObject(code: number): boolean {
    if (code === QUOTE) this.#inString = !this.#inString
    else if (this.#inString) this.#at += code === BACKSLASH ? 1 : 0
    else if (code === OPEN) this.#depth++
    else if (code === CLOSE) this.#depth--
    return this.#depth === 0
  }

  /** Drops the text that has been processed, and keeps only the incomplete last object. */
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

  /**
   * Checks that the input is complete.
   *
   * @throws {PinFileError} if the text is truncated, because importing only the first part of an export would unpin the
   *   rest
   */
  end(): void {
    if (this.#depth > 0) throw new PinFileError(`${this.#name} ends in the middle of a pin (line ${this.#firstLine})`)
    if (this.#inList)
      throw new PinFileError(`${this.#name} ends in the middle of its array: the closing bracket is missing`)
  }
}
