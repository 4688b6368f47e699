/**
 * A field describes one key of `service.json`: its type, its default and its documentation. The tables in `sections/`
 * consist of fields. Everything else is derived from those tables: the TypeScript types (`Values`), the validation
 * (`parse.ts`), the environment variables (`environment.ts`), the file that `init` writes (`document.ts`) and
 * `docs/reference/configuration.md`.
 *
 * In a table, a field has a property name such as `dialPeerTimeoutMs`. {@link jsonKey} derives the key in the file from
 * that name (`dial_peer_timeout`), and {@link environmentKey} derives the environment variable
 * (`CLUSTER_DIALPEERTIMEOUT`). Both match the names in IPFS Cluster.
 */

import type { z } from 'zod'

export type JsonValue = null | boolean | number | string | JsonValue[] | { [key: string]: JsonValue }
export type JsonObject = { [key: string]: JsonValue }

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** What a field needs to know, besides the value itself, to produce its final value. */
export interface FieldContext {
  /** The absolute path of the configuration folder. Relative paths in the file are resolved against it. */
  readonly folder: string
}

export interface Field<Value> {
  readonly kind: 'field'
  /** Checks the JSON value and converts it. */
  readonly schema: z.ZodType<Value>
  /**
   * Converts the text of an environment variable to the JSON value. Returns invalid text unchanged, so that the schema
   * rejects it.
   */
  readonly fromText: (text: string) => JsonValue
  /** The default, as JSON. It is used if the key is absent or null, or if `isAbsent` returns true. */
  readonly fallback: JsonValue | (() => JsonValue)
  /** The allowed values, worded to follow "it must be". */
  readonly allowed: string
  /** The description in `docs/reference/configuration.md`. */
  readonly meaning: string
  /** Whether a JSON value other than null means the default. */
  readonly isAbsent: (value: JsonValue) => boolean
  /** Adjusts the value after it has been validated, for example to resolve a relative path. */
  finish?(value: Value, context: FieldContext): Value
  readonly options: FieldOptions
}

/** Properties of a key other than its type. */
export interface FieldOptions {
  /** The key in the file, if {@link jsonKey} cannot derive it from the name. */
  readonly key?: string
  /** Whether the value must never be shown in a message. @default false */
  readonly secret?: boolean
  /** Whether the key is accepted for compatibility but has no effect. @default false */
  readonly inert?: boolean
  /** Whether `init` leaves the key out of the file, because its default is rarely changed. @default false */
  readonly omit?: boolean
  /**
   * How `docs/reference/configuration.md` describes the default value. Without this, the page shows the default as
   * JSON.
   */
  readonly fallbackText?: string
  /** Whether the key can be set only in a file, and has no environment variable. @default false */
  readonly fileOnly?: boolean
}

/** A group of keys that form a nested object in the file, such as `connection_manager`. */
export interface Group<Members extends Shape> {
  readonly kind: 'group'
  readonly members: Members
}

/** The fields of a section by property name, in the order in which they are written to the file. */
export interface Shape {
  readonly [name: string]: Field<unknown> | Group<Shape>
}

/** The type of the object that results from parsing a section with the shape `S`. */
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

/**
 * Returns the key under which a field appears in the file. It is the property name in snake case, without the `Ms` of a
 * duration: `dialPeerTimeoutMs` becomes `dial_peer_timeout`.
 */
export function jsonKey(name: string, entry: Field<unknown> | Group<Shape> | undefined): string {
  if (entry?.kind === 'field' && entry.options.key !== undefined) return entry.options.key
  return name.replace(/Ms$/, '').replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

/**
 * Returns the part of an environment variable's name that follows the prefix of the section. As in IPFS Cluster, the
 * words are not separated: `dial_peer_timeout` becomes `DIALPEERTIMEOUT`.
 */
export function environmentKey(key: string): string {
  return key.replaceAll('_', '').toUpperCase()
}

export function fallbackOf(field: Field<unknown>): JsonValue {
  return typeof field.fallback === 'function' ? field.fallback() : field.fallback
}
