/** Reads the options of Kubo's `key` and `name` commands, which have a long name and may have a short one. */

import { BadRequestError } from '@quorate/client/api'

/** Empty if the option is absent. */
export const optionOf = (query: URLSearchParams, ...names: readonly string[]): string =>
  names.map((name) => query.get(name)).find((text) => text !== null) ?? ''

/** As in Kubo, an option without a value is true. @throws {BadRequestError} */
export function flagOf(query: URLSearchParams, names: readonly string[], fallback: boolean): boolean {
  if (!names.some((name) => query.has(name))) return fallback
  const text = optionOf(query, ...names)
  if (/^(?:|1|t|true)$/i.test(text)) return true
  if (/^(?:0|f|false)$/i.test(text)) return false
  throw new BadRequestError(`${names[0]} must be true or false, not ${JSON.stringify(text.slice(0, 40))}`)
}
