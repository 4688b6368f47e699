/**
 * Reads and validates the individual keys of a service or check definition, for `read-definition.ts`.
 *
 * Case and underscores in keys are ignored, so `service_id` in a configuration file and `ServiceID` in a request are
 * the same key. An empty value is treated as a missing key, because Consul's client libraries send empty values for
 * everything that their user did not set.
 */

import { orUndefined } from '@quorate/base'
import { parseDuration } from '@quorate/client/api'
import { isObject } from '../field.ts'

const MAX_TEXT = 256
const MAX_ITEMS = 64
/** Default limit for a duration. A Node.js timer can run for at most 2^31 ms, which is a little over 24 days. */
const MAX_DAYS = 24
const DAY_MS = 24 * 60 * 60 * 1000

/** A definition is invalid. The message names the key and the value. */
export class DefinitionError extends Error {
  static override readonly name = 'DefinitionError'
  override readonly name = 'DefinitionError'
}

/**
 * Consumes the keys of one JSON object. Each read removes its key, and `end` then rejects any key that is left and has
 * a non-empty value.
 */
export class Keys {
  readonly #values = new Map<string, { readonly key: string; readonly value: unknown }>()
  readonly #what: string

  constructor(json: unknown, what: string) {
    this.#what = what
    if (!isObject(json)) throw new DefinitionError(`${what}: it must be an object`)
    for (const [key, value] of Object.entries(json))
      if (value === 0 || !isZero(value)) this.#values.set(plain(key), { key, value })
  }

  /** Consumes a key and returns its value without validating it. Returns undefined if the key is missing or empty. */
  take(name: string): unknown {
    const value = this.#remove(name)
    return value === 0 ? undefined : value
  }

  text(name: string, maxLength = MAX_TEXT): string {
    const value = this.take(name) ?? ''
    if (isText(value, maxLength)) return value
    throw this.#fault(name, value, `a text of at most ${maxLength} characters`)
  }

  boolean(name: string): boolean {
    const value = this.take(name) ?? false
    if (typeof value === 'boolean') return value
    throw this.#fault(name, value, 'true or false')
  }

  integer(name: string, min: number, max: number, fallback = min): number {
    const value = this.#remove(name) ?? fallback
    if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
    throw this.#fault(name, value, `a whole number from ${min} to ${max}`)
  }

  /**
   * Reads a duration and returns it in milliseconds, or 0 if the key is missing. A JSON number is taken as nanoseconds,
   * which is how Go serializes a duration.
   */
  duration(name: string, maxDays = MAX_DAYS): number {
    const value = this.take(name) ?? '0'
    const ms =
      typeof value === 'number' && value >= 1e6 ? value / 1e6 : orUndefined(() => parseDuration(value as string))
    if (ms !== undefined && ms >= 0 && ms <= maxDays * DAY_MS) return Math.ceil(ms)
    // The error below is more helpful than the parser's, because it names the key.
    throw this.#fault(name, value, `a duration of at most ${maxDays} days, such as "10s"`)
  }

  /**
   * Reads a list of strings. The list has no limit of its own, but the total size of a node's definitions is limited.
   */
  texts(name: string): readonly string[] {
    const value = this.take(name) ?? []
    if (Array.isArray(value) && value.every((item) => typeof item === 'string')) return value
    throw this.#fault(name, value, 'a list of texts')
  }

  /** Reads an object and returns its entries. It also accepts a list of objects, which is how HCL represents blocks. */
  entries(name: string): readonly (readonly [string, unknown])[] {
    const value = this.take(name) ?? {}
    const entries = entriesOf(value)
    if (entries !== undefined && entries.length <= MAX_ITEMS && entries.every(([key]) => isText(key, MAX_TEXT)))
      return entries
    throw this.#fault(name, value, `an object of at most ${MAX_ITEMS} keys with at most ${MAX_TEXT} characters each`)
  }

  textMap(name: string, maxLength: number): Readonly<Record<string, string>> {
    const entries = this.entries(name).map(([key, value]) => {
      if (isText(value, maxLength)) return [key, value] as const
      throw this.#fault(`${name}.${key}`, value, `a text of at most ${maxLength} characters`)
    })
    return Object.fromEntries(entries)
  }

  headers(name: string): Readonly<Record<string, readonly string[]>> {
    const entries = this.entries(name).map(([key, value]) => {
      const list = [value ?? []].flat()
      if (/^[\w.-]+$/.test(key) && list.every(isHeaderValue)) return [key, list] as const
      throw this.#fault(name, { [key]: value }, 'lists of ASCII texts by name')
    })
    return Object.fromEntries(entries)
  }

  /**
   * Rejects keys that Quorate does not support.
   *
   * @throws {DefinitionError} with `reason` in its message, if any of these keys has a non-empty value
   */
  refuse(names: readonly string[], reason: string): void {
    for (const name of names) {
      const entry = this.#values.get(plain(name))
      if (entry !== undefined && !isUnset(entry.value))
        throw new DefinitionError(`${this.#what}: the key ${show(entry.key)} is not supported, because ${reason}`)
    }
  }

  end(): void {
    const left = this.#values.values().find(({ value }) => !isUnset(value))
    if (left !== undefined) throw new DefinitionError(`${this.#what}: the key ${show(left.key)} is not supported`)
  }

  #remove(name: string): unknown {
    const entry = this.#values.get(plain(name))
    this.#values.delete(plain(name))
    return entry?.value
  }

  #fault(name: string, value: unknown, allowed: string): DefinitionError {
    return new DefinitionError(`${this.#what}: ${name} is ${show(value)}: it must be ${allowed}`)
  }
}

/**
 * Merges a list of objects, which is how HCL represents a block, into one object. Any other value is returned with the
 * same content.
 */
export function blockOf(value: unknown): unknown {
  const entries = entriesOf(value)
  return entries === undefined ? value : Object.fromEntries(entries)
}

function entriesOf(value: unknown): (readonly [string, unknown])[] | undefined {
  const blocks = [value].flat()
  return blocks.every(isObject) ? blocks.flatMap((block) => Object.entries(block)) : undefined
}

/**
 * Whether a value is empty, or contains only empty values. Go serializes a struct that way when its user has set none
 * of the fields.
 */
export function isUnset(value: unknown, depth = 4): boolean {
  if (isZero(value) || value === '0s') return true
  if (typeof value !== 'object' || depth === 0) return false
  // `sidecar_service` is the exception: even an empty object requests a proxy with the default settings.
  return Object.entries(value as object).every(([key, inner]) =>
    plain(key) === 'sidecarservice' ? inner === null : isUnset(inner, depth - 1)
  )
}

const plain = (key: string): string => key.toLowerCase().replaceAll('_', '')

const isText = (value: unknown, maxLength: number): value is string =>
  typeof value === 'string' && value.length <= maxLength

const isHeaderValue = (value: unknown): value is string => typeof value === 'string' && /^[\x20-\x7e]*$/.test(value)

const isZero = (value: unknown): boolean =>
  value === null ||
  value === undefined ||
  value === '' ||
  value === 0 ||
  value === false ||
  (typeof value === 'object' && Object.keys(value).length === 0)

export const show = (value: unknown): string => (JSON.stringify(value) ?? String(value)).slice(0, 100)
