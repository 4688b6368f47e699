/**
 * Helpers that declare options for yargs and read the values that it returns. Used by the commands of `cli/main.ts`.
 */

export const textOption = (describe: string) => ({ type: 'string', requiresArg: true, describe }) as const
export const flagOption = (describe: string) => ({ type: 'boolean', default: false, describe }) as const

/** Thrown when the command-line arguments are invalid. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/**
 * Returns the last value of an option. If the option was repeated, yargs returns an array, although its types say
 * otherwise.
 */
export function last(value: unknown): string | undefined {
  const found: unknown = Array.isArray(value) ? value.at(-1) : value
  return typeof found === 'string' ? found : undefined
}

/** Returns all values of an option that may be repeated. */
export const valuesOf = (value: unknown): string[] => [value].flat().filter((item) => typeof item === 'string')

/** Returns the items of an option whose value is a comma-separated list. The option may be repeated. */
export function list(value: unknown): readonly string[] {
  return valuesOf(value)
    .flatMap((piece) => piece.split(','))
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

/**
 * Parses an option whose value is a number of copies. The value -1 means a copy on every peer.
 *
 * @throws {UsageError} if the value is neither -1 nor a whole number
 */
export function copies(option: string, value: unknown): number {
  const text = last(value) ?? ''
  if (!/^(?:-1|\d{1,9})$/.test(text)) {
    throw new UsageError(`cannot use ${option} ${text}: it must be a whole number, or -1 for all peers`)
  }
  return Number(text)
}
