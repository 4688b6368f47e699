/**
 * Writes JSON like the peers of IPFS Cluster, and reads theirs. The writer escapes `<`, `>`, `&` and the two line separators like Go's encoder, keeps
 * the order of the members of an object, and writes a bigint in full. It sorts the keys of a map bytewise. Maps are `Map` objects, because JavaScript
 * objects move keys that look like integers to the front.
 *
 * Called by `shape.ts`, which makes the codecs, by `ndjson.ts`, and by the command line for `--enc json`.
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

/** Received data does not match the API. `at` names the place, such as `pin.allocations`. */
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
  /** The text of `encode` in one line, made in less time. For the rows of long lists. */
  encodeLine?(value: T): string
  decode(value: unknown): T
  /** Describes what `encode` writes. */
  readonly schema?: JsonSchema | undefined
}

/** A string that does not match can be written between quotes as it is. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what JSON must escape
const needsEscape = /["\\\u0000-\u001f<>&\u2028\u2029\ud800-\udfff]/
const goEscapes = /[<>&\u2028\u2029]/g

/** A string between quotes. */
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
 * @param value - numbers must be finite. Members that are undefined are omitted.
 * @param indentSpaces - with 0, writes one line. Otherwise writes one member per line, indented by this many spaces.
 * @returns the text, without a newline at the end
 */
export function encodeJson(value: JsonValue, indentSpaces = 0): string {
  return indentSpaces === 0 ? write(value, '', '') : write(value, ' '.repeat(indentSpaces), '\n')
}

/** @throws {DecodeError} when the text is not JSON. The message contains `what`. */
export function parseJson(text: string, what: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    const shown = text.length > 60 ? `${text.slice(0, 60)}…` : text
    throw new DecodeError(what, `${JSON.stringify(shown)} is not JSON`, { cause: error })
  }
}

// --- writing ----------------------------------------------------------------------------------------------------------------

function compareBytewise(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** Sorts the keys of a map, so that all peers write the same text. Sorts by UTF-16 unit, which is the same as bytewise for ASCII keys. */
export function mapToJson<T>(record: Readonly<Record<string, T>>, encode: (value: T) => JsonValue): JsonValue {
  const sorted = new Map<string, JsonValue>()
  for (const key of Object.keys(record).sort(compareBytewise)) sorted.set(key, encode(record[key] as T))
  return sorted
}

// --- reading ----------------------------------------------------------------------------------------------------------------

export type JsonObject = Readonly<Record<string, unknown>>

function describe(value: unknown): string {
  if (value === null) return 'null'
  return Array.isArray(value) ? 'an array' : `a ${typeof value}`
}

/** The error for a value of the wrong type. @param expected - such as `a string` */
export const mismatch = (at: string, expected: string, value: unknown): DecodeError =>
  new DecodeError(at, `expected ${expected}, got ${describe(value)}`)

/** @throws {DecodeError} when the value is not an object */
export function readObject(value: unknown, at: string): JsonObject {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as JsonObject
  throw mismatch(at, 'an object', value)
}
