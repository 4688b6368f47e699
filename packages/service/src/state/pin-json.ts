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

/**
 * Returns the texts of the objects that end in each chunk. Only white space, and the brackets and commas of an array, may be between them.
 */
async function* splitObjects(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<readonly ObjectText[]> {
  let rest = ''
  /** The position in `rest` up to which the text was searched. */
  let at = 0
  let depth = 0
  let inString = false
  let inList = false
  let line = 1
  let firstLine = 1
  // Programs write backups in Unicode, so other bytes are more likely damage than another encoding.
  async function* decoded(): AsyncGenerator<string> {
    try {
      yield* decodeWithLineFeeds(chunks)
    } catch (cause) {
      if (!isInvalidText(cause)) throw cause
      const advice = 'If it was saved as Windows-1252 (ANSI), save it as UTF-8'
      throw new PinFileError(`${name} is not text in UTF-8 or UTF-16 (line ${line}). ${advice}`, { cause })
    }
  }
  for await (const chunk of decoded()) {
    rest += chunk
    const texts: ObjectText[] = []
    let start = 0
    // Without a line feed, each object would search the whole chunk for one.
    const hasLines = chunk.includes('\n')
    for (; at < rest.length; at++) {
      const end = depth === 0 && hasLines ? endOfLine(rest, at) : undefined
      if (end !== undefined) {
        texts.push({ text: rest.slice(at, end), line: line++ })
        at = end
        continue
      }
      const code = rest.charCodeAt(at)
      if (code === LINE_FEED) line++
      if (inString) {
        if (code === BACKSLASH) at++
        else if (code === QUOTE) inString = false
      } else if (code === QUOTE && depth > 0) inString = true
      else if (code === OPEN) {
        if (depth++ === 0) [start, firstLine] = [at, line]
      } else if (code === CLOSE && depth > 0) {
        if (--depth === 0) texts.push({ text: rest.slice(start, at + 1), line: firstLine })
      } else if (depth > 0 || code <= SPACE || code === COMMA || code === BYTE_ORDER_MARK) continue
      else if (code === OPEN_LIST || code === CLOSE_LIST) inList = code === OPEN_LIST
      else {
        const found = JSON.stringify(rest.slice(at, at + 40))
        throw new PinFileError(`${name} does not hold pins: ${found} is not a JSON object (line ${line})`)
      }
    }
    yield texts
    rest = depth === 0 ? '' : rest.slice(start)
    at = depth === 0 ? 0 : at - start
    if (rest.length > MAX_PIN_CHARACTERS)
      throw new PinFileError(`${name} has an object of more than ${MAX_PIN_CHARACTERS} characters (line ${firstLine})`)
  }
  // The import of the first part of a backup would unpin the rest.
  if (depth > 0) throw new PinFileError(`${name} ends in the middle of a pin (line ${firstLine})`)
  if (inList) throw new PinFileError(`${name} ends in the middle of its array: the closing bracket is missing`)
}
