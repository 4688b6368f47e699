/**
 * Finds the keys of `service.json` by their dotted names, such as `api.restapi.rate_limit`, and reads their values for
 * display. `settings.ts` changes them.
 */

import { lookupLabel } from './addresses/join-lookup.ts'
import { ConfigError } from './errors.ts'
import {
  environmentKey,
  type Field,
  fallbackOf,
  isObject,
  type JsonObject,
  type JsonValue,
  jsonKey,
  type Shape
} from './field.ts'
import { similarName } from './parse.ts'
import { objectAt, type SectionSpec, sections } from './schema.ts'

export interface ConfigKey {
  /** The dotted name. */
  readonly name: string
  readonly path: readonly string[]
  readonly section: SectionSpec
  readonly field: Field<unknown>
  /** The environment variable that overrides the key, if it has one. */
  readonly variable: string | undefined
  /** Set if the name addresses one entry of a map, such as `rack` in `informer.tags.tags.rack`. */
  readonly entry?: string
}

function keysIn(section: SectionSpec, shape: Shape, above: readonly string[], prefix: string): ConfigKey[] {
  return Object.entries(shape).flatMap(([property, field]) => {
    const key = jsonKey(property, field)
    const [path, variable] = [[...above, key], `${prefix}${environmentKey(key)}`]
    if (field.kind === 'group') return keysIn(section, field.members, path, `${variable}_`)
    return { name: path.join('.'), path, section, field, variable: field.options.fileOnly ? undefined : variable }
  })
}

export const keysOf = (section: SectionSpec): ConfigKey[] =>
  keysIn(section, section.shape, section.path, section.prefix)

/** Returns the keys in a section or group, or all keys if `name` is empty. The result is empty for any other name. */
export const keysBelow = (name: string): readonly ConfigKey[] =>
  Object.values<SectionSpec>(sections)
    .flatMap(keysOf)
    .filter((key) => name === '' || key.name.startsWith(`${name}.`))

/** Whether the value of a field is a map. Only the map of passwords has null as its default. */
const isMap = ({ fallback }: Field<unknown>): boolean => fallback === null || isObject(fallback)

/** Returns the key with this name, or undefined if there is none. */
export function findKey(name: string): ConfigKey | undefined {
  const key = keysBelow('').find((key) => key.name === name || (isMap(key.field) && name.startsWith(`${key.name}.`)))
  if (key === undefined || key.name === name) return key
  const entry = name.slice(key.name.length + 1)
  return entry === '' || entry === '__proto__' ? undefined : { ...key, entry }
}

/** The error for a name that is not a key. It suggests the keys that the user may have meant. */
export function noSuchKey(name: string): ConfigError {
  const keys = keysBelow('')
  const namesOf = ({ path, variable }: ConfigKey): string[] => [
    ...path.map((_, at) => path.slice(at).join('.')),
    ...(variable === undefined ? [] : [variable])
  ]
  const similarTo = (text: string): string[] => {
    const similar = similarName(text, keys.flatMap(namesOf)) ?? ''
    return keys.filter((key) => namesOf(key).includes(similar)).map((key) => key.name)
  }
  // Leading parts are dropped one by one, in case the user has put the key into the wrong section.
  const parts = name.split('.')
  const meant = parts.map((_, at) => similarTo(parts.slice(at).join('.'))).find(({ length }) => length > 0)
  const advice =
    meant === undefined ? '`quorate-service config get` lists the keys' : `did you mean ${meant.join(' or ')}?`
  // A secret that was typed in the place of a key must not be repeated.
  const path = /^[\w.-]{1,80}$/.test(name) && !/[\da-f]{32}/i.test(name) ? name : 'the name (not shown)'
  return new ConfigError('the command line', [
    { path, value: undefined, reason: `it is not a key that Quorate knows; ${advice}` }
  ])
}

/** Returns the value that a document has at a path, or undefined if it has none. */
export function writtenAt(document: JsonObject, path: readonly string[]): JsonValue | undefined {
  const parent = objectAt(document, path.slice(0, -1))
  return parent !== undefined && Object.hasOwn(parent, path.at(-1)!) ? parent[path.at(-1)!] : undefined
}

/** Whether a section is turned off. Some sections are off if the file lacks them, and the others use their defaults. */
export const isTurnedOff = (document: JsonObject, { path }: SectionSpec): boolean =>
  ['api', 'ipfs_connector', 'allocator', 'informer', 'backup'].includes(path[0]) &&
  objectAt(document, path) === undefined

/** Returns the value of a key in a document, or else its default. It is undefined for a missing entry of a map. */
export function valueIn(document: JsonObject, { path, field, entry }: ConfigKey): JsonValue | undefined {
  const written = writtenAt(document, path) ?? null
  const value = written === null || field.isAbsent(written) ? fallbackOf(field) : written
  if (entry === undefined) return value
  return isObject(value) ? writtenAt(value, [entry]) : undefined
}

/** Hides a secret value, and the credentials in the `provider=` and `exec=` entries of a list of nodes to join. */
export function withoutSecrets({ field }: ConfigKey, value: JsonValue): JsonValue {
  if (field.options.secret === true) return value === '' || value === null ? value : '(not shown)'
  const label = (item: JsonValue): JsonValue => (typeof item === 'string' ? lookupLabel(item) : item)
  return Array.isArray(value) ? value.map(label) : label(value)
}
