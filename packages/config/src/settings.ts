/**
 * A setting is a value for one key of `service.json` that the user has given on the command line, as with
 * `--set KEY=VALUE` or `config set`. This file converts the text to JSON, checks it, and writes it into a document.
 */

import { isDeepStrictEqual } from 'node:util'
import { orUndefined } from '@quorate/base'
import { formatDuration, parseHumanDuration } from '@quorate/client/api'
import { ConfigError, type ConfigProblem } from './errors.ts'
import { fallbackOf, isObject, type JsonObject, type JsonValue } from './field.ts'
import { splitList } from './field-types.ts'
import { plainJson } from './files/text-file.ts'
import { type ConfigKey, findKey, isTurnedOff, keysBelow, noSuchKey, valueIn } from './keys.ts'
import { reasonOf, show } from './parse.ts'
import { objectAt } from './schema.ts'

export interface ConfigSetting {
  /** The option that gave the value, such as `--private`, for messages. */
  readonly option: string
  readonly key: ConfigKey
  readonly value: JsonValue
  /** Whether to skip the setting if its section is turned off, instead of turning the section on. */
  readonly onlyIfOn?: boolean
}

const refusal = (path: string, reason: string, value?: string): ConfigError =>
  new ConfigError('the command line', [{ path, value, reason }])

const jsonOf = (text: string) => orUndefined(() => JSON.parse(plainJson(text)) as JsonValue)

/**
 * Converts the text for a key to a setting. The text is spelled as in the key's environment variable, and a list or a
 * map may also be JSON. A section takes a JSON object, which gives one setting for each key in it.
 *
 * @throws {ConfigError} if the key is unknown, or the value is not allowed
 */
export function readSettings(option: string, name: string, text: string): ConfigSetting[] {
  const key = findKey(name)
  return key === undefined
    ? settingsOf(option, name, jsonOf(text) ?? text)
    : [checked(option, key, fromText(key, text))]
}

function settingsOf(option: string, name: string, value: JsonValue): ConfigSetting[] {
  const key = findKey(name)
  if (key !== undefined) return [checked(option, key, value)]
  const [example] = name === '' ? [] : keysBelow(name)
  if (example === undefined) throw noSuchKey(name)
  if (!isObject(value) || Object.keys(value).length === 0)
    throw refusal(
      name,
      `it is a section. Give a JSON object with some of its keys, or name one, such as ${example.name}`
    )
  return Object.entries(value).flatMap(([inner, item]) => settingsOf(option, `${name}.${inner}`, item))
}

function fromText({ name, field, entry }: ConfigKey, text: string): JsonValue {
  if (entry !== undefined) {
    // The entries of a map are texts, except in `headers`, where they are lists.
    if (!field.schema.safeParse({ [entry]: [] }).success) return text
    return text.startsWith('[') ? (jsonOf(text) ?? text) : splitList(text)
  }
  const isJson = typeof fallbackOf(field) === 'object' && /^\s*(?:[[{]|null$)/.test(text)
  if (!isJson) return field.fromText(text)
  const json = jsonOf(text)
  if (json !== undefined) return json
  // A list of nodes to join may begin with an IPv6 address in brackets.
  if (/^\[[\da-f]*:[\da-f:.]+(?:%\w+)?\]/i.test(text)) return field.fromText(text)
  throw refusal(
    name,
    'the value is not valid JSON. Put single quotes around it, so that the shell keeps its double quotes'
  )
}

/** Rewrites a duration with days or weeks in hours, the largest unit of Go's durations in `service.json`. */
function inHours(value: JsonValue): JsonValue {
  if (typeof value !== 'string' || !/[dw]/.test(value)) return value
  return orUndefined(() => formatDuration(parseHumanDuration(value))) ?? value
}

function checked(option: string, key: ConfigKey, given: JsonValue): ConfigSetting {
  const { name, field, entry } = key
  const value = field.allowed.startsWith('a duration') ? inHours(given) : given
  if (field.options.inert === true) throw refusal(name, 'this key has no effect in Quorate')
  // An empty value usually comes from an unset shell variable. It must not select a default such as the public network.
  if (value === '' && (field.options.secret === true || field.isAbsent(value)))
    throw refusal(name, 'the value is empty. To return to the default, use `quorate-service config unset`')
  const whole = entry === undefined ? value : { [entry]: value }
  const { error } = field.schema.safeParse(whole)
  if (error === undefined || field.isAbsent(whole)) return { option, key, value }
  throw refusal(name, reasonOf(field, error), field.options.secret === true ? 'the value (not shown)' : show(whole))
}

/**
 * Writes settings into `document`, which is modified in place. A missing section is added, except the section of an
 * IPFS node, because that would not move the content to the other node.
 *
 * @returns the settings that have changed a value or turned a section on
 * @throws {ConfigError} if a setting is for the IPFS node that the peer does not use
 */
export function applySettings(document: JsonObject, settings: readonly ConfigSetting[]): readonly ConfigSetting[] {
  const changed: ConfigSetting[] = []
  const problems: ConfigProblem[] = []
  for (const setting of settings) {
    const { option, key, value } = setting
    const isOff = isTurnedOff(document, key.section)
    if (isOff && setting.onlyIfOn === true) continue
    if (isOff && key.path[0] === 'ipfs_connector') {
      const reason =
        key.path[1] === 'embedded'
          ? 'this peer uses Kubo, which has its own configuration. The key is for the embedded IPFS node'
          : 'this peer uses the embedded IPFS node. The key is for Kubo'
      problems.push({ path: `${key.name} (from ${option})`, value: undefined, reason })
      continue
    }
    if (isOff || !isDeepStrictEqual(valueIn(document, key), value)) changed.push(setting)
    writeAt(document, key.path, key.entry === undefined ? value : { ...mapIn(document, key), [key.entry]: value })
  }
  if (problems.length > 0) throw new ConfigError('the command line', problems)
  return changed
}

/** Returns a copy of the map that has the entry which `key` names. */
export function mapIn(document: JsonObject, { entry: _, ...key }: ConfigKey): JsonObject {
  const map = valueIn(document, key)
  return isObject(map) ? { ...map } : {}
}

/** Sets the value at a path, and creates the objects that lead to it. */
export function writeAt(document: JsonObject, path: readonly string[], value: JsonValue): void {
  const above = path.slice(0, -1)
  if (objectAt(document, above) === undefined) writeAt(document, above, {})
  objectAt(document, above)![path.at(-1)!] = value
}
