/**
 * Reads single query parameters, with the error messages of IPFS Cluster. An empty parameter counts as absent, because the command line of IPFS
 * Cluster sends many empty ones. If a parameter is repeated, the first one counts.
 *
 * Called by the readers of pin and add options and by the routes. An invalid parameter causes a {@link BadRequestError} before anything is changed.
 * IPFS Cluster answers 400 too, but pins the content anyway.
 */

import { errorMessage } from './error-message.ts'
import { BadRequestError } from './errors.ts'

/** Reads options from a query, and writes them to one. `read` throws {@link BadRequestError}. */
export interface QueryCodec<T> {
  /** @param nowMs - the time from which a parameter such as `expire-in` is counted. @default Date.now() */
  read(query: URLSearchParams, nowMs?: number): T
  write(value: T): URLSearchParams
}

export function textParameter(query: URLSearchParams, name: string): string {
  return query.get(name) ?? ''
}

/** @returns `fallback` if the parameter is absent. @throws {BadRequestError} when it is not an integer, or too large to be exact */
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
 * Accepts the spellings of a boolean that Go accepts. @returns `fallback` if the parameter is absent. @throws {BadRequestError} for any other value
 */
export function booleanParameter(query: URLSearchParams, name: string, fallback: boolean): boolean {
  const text = textParameter(query, name)
  if (text === '') return fallback
  if (trueWords.includes(text)) return true
  if (falseWords.includes(text)) return false
  throw new BadRequestError(`parameter ${name} invalid: ${JSON.stringify(text.slice(0, 80))} is neither true nor false`)
}

/**
 * Reads a comma-separated list. Spaces around items and empty items are ignored. An error message begins with `prefix`. @throws {BadRequestError} for
 * an invalid item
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

/** Runs `parse`, and converts its error to a bad request whose message begins with `prefix`. @throws {BadRequestError} when `parse` throws */
export function parseParameter<T>(text: string, prefix: string, parse: (text: string) => T): T {
  try {
    return parse(text)
  } catch (error) {
    throw new BadRequestError(`${prefix}: ${errorMessage(error)}`, { cause: error })
  }
}
