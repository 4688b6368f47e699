/**
 * Reads the text files that operators write, in any common encoding: configuration files, `identity.json`, `peerstore`, certificates and tokens. Those in
 * JSON may have comments and trailing commas.
 */

import { readFile } from 'node:fs/promises'
import { decodeText } from '@quorate/client/api'
import { type JSONPath, printParseErrorCode, visit } from 'jsonc-parser'

/**
 * @param onGuess - called if the file is not Unicode, and is read as Windows-1252
 * @throws the error of `readFile`
 */
export const readTextFile = async (path: string, onGuess?: () => void): Promise<string> =>
  decodeText(await readFile(path), onGuess)

export const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, '\n')

/** The line end that a file keeps when it is written again: that of its first line. */
export const lineEndOf = (text: string): string => /\r\n?|\n/.exec(text)?.[0] ?? '\n'

const STRING = /"[^"\\\n]*(?:\\.[^"\\\n]*)*"?/.source
/** A comment that is never closed matches to the end, so that the search takes linear time. Text from web pages has unusual spaces. */
const IGNORED = new RegExp(`(${STRING})|(?://|#)[^\\n]*|/\\*[^]*?\\*/|(/\\*[^]*)|[^\\S \\t\\n]|\\u200b`, 'g')
/** A comma that follows no value stays, so that it is an error. */
const LAST_COMMAS = new RegExp(`(${STRING}|[[{,]\\s*,)|,(?=\\s*[}\\]])`, 'g')

const blank = (text: string): string => text.replace(/[^\n]/g, ' ')

/** Turns comments into spaces. `jsonc-parser` does not know those that begin with `#`. @param text - with LF as its line end */
export const withoutComments = (text: string): string =>
  text.replace(IGNORED, (found, string?: string, unclosed?: string) => string ?? unclosed ?? blank(found))

/**
 * Turns the text of a configuration file into JSON. Comments, and commas after the last item of an object or array, become spaces, so that errors name
 * the right line and column.
 */
export const plainJson = (text: string): string =>
  withoutComments(withLineFeeds(text)).replace(LAST_COMMAS, (found, kept?: string) => kept ?? blank(found))

/** Far more than a configuration needs, and few enough for the recursive parser. */
const MAX_DEPTH = 500

const FAULTS: Readonly<Record<string, string>> = {
  PropertyNameExpected: 'a key in double quotes must be here',
  ValueExpected: 'a value must be here',
  ColonExpected: 'a colon is missing',
  CommaExpected: 'a comma is missing',
  CloseBraceExpected: 'a } is missing',
  CloseBracketExpected: 'a ] is missing',
  EndOfFileExpected: 'text follows the last bracket',
  UnexpectedEndOfComment: 'the comment is not closed',
  UnexpectedEndOfString: 'the text has no closing quote',
  InvalidEscapeCharacter: 'the text has an invalid escape; write \\\\ for a backslash',
  InvalidUnicode: 'the text has an invalid escape; write \\\\ for a backslash',
  InvalidCharacter: 'the text has a tab or another control character'
}

const NO_VALUE = 'this is no text in double quotes, number, true, false or null'

export interface JsonOutline {
  /** Where and why the text stops being JSON. It never quotes the text, which may be a secret. */
  readonly fault?: string
  /** The line of each key, and of each object in a list, by its path, such as `ports.http` or `services.0`. Paths have at most four parts. */
  readonly lines: ReadonlyMap<string, number>
  /** The keys that an object has twice, with the line of the later one. The earlier one is ignored, and may be what the operator has just written. */
  readonly repeated: readonly { readonly key: string; readonly line: number }[]
}

/** @param text - the result of {@link plainJson} */
export function outlineJson(text: string): JsonOutline {
  const lines = new Map<string, number>()
  const repeated: { key: string; line: number }[] = []
  if (text.trim() === '') return { fault: 'it is empty', lines, repeated }
  /** The keys of each open object or list. */
  const open: Set<string>[] = []
  const fail = (offset: number, reason: string): never => {
    const above = text.slice(0, Math.min(offset, text.trimEnd().length - 1)).split('\n')
    throw new SyntaxError(`it is not JSON at line ${above.length}, column ${above.at(-1)!.length + 1}: ${reason}`)
  }
  const begin = (offset: number, _length: number, line: number, _column: number, path: () => JSONPath): void => {
    if (open.length <= 4 && typeof path().at(-1) === 'number') lines.set(path().join('.'), line + 1)
    if (open.push(new Set()) > MAX_DEPTH) fail(offset, `more than ${MAX_DEPTH} objects and lists are inside each other`)
  }
  try {
    visit(text, {
      onObjectBegin: begin,
      onArrayBegin: begin,
      onObjectEnd: () => void open.pop(),
      onArrayEnd: () => void open.pop(),
      onObjectProperty: (key, _offset, _length, line, _column, path) => {
        if (open.at(-1)!.has(key)) repeated.push({ key, line: line + 1 })
        open.at(-1)!.add(key)
        if (open.length <= 4) lines.set([...path(), key].join('.'), line + 1)
      },
      onError: (code, offset, length) =>
        fail(
          offset,
          FAULTS[printParseErrorCode(code)] ?? strangeCharacter(text.slice(offset, offset + length)) ?? NO_VALUE
        )
    })
    return { lines, repeated }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    return { fault: error.message, lines, repeated }
  }
}

/** The fault of a word that has a character of another encoding, or begins with the quote of a word processor. */
export function strangeCharacter(word: string): string | undefined {
  if (/[\0\ufffd]/.test(word)) return 'the file is damaged, or mixes encodings. Save it as UTF-8'
  return /^[“”„‘’«»]/.test(word) ? 'this is a typographic quote; write "' : undefined
}

/** Says where and why a text is not JSON. @param text - the result of {@link plainJson} */
export const jsonFault = (text: string): string => outlineJson(text).fault ?? 'it is not JSON'
