/**
 * Builds a query codec from declarations of its parameters. The declarations also provide the parameter names and types
 * for the documentation.
 */

import { BadRequestError } from '../errors.ts'
import { parseCid } from '../identifiers.ts'
import {
  booleanParameter,
  integerParameter,
  listParameter,
  parseParameter,
  type QueryCodec,
  textParameter
} from '../query.ts'

/** One parameter of a query. */
export interface Parameter<T> {
  readonly name: string
  /** The type of the parameter in the OpenAPI document. */
  readonly type: 'string' | 'integer' | 'boolean'
  /** @throws {BadRequestError} when the parameter is invalid */
  read(query: URLSearchParams): T
  /** Formats the value. Returns undefined to omit the parameter. */
  write(value: T): string | undefined
}

export interface DeclaredQuery<T> extends QueryCodec<T> {
  /** The type of each parameter, by its name. */
  readonly types: Readonly<Record<string, string>>
}

/** Creates a query codec that reads and writes the parameters in the order in which they are declared. */
export function queryOf<T>(parameters: { readonly [Key in keyof T]: Parameter<T[Key]> }): DeclaredQuery<T> {
  const entries = Object.entries<Parameter<unknown>>(parameters)
  return {
    types: Object.fromEntries(entries.map(([, { name, type }]) => [name, type])),
    read: (query) => Object.fromEntries(entries.map(([key, parameter]) => [key, parameter.read(query)])) as T,
    write: (value) => {
      const query = new URLSearchParams()
      for (const [key, parameter] of entries) {
        const text = parameter.write(value[key as keyof T])
        if (text !== undefined) query.set(parameter.name, text)
      }
      return query
    }
  }
}

/** Declares a boolean parameter that is false if it is absent. */
export const queryFlag = (name: string): Parameter<boolean> => ({
  name,
  type: 'boolean',
  read: (query) => booleanParameter(query, name, false),
  write: (value) => (value ? 'true' : undefined)
})

export const queryInteger = (name: string, fallback: number, min: number, max: number): Parameter<number> => ({
  name,
  type: 'integer',
  read: (query) => {
    const value = integerParameter(query, name, fallback)
    if (value >= min && value <= max) return value
    throw new BadRequestError(`parameter ${name} invalid: ${value} is not from ${min} to ${max}`)
  },
  write: String
})

/**
 * Declares a text parameter with its own parser.
 *
 * @param prefix - the start of the error message if `parse` throws
 * @param parse - receives an empty string if the parameter is absent
 */
export function queryText<T>(
  name: string,
  prefix: string,
  parse: (text: string) => T,
  write: (value: T) => string | undefined
): Parameter<T> {
  return { name, type: 'string', read: (query) => parseParameter(textParameter(query, name), prefix, parse), write }
}

export function queryChoice<T extends string>(name: string, words: readonly T[], fallback: T): Parameter<T> {
  return queryText(name, `parameter ${name} invalid`, (text) => wordOf(words, text || fallback), String)
}

/**
 * Returns `text` if it is one of `words`.
 *
 * @throws {SyntaxError} otherwise
 */
export function wordOf<T extends string>(words: readonly T[], text: string): T {
  const word = words.find((known) => known === text)
  if (word !== undefined) return word
  throw new SyntaxError(`${JSON.stringify(text.slice(0, 80))} is none of ${words.join(', ')}`)
}

/** Declares a text parameter that is undefined if it is absent or empty. */
export const queryOptional = <T>(
  name: string,
  parse: (text: string) => T,
  write: (value: T) => string = String
): Parameter<T | undefined> =>
  queryText<T | undefined>(
    name,
    `parameter ${name} invalid`,
    (text) => (text === '' ? undefined : parse(text)),
    (value) => (value === undefined ? undefined : write(value))
  )

/** Makes a parameter undefined if it is absent or empty. */
export const unlessAbsent = <T>(parameter: Parameter<T>): Parameter<T | undefined> => ({
  ...parameter,
  read: (query) => (textParameter(query, parameter.name) === '' ? undefined : parameter.read(query)),
  write: (value) => (value === undefined ? undefined : parameter.write(value))
})

/** Declares the parameter `cids`, a list with commas that is omitted if it is empty. */
export const queryCids = (maxCount: number): Parameter<readonly string[]> => ({
  name: 'cids',
  type: 'string',
  read: (query) => {
    const cids = listParameter(query, 'cids', 'error decoding Cid', parseCid)
    if (cids.length <= maxCount) return cids
    throw new BadRequestError(`parameter cids invalid: it has ${cids.length} CIDs, and ${maxCount} are allowed`)
  },
  write: (cids) => (cids.length > 0 ? cids.join(',') : undefined)
})
