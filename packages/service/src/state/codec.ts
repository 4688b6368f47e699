/**
 * Declares the binary layout of a command or record once. Its encoder, its decoder and its type follow from the
 * declaration. Pins and their claims are encoded by hand instead, because every write and every list handles them.
 *
 * The order of the fields is the stored format. The order and the messages of the checks must not change either,
 * because a session stores the error of a malformed command, and all servers must store the same bytes.
 */

import { type ByteReader, ByteWriter, errorMessage, MalformedError } from '@quorate/base'

export interface Codec<T> {
  write(writer: ByteWriter, value: T): void
  /** @throws {MalformedError} */
  read(reader: ByteReader): T
}

export type Value<C> = C extends Codec<infer T> ? T : never

type Fields = Readonly<Record<string, Codec<unknown>>>

/** The object with the given fields. A field that may be undefined may also be omitted. */
type Struct<F> = { readonly [K in keyof F as undefined extends Value<F[K]> ? never : K]: Value<F[K]> } & {
  readonly [K in keyof F as undefined extends Value<F[K]> ? K : never]?: Value<F[K]>
}

/** The commands of a table that maps each kind to the layout of the bytes after its kind byte. */
export type Commands<Table> = { [K in keyof Table]: { readonly kind: K } & Value<Table[K]> }[keyof Table]

export const byte: Codec<number> = { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() }
export const varint: Codec<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint()
}
export const string: Codec<string> = {
  write: (writer, value) => writer.string(value),
  read: (reader) => reader.string()
}
/** Bytes with their length. The decoded value is a view of the input. */
export const bytes: Codec<Uint8Array> = {
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes()
}
/** All remaining bytes, without a length. */
export const rest: Codec<Uint8Array> = {
  write: (writer, value) => writer.raw(value),
  read: (reader) => reader.raw(reader.remaining)
}
/** Like `bytes`, but the decoded value does not keep the input in memory. */
export const copiedBytes: Codec<Uint8Array> = { ...bytes, read: (reader) => new Uint8Array(reader.bytes()) }

/** A value that is stored in another form. */
export const converted = <T, S>(
  stored: Codec<S>,
  toStored: (value: T) => S,
  fromStored: (value: S) => T
): Codec<T> => ({
  write: (writer, value) => stored.write(writer, toStored(value)),
  read: (reader) => fromStored(stored.read(reader))
})

/** Passes each decoded value through `parse`. Encoding is not affected. */
export const parsed = <S, T extends S>(stored: Codec<S>, parse: (value: S) => T): Codec<T> => ({
  write: stored.write,
  read: (reader) => parse(stored.read(reader))
})

/** Returns the message with which a decoded value is refused, or false if the value is valid. */
type Fault<T> = (value: T) => string | false

function unlessFaulty<T>(value: T, faultOf?: Fault<T>): T {
  const fault = faultOf?.(value)
  if (fault) throw new MalformedError(fault)
  return value
}

export const checked = <T>(stored: Codec<T>, faultOf: Fault<NoInfer<T>>): Codec<T> =>
  parsed(stored, (value) => unlessFaulty(value, faultOf))

/** Every byte other than 1 is read as false. */
export const flag = converted<boolean, number>(byte, Number, (value) => value === 1)

/** A flag that says whether the value is present, followed by the value if it is. */
export const optional = <T>(item: Codec<T>, isPresent: Codec<boolean>): Codec<T | undefined> => ({
  write(writer, value) {
    isPresent.write(writer, value !== undefined)
    if (value !== undefined) item.write(writer, value)
  },
  read: (reader) => (isPresent.read(reader) ? item.read(reader) : undefined)
})

/** Every first byte other than 0 means that the number is present. */
export const optionalVarint = optional(varint, converted<boolean, number>(byte, Number, Boolean))

/** The last field of a record, which takes no bytes if it is undefined. */
export const trailing = <T>(item: Codec<T>): Codec<T | undefined> =>
  optional(item, { write: () => {}, read: (reader) => reader.remaining > 0 })

/** The number of items, followed by the items. `ByteReader.count` explains `minItemBytes`. */
export const list = <T>(item: Codec<T>, minItemBytes: number, faultOfLength?: Fault<number>): Codec<readonly T[]> => ({
  write(writer, values) {
    writer.varint(values.length)
    for (const value of values) item.write(writer, value)
  },
  read(reader) {
    const length = unlessFaulty(reader.count(minItemBytes), faultOfLength)
    const values: T[] = []
    while (values.length < length) values.push(item.read(reader))
    return values
  }
})

export const strings = list(string, 1)

/** The fields of `head`, followed by further fields. The checks of `head` run before the further fields are read. */
export function extended<H extends object, F extends Fields>(head: Codec<H>, fields: F): Codec<H & Struct<F>> {
  const entries = Object.entries(fields)
  return {
    write(writer, value) {
      head.write(writer, value)
      for (const [name, field] of entries) field.write(writer, (value as Record<string, unknown>)[name])
    },
    read(reader) {
      const value = head.read(reader) as Record<string, unknown>
      for (const [name, field] of entries) value[name] = field.read(reader)
      return value as H & Struct<F>
    }
  }
}

/** Fields in the order in which they are declared. */
export const struct = <F extends Fields>(fields: F) => extended({ write: () => {}, read: () => ({}) }, fields)

/** Removes the undefined fields of a decoded object. */
export const withoutUndefined = <T extends object>(value: T) =>
  Object.fromEntries(Object.entries(value).filter(([, field]) => field !== undefined)) as T

/** Reads the first byte of the record of `what`, such as "a tree". It must be a version from 1 to `latest`. */
export function readVersion(reader: ByteReader, what: string, latest: number): number {
  const version = reader.u8()
  if (version < 1 || version > latest)
    throw new MalformedError(`the record of ${what} has the unknown version ${version}`)
  return version
}

/** Runs a check that requests also use, and reports its failure as a `MalformedError`. */
export function orMalformed<T>(check: () => T): T {
  try {
    return check()
  } catch (cause) {
    throw new MalformedError(errorMessage(cause), { cause })
  }
}

/** Appends a value to `writer`, and returns all of the writer's bytes. */
export function encode<T>(layout: Codec<T>, value: NoInfer<T>, writer = new ByteWriter()): Uint8Array {
  layout.write(writer, value)
  return writer.finish()
}

/** @throws {MalformedError} if the remaining bytes are not exactly one value */
export function decode<T>(layout: Codec<T>, reader: ByteReader): T {
  const value = layout.read(reader)
  reader.end()
  return value
}
