/** Helpers for errors. `@quorate/base` has similar ones, but this package imports no other package of Quorate. */

/** Returns the message of a caught value, which may be something other than an `Error`. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Calls `read`, typically a parser, and returns its result. Returns undefined if it throws. */
export function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
