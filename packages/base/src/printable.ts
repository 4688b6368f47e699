/** Keeps text from users, such as file names, from controlling a terminal or forging lines in a program's output. */

import { escapeBidi } from './escape-bidi.ts'

/** Escapes all control characters of a value, including line breaks. */
export const printable = (text: string): string =>
  escapeOutput(text.replace(/\p{Cc}/gu, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`))

/**
 * Escapes the control characters and line separators that `JSON.stringify` leaves as they are. The escapes do not
 * change the meaning of JSON, so all output of a program can pass through this function.
 */
export const escapeOutput = (text: string): string =>
  escapeBidi(text).replace(
    /[\u007f-\u009f\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  )

/** Creates an error whose message has several lines, which `printableError` keeps apart. Empty lines are left out. */
export function errorInLines<T extends Error>(create: (message: string) => T, given: readonly string[]): T {
  const lines = given.filter((line) => line !== '')
  return Object.assign(create(lines.join('\n')), { lines })
}

/**
 * Returns the message of an error with its control characters escaped. Only the line breaks between the `lines` of the
 * error, or of a cause that its message quotes, are kept.
 */
export function printableError(error: unknown): string {
  if (!(error instanceof Error)) return printable(String(error))
  const seen = new Set<Error>()
  for (let part: unknown = error; part instanceof Error && !seen.has(part); part = part.cause) {
    seen.add(part)
    if ('lines' in part && Array.isArray(part.lines))
      return error.message.split(part.message).map(printable).join(part.lines.map(printable).join('\n'))
  }
  return printable(error.message)
}
