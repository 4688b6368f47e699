/**
 * Separates Consul's keys from Quorate's own sections in configuration files, and interprets Consul's keys by the
 * tables in `consul-keys.ts`. This file does no I/O.
 *
 * The rules are Consul's: keys are case-insensitive, the last file that sets a key wins, and the lists of nodes to join
 * are concatenated across files.
 */

import type { ConfigProblem } from '../errors.ts'
import { isObject, type JsonObject, type JsonValue } from '../field.ts'
import { type ConfigFile, placeOf } from '../files/config-files.ts'
import { mergeDocuments } from '../files/merge.ts'
import { writtenAt } from '../keys.ts'
import { isSafeguard, missedSafeguard, show, similarName, unknownKey } from '../parse.ts'
import { ignoredPlaces, type SectionSpec, sections } from '../schema.ts'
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
  /** The files, reduced to Quorate's sections and the definitions of services and checks. */
  readonly files: readonly ConfigFile[]
  /**
   * The settings that Consul's keys make, indexed by the long name of the equivalent command-line option. The keys in
   * `addressKeys` have no option, and are indexed by the key itself.
   */
  readonly settings: ReadonlyMap<string, Setting>
  /**
   * The file and line in which each of the `movedKeys` was written, indexed by the equivalent path in `service.json`.
   */
  readonly origins: ReadonlyMap<string, string>
  /**
   * The keys that are refused, either because ignoring them would be unsafe or because their value has the wrong type.
   */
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

/**
 * Splits configuration files into Quorate's own sections and the settings, refusals and warnings that result from
 * Consul's keys.
 */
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
      } else if (writtenAt(file.document, path.split('.')) !== undefined) {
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

/**
 * Translates the `movedKeys` in `service.json` itself, which supports none of Consul's other keys. Those other keys
 * stay in the document, and are later reported as unknown.
 */
export function withMovedKeys(file: ConfigFile): ConfigFile {
  let { document } = file
  for (const [key, path] of movedKeys) {
    const { [key]: value, ...rest } = document
    if (value !== undefined && writtenAt(rest, path.split('.')) === undefined)
      document = mergeDocuments(nested(path, value), rest)
  }
  return { ...file, document }
}

/**
 * Records a value in `entries` under its dotted key. The values inside a block are recorded one by one, so that a later
 * file overrides only the values that it sets.
 */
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
    // Deleting the key first moves it to the end of the map, so the entries stay in the order in which they were
    // written.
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
  /** Turns one entry into a setting or a warning. Returns the reason if the entry is refused instead. */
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
    const meant = meantSafeguard(key, entry.value)
    if (meant !== undefined) {
      refusals.set(key, missedSafeguard(entry.origin, meant))
      continue
    }
    const reason = take(key, entry)
    const shown = /token|encrypt$/.test(key) ? 'the value (not shown)' : show(entry.value)
    if (reason !== undefined) refusals.set(key, { path: entry.origin, value: shown, reason })
  }
  return { settings, refusals, warnings: [...warnings.values()] }
}

/**
 * For a key that has no equivalent option, returns the reason to refuse it. Returns undefined if the key can safely be
 * ignored.
 */
function refusalOf(key: string, value: JsonValue, isAclOff: boolean): string | undefined {
  if (isTurnedOff(key, value)) return undefined
  if (BLOCKS.has(key)) return 'it must be a block'
  return isAclOff && key.startsWith('acl') ? undefined : ruleFor(refusedKeys, key)?.advice
}

/** Consul's keys without which a node would be more open than the operator has meant. */
const PROTECTING_KEYS = [
  ...['encrypt', 'bind_addr', 'client_addr', ...addressKeys, 'verify_incoming', 'verify_outgoing'],
  ...refusedKeys.flatMap(({ keys }) => keys).filter((key) => !key.includes('*'))
]

/**
 * Returns the protecting key that an unknown key was probably meant as. That is one of Consul's, or one of Quorate's
 * own that stands outside of its section, or in a section with a misspelt name.
 */
function meantSafeguard(key: string, value: JsonValue): string | undefined {
  const supported = [...optionKeys.keys(), ...addressKeys]
  const isKnown = supported.includes(key) || (ruleFor(ignoredKeys, key) ?? ruleFor(refusedKeys, key)) !== undefined
  if (isKnown || isTurnedOff(key, value)) return undefined
  const meant = similarName(key, [...supported, ...PROTECTING_KEYS])
  if (meant !== undefined) return PROTECTING_KEYS.includes(meant) ? meant : undefined
  return key.split('.').find(isSafeguard)
}

/** Adds a warning that a key is ignored. All ignored keys of one block share a single warning. */
function warnOfIgnored(key: string, origin: string, warnings: Map<string, string>): void {
  const rule = ruleFor(ignoredKeys, key) ?? (ruleFor(refusedKeys, key) && { key, advice: 'It is turned off' })
  const [top = key] = key.split('.')
  const name = rule?.key ?? (BLOCKS.has(top) ? key : top)
  if (warnings.has(name)) return
  const known = [...optionKeys.keys(), ...addressKeys, ...movedKeys.keys(), ...ownKeys]
  warnings.set(name, rule === undefined ? unknownKey(origin, name, known) : `${origin} is ignored. ${rule.advice}`)
}

/**
 * The blocks that contain supported or refused keys. If such a name has a plain value instead of a block, as in
 * `acl = true`, it is refused rather than ignored.
 */
const BLOCKS: ReadonlySet<string> = new Set(['ports', 'addresses', 'ui_config', 'acl', 'tls', 'auto_encrypt'])

const ALLOWED: Readonly<Record<ValueType, string>> = {
  text: 'a text',
  boolean: 'true or false',
  count: 'a whole number, 0 or more',
  port: 'a port, or -1 for none',
  map: 'texts by name, and a name must not contain a colon'
}

/**
 * Converts a value to the form that the command-line option takes. Numbers and booleans may be quoted, because
 * templates often write them that way.
 *
 * @returns undefined if the value does not have the required type
 */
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

const nested = (path: string, value: JsonValue): JsonObject =>
  path.split('.').reduceRight<JsonValue>((inner, name) => ({ [name]: inner }), value) as JsonObject
