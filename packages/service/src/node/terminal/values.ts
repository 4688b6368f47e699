/** Declares options for yargs, and reads the values that it returns. Used by the commands of `main.ts`. */

export const textOption = (describe: string) => ({ type: 'string', requiresArg: true, describe }) as const
export const flagOption = (describe: string) => ({ type: 'boolean', default: false, describe }) as const

/** The arguments are invalid. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** The last value of an option that may be repeated. In that case yargs returns an array, despite its types. */
export function last(value: unknown): string | undefined {
  const found: unknown = Array.isArray(value) ? value.at(-1) : value
  return typeof found === 'string' ? found : undefined
}

/** The items of a comma-separated list. The option may be repeated. */
export function list(value: unknown): readonly string[] {
  return [value]
    .flat()
    .flatMap((piece) => (typeof piece === 'string' ? piece.split(',') : []))
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

/** A number of copies. -1: on all peers. @throws {UsageError} */
export function copies(option: string, value: unknown): number {
  const text = last(value) ?? ''
  if (!/^(?:-1|\d{1,9})$/.test(text)) {
    throw new UsageError(`cannot use ${option} ${text}: it must be a whole number, or -1 for all peers`)
  }
  return Number(text)
}
