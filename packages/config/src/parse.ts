/**
 * Reads one section of `service.json`. It reports a problem for each invalid value and a warning for each unknown key.
 * Called by `load.ts`.
 *
 * An absent key always has its documented default. In IPFS Cluster, an absent boolean is false and an absent number is
 * often 0.
 */

import { editDistance } from '@quorate/base/suggest'
import type { z } from 'zod'
import { lookupLabel } from './addresses/join-lookup.ts'
import type { ConfigProblem } from './errors.ts'
import {
  type Field,
  type FieldContext,
  fallbackOf,
  type Group,
  isObject,
  type JsonObject,
  type JsonValue,
  jsonKey,
  type Shape,
  type Values
} from './field.ts'

/** The problems and warnings found while a document is read. */
export interface Findings {
  readonly problems: ConfigProblem[]
  readonly warnings: string[]
  /**
   * The environment variable or command-line option that set each overridden key, indexed by the dotted path of the
   * key.
   */
  readonly variableOf: ReadonlyMap<string, string>
}

/**
 * Validates a section, and converts its values.
 *
 * @param json - the section, with the environment variables already applied. It is not modified
 * @param path - the dotted path of the section, such as `consensus.raft`
 * @returns the values of all keys. An invalid value is recorded in `findings` and replaced by its default
 */
export function parseSection<S extends Shape>(
  shape: S,
  json: JsonObject,
  path: string,
  context: FieldContext,
  findings: Findings,
  otherKeys: ReadonlySet<string> = new Set()
): Values<S> {
  const values: Record<string, unknown> = {}
  const known = new Set(otherKeys)
  for (const [name, entry] of Object.entries(shape)) {
    const key = jsonKey(name, entry)
    known.add(key)
    const value: JsonValue = Object.hasOwn(json, key) ? (json[key] ?? null) : null
    const place = `${path}.${key}`
    values[name] =
      entry.kind === 'group'
        ? parseGroup(entry, value, place, context, findings)
        : parseField(entry, value, place, context, findings)
  }
  for (const key of Object.keys(json)) {
    if (!known.has(key)) reportUnknownKey(`${path}.${key}`, key, known, findings)
  }
  // The cast is safe, because the loop above has stored a parsed value for each field of the shape.
  return values as Values<S>
}

function parseGroup(
  entry: Group<Shape>,
  value: JsonValue,
  path: string,
  context: FieldContext,
  findings: Findings
): Values<Shape> {
  if (value !== null && !isObject(value)) {
    findings.problems.push({ path, value: show(value), reason: 'it must be an object' })
  }
  return parseSection(entry.members, isObject(value) ? value : {}, path, context, findings)
}

function parseField(
  field: Field<unknown>,
  value: JsonValue,
  path: string,
  context: FieldContext,
  findings: Findings
): unknown {
  const fallback = fallbackOf(field)
  const given = value === null || field.isAbsent(value) ? fallback : value
  let result = field.schema.safeParse(given)
  if (!result.success) {
    const variable = findings.variableOf.get(path)
    findings.problems.push({
      path: variable === undefined ? path : `${path} (from ${variable})`,
      value: field.options.secret === true ? 'the value (not shown)' : show(value),
      reason: reasonOf(field, result.error)
    })
    result = field.schema.safeParse(fallback)
  }
  if (!result.success) throw new Error(`the default of ${path} is not allowed there`)
  return field.finish === undefined ? result.data : field.finish(result.data, context)
}

/** Says why the schema of a field has rejected a value. */
export function reasonOf(field: Field<unknown>, error: z.ZodError): string {
  // Only the messages of our custom checks are shown. For a wrong type, `allowed` is more helpful than zod's message.
  const detail = error.issues.find((issue) => issue.code === 'custom' && issue.message !== 'Invalid input')
  return `it must be ${field.allowed}${detail === undefined ? '' : ` (${detail.message})`}`
}

/**
 * Formats a value for a message, as JSON of at most 120 characters. Secrets are removed from anything that looks like a
 * `provider=` or `exec=` entry of `retry_join`, even if it was written under a different key.
 */
export function show(value: JsonValue): string {
  const text = JSON.stringify(value, (_, item: unknown) =>
    typeof item === 'string' && /provider|exec|access_key|session_token/i.test(item) ? lookupLabel(item) : item
  )
  return text.length > 120 ? `${text.slice(0, 117)}...` : text
}

/** The warning about an unknown key, with a suggestion if a known key is similar. */
export function unknownKey(path: string, key: string, known: Iterable<string>): string {
  const meant = similarName(key, known)
  return `${path} is not a key that Quorate knows, and is ignored${meant === undefined ? '' : `; did you mean ${meant}?`}`
}

/** The keys and sections without which a peer would be more open, or would keep less, than the operator has meant. */
const SAFEGUARDS = [
  ...['network', 'secret', 'trusted_peers', 'invite_only', 'may_read', 'may_pin', 'allowed_networks', 'denylist_files'],
  ...['anonymous_role', 'basic_auth_credentials', 'basic_auth_roles', 'follower_mode'],
  ...['backup', 'password', 'password_file', 'identity_file'],
  ...['keep_removed', 'replication_factor_min', 'replication_factor_max', 'unpin_disable']
]

export const isSafeguard = (key: string): boolean => SAFEGUARDS.includes(key)

/**
 * The problem of a key or variable that must not be ignored, because it was probably meant as the safeguard `meant`.
 */
export const missedSafeguard = (path: string, meant: string): ConfigProblem => ({
  path,
  value: undefined,
  reason: `it is unknown here, and ignoring it may be unsafe. Remove it, or check the spelling and the place of ${meant}`
})

/** An unknown key is ignored with a warning, unless it is a misspelt safeguard, or a safeguard in the wrong section. */
export function reportUnknownKey(
  path: string,
  key: string,
  known: Iterable<string>,
  { problems, warnings }: Pick<Findings, 'problems' | 'warnings'>
): void {
  const meant = similarName(key, known) ?? key
  if (isSafeguard(meant)) problems.push(missedSafeguard(path, meant))
  else warnings.push(unknownKey(path, key, known))
}

/**
 * Returns the known name that is closest to a misspelt name, or undefined if none is within two edits. Case, `_` and
 * `-` are ignored.
 */
export function similarName(name: string, known: Iterable<string>): string | undefined {
  const plain = (text: string) => text.replaceAll(/[_-]/g, '').toLowerCase()
  const names = [...known]
  const within = (limit: number) => names.find((candidate) => distanceAtMost(plain(candidate), plain(name), limit))
  return within(0) ?? within(1) ?? within(2)
}

/**
 * Whether the edit distance between two texts is at most `limit`. Very short and very long texts match only if
 * they are equal.
 */
function distanceAtMost(a: string, b: string, limit: number): boolean {
  if (Math.abs(a.length - b.length) > limit || b.length > 64 || Math.min(a.length, b.length) <= limit) return a === b
  return editDistance(a, b) <= limit
}
