/**
 * Parses individual query parameters, with the same error messages as IPFS Cluster. An empty parameter is treated as
 * absent, because IPFS Cluster's command line sends many empty parameters. If a parameter is repeated, the first value
 * is used.
 *
 * An invalid parameter causes a {@link BadRequestError} before anything is changed. IPFS Cluster also responds with
 * status 400, but pins the content anyway.
 */

import { BadRequestError } from './errors.ts'
import { errorMessage } from './thrown.ts'

/** Reads options from a query, and writes them to one. `read` throws {@link BadRequestError}. */
export interface QueryCodec<T> {
  /**
   * @param nowMs - the current time, to which a relative parameter such as `expire-in` is added. It defaults to
   *   `Date.now()`
   */
  read(query: URLSearchParams, nowMs?: number): T
  write(value: T): URLSearchParams
}

export function textParameter(query: URLSearchParams, name: string): string {
  return query.get(name) ?? ''
}

/**
 * Reads an integer parameter. Returns `fallback` if it is absent.
 *
 * @throws {BadRequestError} when it is not an integer, or is too large to be represented exactly
 */
export function integerParameter(query: URLSearchParams, name: string, fallback: number): number {
  const text = textParameter(query, name)
  if (text === '') return fallback
  const value = /^[-+]?\d{1,16}$/.test(text) ? Number(text) : Number.NaN
  if (!Number.isSafeInteger(value)) {
    throw new BadRequestError(`parameter ${name} invalid: ${JSON.stringify(text.slice(0, 80))} is not an integer`)
  }
  return value === 0 ? 0 : value
}

const trueWords = ['1', 't', 'T', 'TRUE', 'true', 'True']
const falseWords = ['0', 'f', 'F', 'FALSE', 'false', 'False']

/**
 * Reads a boolean parameter in any spelling that Go accepts. Returns `fallback` if it is absent.
 *
 * @throws {BadRequestError} for any other value
 */
export function booleanParameter(query: URLSearchParams, name: string, fallback: boolean): boolean {
  const text = textParameter(query, name)
  if (text === '') return fallback
  if (trueWords.includes(text)) return true
  if (falseWords.includes(text)) return false
  throw new BadRequestError(`parameter ${name} invalid: ${JSON.stringify(text.slice(0, 80))} is neither true nor false`)
}

/**
 * Reads a comma-separated list. Spaces around items and empty items are ignored. An error message begins with
 * `prefix`. @throws {BadRequestError} for an invalid item
 */
export function listParameter(
  query: URLSearchParams,
  name: string,
  prefix: string,
  parse: (text: string) => string
): string[] {
  const items = textParameter(query, name).split(',')
  return items
    .map((item) => item.trim())
    .filter((item) => item !== '')
    .map((item) => parseParameter(item, prefix, parse))
}

/**
 * Runs `parse`, and converts its error to a bad request whose message begins with `prefix`.
 *
 * @throws {BadRequestError} when `parse` throws
 */
export function parseParameter<T>(text: string, prefix: string, parse: (text: string) => T): T {
  try {
    return parse(text)
  } catch (error) {
    throw new BadRequestError(`${prefix}: ${errorMessage(error)}`, { cause: error })
  }
}
