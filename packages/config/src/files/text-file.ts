/**
 * Reads the text files that operators write, in any common encoding: configuration files, `identity.json`, `peerstore`,
 * certificates and tokens. The JSON files among them may have comments and trailing commas.
 */

import { readFile } from 'node:fs/promises'
import { decodeText } from '@quorate/client/api'
import { type JSONPath, printParseErrorCode, visit } from 'jsonc-parser'

/**
 * Reads a text file in UTF-8, UTF-16 with a byte order mark, or Windows-1252.
 *
 * @param onGuess - called if the file is not Unicode, and is therefore decoded as Windows-1252
 * @throws the error of `readFile` if the file cannot be read, or an `InvalidTextError` if it is not text
 */
export const readTextFile = async (path: string, onGuess?: () => void): Promise<string> =>
  decodeText(await readFile(path), onGuess)

export const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, '\n')

/** Returns the line ending of the first line. A file that is rewritten uses this line ending throughout. */
export const lineEndOf = (text: string): string => /\r\n?|\n/.exec(text)?.[0] ?? '\n'

const STRING = /"[^"\\\n]*(?:\\.[^"\\\n]*)*"?/.source
/**
 * Matches comments, and the unusual whitespace characters that come with text pasted from web pages. It also matches
 * strings (group 1), so that their content is left alone. An unclosed block comment (group 2) matches up to the end of
 * the text, which keeps the matching time linear.
 */
const IGNORED = new RegExp(`(${STRING})|(?://|#)[^\\n]*|/\\*[^]*?\\*/|(/\\*[^]*)|[^\\S \\t\\n]|\\u200b`, 'g')
/**
 * Matches a comma before a closing bracket. Group 1 matches what must be kept: strings, and a comma that does not
 * follow a value, which has to remain a syntax error.
 */
const LAST_COMMAS = new RegExp(`(${STRING}|[[{,]\\s*,)|,(?=\\s*[}\\]])`, 'g')

const blank = (text: string): string => text.replace(/[^\n]/g, ' ')

/**
 * Replaces comments with spaces. This is done here because `jsonc-parser` does not recognize comments that begin with
 * `#`.
 *
 * @param text - must use LF as its line ending
 */
export const withoutComments = (text: string): string =>
  text.replace(IGNORED, (found, string?: string, unclosed?: string) => string ?? unclosed ?? blank(found))

/**
 * Turns the text of a configuration file into standard JSON. Comments and trailing commas are replaced with spaces
 * instead of being removed, so that error messages still give the right line and column.
 */
export const plainJson = (text: string): string =>
  withoutComments(withLineFeeds(text)).replace(LAST_COMMAS, (found, kept?: string) => kept ?? blank(found))

/**
 * Maximum nesting depth. It is far more than a configuration needs, and low enough that the recursive parser cannot
 * overflow the stack.
 */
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
  /**
   * The position and cause of the first syntax error, if there is one. The message never quotes the text, which may
   * contain a secret.
   */
  readonly fault?: string
  /**
   * The line number of each key and of each object in a list, indexed by its dotted path, such as `ports.http` or
   * `services.0`. Only paths of up to four parts are recorded.
   */
  readonly lines: ReadonlyMap<string, number>
  /**
   * The keys that occur twice in one object, each with the line of the later occurrence. They deserve a warning,
   * because the earlier occurrence is ignored and may be the one that the operator has just edited.
   */
  readonly repeated: readonly { readonly key: string; readonly line: number }[]
}

/**
 * Checks the syntax of a JSON text, and finds the line numbers of its keys and any duplicate keys.
 *
 * @param text - the result of {@link plainJson}
 */
export function outlineJson(text: string): JsonOutline {
  const lines = new Map<string, number>()
  const repeated: { key: string; line: number }[] = []
  if (text.trim() === '') return { fault: 'it is empty', lines, repeated }
  /** A stack with the keys seen so far in each object or list that is still open. */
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

/**
 * Explains a syntax error that is caused by a wrongly encoded character, or by a typographic quote from a word
 * processor. Returns undefined if `word` has neither problem.
 */
export function strangeCharacter(word: string): string | undefined {
  if (/[\0\ufffd]/.test(word)) return 'the file is damaged, or mixes encodings. Save it as UTF-8'
  return /^[“”„‘’«»]/.test(word) ? 'this is a typographic quote; write "' : undefined
}

/**
 * Returns a message that says where and why a text is not valid JSON.
 *
 * @param text - the result of {@link plainJson}
 */
export const jsonFault = (text: string): string => outlineJson(text).fault ?? 'it is not JSON'
