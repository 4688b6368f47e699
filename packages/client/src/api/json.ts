/**
 * Writes JSON exactly as IPFS Cluster does, and reads its JSON. Like Go's encoder, the writer escapes `<`, `>`, `&`,
 * U+2028 and U+2029, keeps the order of an object's members, and sorts the keys of a map bytewise. It writes a bigint
 * with all its digits. Maps are represented as `Map` objects, because a JavaScript object would move integer-like keys
 * to the front.
 *
 * Used by the codecs from `shape.ts`, by `ndjson.ts`, and by the command line for `--enc json`.
 *
 * @see https://pkg.go.dev/encoding/json#Marshal
 */

export type JsonValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | readonly JsonValue[]
  | ReadonlyMap<string, JsonValue>
  | { readonly [member: string]: JsonValue | undefined }

/**
 * Thrown when received data does not match the API's format. `at` names the invalid field, such as `pin.allocations`.
 */
export class DecodeError extends Error {
  static override readonly name = 'DecodeError'
  override readonly name = 'DecodeError'
  readonly at: string

  constructor(at: string, problem: string, options?: ErrorOptions) {
    super(`cannot decode ${at}: ${problem}`, options)
    this.at = at
  }
}

/** A JSON Schema, as OpenAPI 3.1 uses it. */
export type JsonSchema = { readonly [keyword: string]: JsonValue }

/** Converts a value to JSON and back. `decode` throws {@link DecodeError}. */
export interface Codec<T> {
  encode(value: T): JsonValue
  /**
   * An optional fast path for the rows of long lists. It returns the same single line of JSON text as serializing the
   * result of `encode`.
   */
  encodeLine?(value: T): string
  decode(value: unknown): T
  /** Describes what `encode` writes. */
  readonly schema?: JsonSchema | undefined
}

/** Matches the characters that may need escaping. A string without them can simply be put in quotes. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what JSON must escape
const needsEscape = /["\\\u0000-\u001f<>&\u2028\u2029\ud800-\udfff]/
const goEscapes = /[<>&\u2028\u2029]/g

/** Encodes a string as JSON, with the same escapes as Go. */
export function writeString(text: string): string {
  if (!needsEscape.test(text)) return `"${text}"`
  return JSON.stringify(text.toWellFormed()).replace(
    goEscapes,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  )
}

function write(value: JsonValue, indent: string, newline: string): string {
  if (value === null) return 'null'
  if (typeof value === 'string') return writeString(value)
  if (typeof value !== 'object') return String(value)
  const inner = newline + indent
  const colon = indent === '' ? ':' : ': '
  const parts: string[] = []
  if (Array.isArray(value)) {
    for (const item of value as readonly JsonValue[]) parts.push(inner + write(item, indent, inner))
    return parts.length === 0 ? '[]' : `[${parts.join(',')}${newline}]`
  }
  const entries = value instanceof Map ? value.entries() : Object.entries(value)
  for (const [key, item] of entries as Iterable<[string, JsonValue | undefined]>) {
    if (item !== undefined) parts.push(inner + writeString(key) + colon + write(item, indent, inner))
  }
  return parts.length === 0 ? '{}' : `{${parts.join(',')}${newline}}`
}

/**
 * Serializes a value as JSON text.
 *
 * @param value - the value, whose numbers must be finite. Undefined members are omitted
 * @param indentSpaces - 0 writes everything on one line. Any other value writes one member per line, indented by that
 *   many spaces
 * @returns the text, without a trailing newline
 */
export function encodeJson(value: JsonValue, indentSpaces = 0): string {
  return indentSpaces === 0 ? write(value, '', '') : write(value, ' '.repeat(indentSpaces), '\n')
}

/**
 * Parses JSON text.
 *
 * @param what - describes the text in the error message
 * @throws {DecodeError} when the text is not JSON
 */
export function parseJson(text: string, what: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    const shown = text.length > 60 ? `${text.slice(0, 60)}…` : text
    throw new DecodeError(what, `${JSON.stringify(shown)} is not JSON`, { cause: error })
  }
}

// --- writing ---------------------------------------------------------------------------------------------------------

function compareBytewise(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/**
 * Encodes a record as a map with sorted keys, so that all peers write the same text. Keys are sorted by UTF-16 code
 * unit, which equals bytewise order for ASCII keys.
 */
export function mapToJson<T>(record: Readonly<Record<string, T>>, encode: (value: T) => JsonValue): JsonValue {
  const sorted = new Map<string, JsonValue>()
  for (const key of Object.keys(record).sort(compareBytewise)) sorted.set(key, encode(record[key] as T))
  return sorted
}

// --- reading ---------------------------------------------------------------------------------------------------------

export type JsonObject = Readonly<Record<string, unknown>>

function describe(value: unknown): string {
  if (value === null) return 'null'
  return Array.isArray(value) ? 'an array' : `a ${typeof value}`
}

/**
 * Creates the error for a value of the wrong type.
 *
 * @param expected - the expected type, such as `a string`
 */
export const mismatch = (at: string, expected: string, value: unknown): DecodeError =>
  new DecodeError(at, `expected ${expected}, got ${describe(value)}`)

/** @throws {DecodeError} when the value is not an object */
export function readObject(value: unknown, at: string): JsonObject {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as JsonObject
  throw mismatch(at, 'an object', value)
}
