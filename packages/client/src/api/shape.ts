/**
 * Declares an object of the API once. Its TypeScript type, its JSON, the checks of received JSON and its schema follow
 * from the declaration:
 *
 *     const stalledPin = {
 *       cid: s.cid,
 *       idleMs: s.integer,                    // "idle_ms" in JSON
 *       sinceMs: s.named('since', s.time)
 *     }
 *     export interface StalledPin extends s.Shape<typeof stalledPin> {}
 *     export const stalledPinCodec: Codec<StalledPin> = s.object('stalled pin', stalledPin)
 *
 * A comment on a field also documents the property of the derived type. Members are written in the order of the
 * declaration. Like Go, the readers accept null and missing members as the zero value, ignore unknown members, and
 * refuse a member of the wrong type.
 */

import { parseCid, parseMultiaddr, parsePeerId } from './identifiers.ts'
import { type Codec, DecodeError, type JsonSchema, type JsonValue, mapToJson, mismatch, readObject } from './json.ts'
import { errorMessage } from './thrown.ts'
import { formatTime, parseTime } from './times.ts'

/**
 * Describes how to encode and decode one member of an object, or the items of a list or map. Every {@link Codec} is
 * also a field.
 */
export interface Field<T> {
  /** Encodes the value. Returns undefined to omit the member. */
  encode(value: T): JsonValue | undefined
  /**
   * @param json - the received value, or undefined if the member is missing
   * @param at - the name of the member, for the message of a {@link DecodeError}
   */
  decode(json: unknown, at: string): T
  readonly schema?: JsonSchema | undefined
  /** The name in JSON. @default the name of the property in snake_case */
  readonly name?: string
}

/**
 * A field that makes its property optional. If the decoded value is undefined, `property` says whether the decoder
 * omits the property or sets it to undefined.
 */
export interface OptionalField<T> extends Field<T> {
  readonly property: 'omitted' | 'set'
}

type Fields = Readonly<Record<string, Field<unknown>>>
type ValueOf<F> = F extends { decode(json: unknown, at: string): infer T } ? T : never
type Flat<T> = { [K in keyof T]: T[K] }

/** The type of the objects that have these fields. */
export type Shape<F> = Flat<
  { readonly [K in keyof F as F[K] extends OptionalField<unknown> ? never : K]: ValueOf<F[K]> } & {
    readonly [K in keyof F as F[K] extends OptionalField<unknown> ? K : never]?: ValueOf<F[K]>
  }
>

// --- single values ---------------------------------------------------------------------------------------------------

const same = <T>(value: T): T => value

function primitive<T extends JsonValue>(type: string, zero: T, isValid: (json: unknown) => boolean): Field<T> {
  return {
    encode: same,
    decode(json, at) {
      if (json === undefined || json === null) return zero
      if (isValid(json)) return json as T
      if (type !== 'integer') throw mismatch(at, `a ${type}`, json)
      throw typeof json === 'number'
        ? new DecodeError(at, `expected an integer, got ${json}`)
        : mismatch(at, 'an integer', json)
    },
    schema: { type }
  }
}

export const text: Field<string> = primitive<string>('string', '', (json) => typeof json === 'string')
export const boolean: Field<boolean> = primitive<boolean>('boolean', false, (json) => typeof json === 'boolean')
export const number: Field<number> = primitive<number>('number', 0, (json) => typeof json === 'number')
/** An integer field. It rejects integers that are too large to be represented exactly. */
export const integer: Field<number> = primitive<number>('integer', 0, Number.isSafeInteger)

/** Creates a field whose value has a different form in the code than in JSON. Errors from `read` are not wrapped. */
export function converted<T, J>(
  field: Field<J>,
  read: (json: J, at: string) => T,
  write: (value: T) => J = same as () => J
): Field<T> {
  return {
    ...field,
    encode: (value) => field.encode(write(value)),
    decode: (json, at) => read(field.decode(json, at), at)
  }
}

/**
 * Creates a string field that is decoded with `parse`. An error from `parse` becomes the cause of a
 * {@link DecodeError}. A missing member is parsed as `''`.
 */
export function parsed<T>(parse: (text: string) => T, format: (value: T) => string = same as () => string): Field<T> {
  return {
    encode: format,
    decode(json, at) {
      const found = text.decode(json, at)
      try {
        return parse(found)
      } catch (error) {
        throw new DecodeError(at, errorMessage(error), { cause: error })
      }
    },
    schema: text.schema
  }
}

export const cid: Field<string> = parsed(parseCid)
export const peerId: Field<string> = parsed(parsePeerId)
export const multiaddr: Field<string> = parsed(parseMultiaddr)

/**
 * Creates a field whose value must be one of `words`.
 *
 * @param unknown - the fallback for any other value, such as one that a later release adds. Without a fallback, other
 *   values are rejected
 */
export function oneOf<const T extends string>(words: readonly T[], unknown?: NoInfer<T>): Field<T> {
  return {
    encode: same,
    decode(json, at) {
      const found = unknown === undefined ? text.decode(json, at) : json
      const word = words.find((known) => known === found) ?? unknown
      if (word === undefined) throw new DecodeError(at, `expected one of ${words.join(', ')}`)
      return word
    },
    schema: text.schema
  }
}

/** Milliseconds since the Unix epoch. Undefined is written as Go's zero time. */
export const timeOrNever: Field<number | undefined> = { ...unlessBlank(parsed(parseTime)), encode: formatTime }
/** Milliseconds since the Unix epoch, or 0 if the time is unknown. */
export const time: Field<number> = converted(timeOrNever, (ms) => ms ?? 0)
/** Like {@link time}, but the member must be present. */
export const givenTime: Field<number> = converted(text, (found) => parseTime(found) ?? 0, formatTime)

// --- names, and values that may be missing ---------------------------------------------------------------------------

/** Sets the JSON name of a field. Use it where that name is not the property's name in snake_case. */
export const named = <F extends Field<unknown>>(name: string, field: F): F => ({ ...field, name })

/** Makes a field accept undefined, which corresponds to a missing member in JSON. */
export function orUndefined<T>(field: Field<T>): Field<T | undefined> {
  return {
    ...field,
    encode: (value) => (value === undefined ? undefined : field.encode(value)),
    decode: (json, at) => (json === undefined ? undefined : field.decode(json, at))
  }
}

/** Like {@link orUndefined}, and also reads null and `''` as undefined. */
export function unlessBlank<T>(field: Field<T>): Field<T | undefined> {
  return { ...orUndefined(field), decode: (json, at) => ((json ?? '') === '' ? undefined : field.decode(json, at)) }
}

/** Makes a property optional. The decoder omits the property if the member is missing or decodes to undefined. */
export const optional = <T>(field: Field<T>): OptionalField<T> => ({
  ...(orUndefined(field) as Field<T>),
  property: 'omitted'
})

/** Makes a property optional for code that constructs the object. The decoder always sets the property. */
export const omissible = <T>(field: Field<T>): OptionalField<T> => ({ ...field, property: 'set' })

const isEmpty = (value: unknown): boolean => !value || (Array.isArray(value) && value.length === 0)

/** Omits the member if its value is `''`, 0, false or `[]`, like Go's `omitempty`. */
export function omitEmpty<T>(field: Field<T>): Field<T> {
  return { ...field, encode: (value) => (isEmpty(value) ? undefined : field.encode(value)) }
}

/** Writes null for undefined and `[]`, like Go for a nil pointer or slice. */
export function nullable<T>(field: Field<T>): Field<T> {
  const isNil = (value: T): boolean => value === undefined || (Array.isArray(value) && value.length === 0)
  return {
    ...field,
    encode: (value) => (isNil(value) ? null : field.encode(value)),
    decode: (json, at) => field.decode(json ?? undefined, at),
    schema: { ...field.schema, type: [field.schema?.type ?? 'object', 'null'] }
  }
}

// --- lists, maps and objects -----------------------------------------------------------------------------------------

export function list<T>(item: Field<T>): Field<readonly T[]> {
  return {
    encode: (items) => items.map((value) => item.encode(value) ?? null),
    decode(json, at) {
      if (json === undefined || json === null) return []
      if (!Array.isArray(json)) throw mismatch(at, 'an array', json)
      return json.map((value) => item.decode(value, at))
    },
    schema: { type: 'array', items: item.schema ?? {} }
  }
}

/** Creates a field for a list of strings. Unlike `list(text)`, it rejects a null item instead of reading it as `''`. */
export function strings(item: Field<string> = text): Field<readonly string[]> {
  const decode = (json: unknown, at: string): string => {
    if (typeof json !== 'string') throw mismatch(at, 'strings', json)
    return item.decode(json, at)
  }
  return { ...list({ ...item, decode }), encode: same }
}

/** Creates a field for an object with arbitrary keys. Every key is accepted, even `__proto__`. */
export function map<T>(item: Field<T>): Field<Readonly<Record<string, T>>> {
  return {
    encode: (record) => mapToJson(record, (value) => item.encode(value) ?? null),
    decode(json, at) {
      // Spreading copies `__proto__` as an own property, so assigning to it below does not change the prototype.
      const record: Record<string, unknown> = { ...readObject(json ?? {}, at) }
      for (const key of Object.keys(record)) record[key] = item.decode(record[key], at)
      return record as Record<string, T>
    },
    schema: { type: 'object', additionalProperties: item.schema ?? {} }
  }
}

/**
 * Creates the codec for an object with the given fields.
 *
 * @param at - the object's name in error messages, such as `pin` in `cannot decode pin.cid`
 */
export function object<F extends Fields>(at: string, fields: F): Codec<Shape<F>> {
  const members = Object.entries(fields).map(([key, field]) => {
    const name = field.name ?? key.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
    const isOmitted = (field as Partial<OptionalField<unknown>>).property === 'omitted'
    const { encode, decode, schema = {} } = field
    return { key, name, place: `${at}.${name}`, isOmitted, encode, decode, schema }
  })
  return {
    encode(value) {
      const json: Record<string, JsonValue | undefined> = {}
      for (const { key, name, encode } of members) {
        const member = encode((value as Readonly<Record<string, unknown>>)[key])
        if (member !== undefined) json[name] = member
      }
      return json
    },
    decode(received) {
      const json = readObject(received, at)
      const value: Record<string, unknown> = {}
      for (const { key, name, place, isOmitted, decode } of members) {
        const property = decode(json[name], place)
        if (property !== undefined || !isOmitted) value[key] = property
      }
      return value as Shape<F>
    },
    schema: { type: 'object', properties: Object.fromEntries(members.map(({ name, schema }) => [name, schema])) }
  }
}

/** Creates the codec for a JSON document whose top level is a list or a map. */
export function documentOf<T>(at: string, field: Field<T>): Codec<T> {
  return {
    encode: (value) => field.encode(value) ?? null,
    decode: (json) => field.decode(json, at),
    schema: field.schema
  }
}

/** Creates the codec for a JSON object with a single member, `name`. The code sees only the value of that member. */
export function wrapped<T>(at: string, name: string, field: Field<T>): Codec<T> {
  const { encode, decode, schema } = object(at, { value: named(name, field) }) as Codec<{ readonly value: T }>
  return { encode: (value) => encode({ value }), decode: (json) => decode(json).value, schema }
}
