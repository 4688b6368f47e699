/**
 * Separates Consul's keys from Quorate's sections in configuration files, and applies the tables of `consul-keys.ts` to them. Called by `load.ts` and
 * `consul-settings.ts`. Pure.
 *
 * As in Consul, the case of a key does not matter, the last file that sets a key wins, and the lists of nodes to join are added up.
 */

import type { ConfigProblem } from '../errors.ts'
import { isObject, type JsonObject, type JsonValue } from '../field.ts'
import { type ConfigFile, placeOf } from '../files/config-files.ts'
import { mergeDocuments } from '../files/merge.ts'
import { show, unknownKey } from '../parse.ts'
import { ignoredPlaces, objectAt, type SectionSpec, sections } from '../schema.ts'
import {
  addressKeys,
  ignoredKeys,
  isTurnedOff,
  movedKeys,
  type OptionValue,
  optionKeys,
  refusedKeys,
  ruleFor,
  type Setting,
  type ValueType
} from './consul-keys.ts'

export interface ConsulFiles {
  /** The files with only Quorate's sections and the definitions of services and checks. */
  readonly files: readonly ConfigFile[]
  /** By the long name of the option, and by key for `addressKeys`. */
  readonly settings: ReadonlyMap<string, Setting>
  /** Where the keys of `movedKeys` were written, by their path in `service.json`. */
  readonly origins: ReadonlyMap<string, string>
  /** Settings that Quorate must not ignore, and values of the wrong type, by key. */
  readonly refusals: ReadonlyMap<string, ConfigProblem>
  readonly warnings: readonly string[]
}

interface Entry {
  readonly value: JsonValue
  readonly origin: string
}

const DEFINITION_KEYS = ['service', 'services', 'check', 'checks']
const places = [...Object.values<SectionSpec>(sections), ...ignoredPlaces]
const ownKeys: ReadonlySet<string> = new Set([...places.map(({ path }) => path[0] ?? ''), 'source', ...DEFINITION_KEYS])

export function readConsulKeys(files: readonly ConfigFile[]): ConsulFiles {
  const entries = new Map<string, Entry>()
  const origins = new Map<string, string>()
  const warnings: string[] = []
  const joinLists = new Map<string, JsonValue[]>()
  const ownFiles = files.map((file): ConfigFile => {
    let document: JsonObject = {}
    for (const [written, value] of Object.entries(file.document)) {
      const key = written.toLowerCase()
      const path = movedKeys.get(key)
      const origin = `${written} in ${placeOf(file, written)}`
      if (ownKeys.has(written) || DEFINITION_KEYS.includes(key)) document = mergeDocuments(document, { [key]: value })
      else if (path === undefined) {
        if (!file.isHidden) collect(file, [written], written, value, entries)
      } else if (valueAt(file.document, path) !== undefined) {
        warnings.push(`${origin} is ignored, because the file also sets ${path}`)
      } else if (value !== null) {
        if (key.includes('_join')) joinLists.set(key, [...new Set([...(joinLists.get(key) ?? []), value].flat())])
        document = mergeDocuments(document, nested(path, joinLists.get(key) ?? value))
        origins.set(path, origin)
      }
    }
    return { ...file, document }
  })
  const judged = judge(entries)
  return { ...judged, files: ownFiles, origins, warnings: [...warnings, ...judged.warnings] }
}

/** For `service.json`, in which only `movedKeys` count. Consul's other keys stay, and are later reported as unknown. */
export function withMovedKeys(file: ConfigFile): ConfigFile {
  let { document } = file
  for (const [key, path] of movedKeys) {
    const { [key]: value, ...rest } = document
    if (value !== undefined && valueAt(rest, path) === undefined) document = mergeDocuments(nested(path, value), rest)
  }
  return { ...file, document }
}

/** Adds the values inside blocks one by one, so that a later file replaces only those that it sets. */
function collect(file: ConfigFile, path: string[], place: string, value: JsonValue, entries: Map<string, Entry>): void {
  const key = path.join('.').toLowerCase()
  const type = optionKeys.get(key)?.[1]
  // Tools that convert HCL to JSON write each block as a list of objects.
  const blocks = [value].flat()
  const isBlock = blocks.length > 0 && blocks.every(isObject)
  if (isBlock && type === undefined && path.length < 3) {
    for (const [index, block] of blocks.entries()) {
      const above = Array.isArray(value) ? `${place}.${index}` : place
      for (const [name, inner] of Object.entries(block))
        collect(file, [...path, name], `${above}.${name}`, inner, entries)
    }
  } else if (value !== null) {
    const earlier = entries.get(key)?.value
    const merged = isBlock && type === 'map' ? blocks.reduce(mergeDocuments, isObject(earlier) ? earlier : {}) : value
    // Deleted first, so that the entries stay in the order in which they were written.
    entries.delete(key)
    entries.set(key, { value: merged, origin: `${path.join('.')} in ${placeOf(file, place)}` })
  }
}

function judge(entries: ReadonlyMap<string, Entry>): Omit<ConsulFiles, 'files' | 'origins'> {
  const settings = new Map<string, Setting>()
  const refusals = new Map<string, ConfigProblem>()
  const warnings = new Map<string, string>()
  const aclSwitch = entries.get('acl.enabled')
  const isAclOff = aclSwitch !== undefined && isTurnedOff('acl.enabled', aclSwitch.value)
  /** @returns why the value is refused */
  const take = (key: string, { value, origin }: Entry): string | undefined => {
    const [option, type] = optionKeys.get(key) ?? (addressKeys.has(key) ? ([key, 'text'] as const) : [])
    if (option === undefined || type === undefined) {
      const refusal = refusalOf(key, value, isAclOff)
      if (refusal === undefined) warnOfIgnored(key, origin, warnings)
      return refusal
    }
    const converted = convert(type, value)
    if (converted === undefined) return `it must be ${ALLOWED[type]}`
    if (converted === '' || (type === 'count' && converted === '0')) settings.delete(option)
    else settings.set(option, { key, value: converted, origin })
    return undefined
  }
  for (const [key, entry] of entries) {
    const reason = take(key, entry)
    const shown = /token|encrypt$/.test(key) ? 'the value (not shown)' : show(entry.value)
    if (reason !== undefined) refusals.set(key, { path: entry.origin, value: shown, reason })
  }
  return { settings, refusals, warnings: [...warnings.values()] }
}

/** Why a key that stands for no option must not be ignored; undefined if it may be. */
function refusalOf(key: string, value: JsonValue, isAclOff: boolean): string | undefined {
  if (isTurnedOff(key, value)) return undefined
  if (BLOCKS.has(key)) return 'it must be a block'
  return isAclOff && key.startsWith('acl') ? undefined : ruleFor(refusedKeys, key)?.advice
}

/** One warning covers a whole block. */
function warnOfIgnored(key: string, origin: string, warnings: Map<string, string>): void {
  const rule = ruleFor(ignoredKeys, key) ?? (ruleFor(refusedKeys, key) && { key, advice: 'It is turned off' })
  const [top = key] = key.split('.')
  const name = rule?.key ?? (BLOCKS.has(top) ? key : top)
  if (warnings.has(name)) return
  const known = [...optionKeys.keys(), ...addressKeys, ...movedKeys.keys(), ...ownKeys]
  warnings.set(name, rule === undefined ? unknownKey(origin, name, known) : `${origin} is ignored. ${rule.advice}`)
}

/** Blocks with keys that are used or refused. Another value there, as in `acl = true`, must not pass as harmless. */
const BLOCKS: ReadonlySet<string> = new Set(['ports', 'addresses', 'ui_config', 'acl', 'tls', 'auto_encrypt'])

const ALLOWED: Readonly<Record<ValueType, string>> = {
  text: 'a text',
  boolean: 'true or false',
  count: 'a whole number, 0 or more',
  port: 'a port, or -1 for none',
  map: 'texts by name, and a name must not contain a colon'
}

/** Numbers and booleans may be in quotes, as templates often write them. @returns undefined if the value has another type */
function convert(type: ValueType, value: JsonValue): OptionValue | undefined {
  if (type === 'map') {
    const pairs = isObject(value) ? Object.entries(value) : undefined
    const isValid = pairs?.every(([name, item]) => /^[^:]+$/.test(name) && typeof item !== 'object')
    return isValid ? pairs?.map(([name, item]) => `${name}:${item}`) : undefined
  }
  if (typeof value === 'object') return undefined
  const text = String(value).trim()
  if (type === 'text') return typeof value === 'boolean' ? undefined : text
  if (type === 'boolean') return /^(?:true|false)$/i.test(text) ? text.toLowerCase() === 'true' : undefined
  if (type === 'count') return /^\d{1,9}$/.test(text) ? String(Number(text)) : undefined
  if (!/^-?\d+$/.test(text) || Number(text) > 65_535) return undefined
  // In Consul, every number below 1 turns the listener off.
  return Number(text) < 1 ? '-1' : String(Number(text))
}

function valueAt(document: JsonObject, path: string): JsonValue | undefined {
  const keys = path.split('.')
  return objectAt(document, keys.slice(0, -1))?.[keys.at(-1) ?? '']
}

const nested = (path: string, value: JsonValue): JsonObject =>
  path.split('.').reduceRight<JsonValue>((inner, name) => ({ [name]: inner }), value) as JsonObject
