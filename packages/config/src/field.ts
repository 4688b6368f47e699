/**
 * Defines one key of `service.json`: its type, its default and its documentation. The tables in `sections/` consist of these fields. They
 * determine the types (`Values`), the checks (`parse.ts`), the environment variables (`environment.ts`), the file that `init` writes
 * (`document.ts`) and `docs/reference/configuration.md`.
 *
 * A table has the name `dialPeerTimeoutMs`. The key in the file (`dial_peer_timeout`) and the environment variable
 * (`CLUSTER_DIALPEERTIMEOUT`) are those of IPFS Cluster, and are derived from that name by {@link jsonKey} and {@link environmentKey}.
 */

import type { z } from 'zod'

export type JsonValue = null | boolean | number | string | JsonValue[] | { [key: string]: JsonValue }
export type JsonObject = { [key: string]: JsonValue }

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** The context in which a value is read. */
export interface FieldContext {
  /** The configuration folder, absolute: relative paths in the file are relative to it. */
  readonly folder: string
}

export interface Field<Value> {
  readonly kind: 'field'
  /** Checks the JSON value and converts it. */
  readonly schema: z.ZodType<Value>
  /** Converts the text of an environment variable to the JSON value. Returns invalid text unchanged, so that the schema rejects it. */
  readonly fromText: (text: string) => JsonValue
  /** The default, as JSON. It is used if the key is absent or null, or if `isAbsent` returns true. */
  readonly fallback: JsonValue | (() => JsonValue)
  /** The allowed values, worded to follow "it must be". */
  readonly allowed: string
  /** The description in `docs/reference/configuration.md`. */
  readonly meaning: string
  /** Whether a JSON value other than null means the default. */
  readonly isAbsent: (value: JsonValue) => boolean
  /** Applied last. Resolves relative paths against the configuration folder. */
  finish?(value: Value, context: FieldContext): Value
  readonly options: FieldOptions
}

/** Properties of a key other than its type. */
export interface FieldOptions {
  /** The key in the file, if {@link jsonKey} cannot derive it from the name. */
  readonly key?: string
  /** Never shown in a message. @default false */
  readonly secret?: boolean
  /** A key of IPFS Cluster that is accepted, but has no effect. @default false */
  readonly inert?: boolean
  /** Not written by `init`, because the default is rarely changed. @default false */
  readonly omit?: boolean
  /** The default as described in `docs/reference/configuration.md`. @default its JSON */
  readonly fallbackText?: string
  /** Has no variable in the environment. @default false */
  readonly fileOnly?: boolean
}

/** Keys in a nested object, such as `connection_manager`. */
export interface Group<Members extends Shape> {
  readonly kind: 'group'
  readonly members: Members
}

/** The keys of a section, in the order in which they are written. */
export interface Shape {
  readonly [name: string]: Field<unknown> | Group<Shape>
}

/** The type of the values of a section. */
export type Values<S extends Shape> = {
  readonly [Name in keyof S]: S[Name] extends Field<infer Value>
    ? Value
    : S[Name] extends Group<infer Members>
      ? Values<Members>
      : never
}

/** A violation of a rule that involves several keys of a section. */
export interface KeyFault {
  /** The key that the operator should change, as a path inside its section. */
  readonly key: string
  readonly reason: string
}

export function group<Members extends Shape>(members: Members): Group<Members> {
  return { kind: 'group', members }
}

/** `dialPeerTimeoutMs` is `dial_peer_timeout` in the file: snake case, without the unit at the end of a duration's name. */
export function jsonKey(name: string, entry: Field<unknown> | Group<Shape>): string {
  if (entry.kind === 'field' && entry.options.key !== undefined) return entry.options.key
  return name.replace(/Ms$/, '').replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

/** `dial_peer_timeout` is `DIALPEERTIMEOUT` in the environment, after the prefix of its section. As in IPFS Cluster, words are not separated. */
export function environmentKey(key: string): string {
  return key.replaceAll('_', '').toUpperCase()
}

export function fallbackOf(field: Field<unknown>): JsonValue {
  return typeof field.fallback === 'function' ? field.fallback() : field.fallback
}
