/**
 * Overrides the keys of `service.json` with environment variables. This happens each time the configuration is loaded,
 * and also in `init`, which writes the resulting values into the file.
 *
 * The variables have the same names as in IPFS Cluster: the prefix of the section, followed by the key in capitals
 * without underscores. For example, `cluster.dial_peer_timeout` is `CLUSTER_DIALPEERTIMEOUT`, and
 * `cluster.connection_manager.high_water` is `CLUSTER_CONNECTIONMANAGER_HIGHWATER`.
 *
 * A variable with an empty value is still applied. A variable does not add a section that the file lacks, except for
 * `CLUSTER_BACKUP_TARGET` and the variable in `kubo-variable.ts`. Each variable that has no effect produces a warning.
 */

import type { ConfigProblem } from './errors.ts'
import { isObject, type JsonObject } from './field.ts'
import { keysBelow } from './keys.ts'
import { isSafeguard, missedSafeguard, similarName } from './parse.ts'
import { ignoredPlaces, objectAt, type ServiceConfig, sections } from './schema.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/**
 * Variables with the prefix `CLUSTER_` that are read elsewhere, and must not be reported as unknown. They set the
 * peer's identity and the credentials of `quorate-ctl`.
 */
const otherVariables: ReadonlySet<string> = new Set(['CLUSTER_ID', 'CLUSTER_PRIVATEKEY', 'CLUSTER_CREDENTIALS'])

/**
 * The variable prefixes of IPFS Cluster components that Quorate does not have, each with the reason to give in the
 * warning.
 */
const foreignParts: readonly (readonly [prefix: string, reason: string])[] = [
  [
    'CLUSTER_CRDT_TRUSTEDPEERS',
    'Quorate has no crdt mode. The secret and cluster.trusted_peers decide who may join the cluster'
  ],
  ['CLUSTER_CRDT_', 'Quorate has no crdt mode'],
  ['CLUSTER_NUMPIN_', 'Quorate has no informer numpin'],
  ...ignoredPlaces.flatMap(({ path, prefix }) =>
    prefix === undefined ? [] : [[prefix, `Quorate has no ${path.join('.')}`] as const]
  )
]

/**
 * Returns the value of a variable without trailing line breaks. An environment file with Windows line endings leaves a
 * carriage return at the end of each value.
 */
export const textOf = (env: Environment, name: string): string | undefined => env[name]?.replace(/[\r\n]+$/, '')

/**
 * Writes the values of the environment variables into `document`, which is modified in place.
 *
 * @param optionOf - for each entry of `env` that really comes from a command-line option, the name of that option.
 *   Messages then name the option instead of the variable
 * @returns the variable or option that overrode each key, messages about the variables that have no effect, and
 *   a problem for each variable that is probably a misspelling of an unset safety key
 */
export function applyEnvironment(
  document: JsonObject,
  env: Environment,
  optionOf: ReadonlyMap<string, string> = new Map()
): { readonly variableOf: ReadonlyMap<string, string>; readonly misspelt: readonly ConfigProblem[] } & Pick<
  ServiceConfig,
  'warnings' | 'notices'
> {
  const variableOf = new Map<string, string>()
  const known = new Set(otherVariables)
  const warnings: string[] = []
  const notices: string[] = []
  const unsetSafeguards = new Set<string>()
  const misspelt: ConfigProblem[] = []
  const ignore = (name: string, reason: string, list = warnings): number =>
    list.push(`${optionOf.get(name) ?? `the environment variable ${name}`} is ignored: ${reason}`)
  if (textOf(env, `${sections.backup.prefix}TARGET`)) document.backup ??= {}
  for (const { name: key, variable: name, path, section, field } of keysBelow('')) {
    if (name === undefined) continue
    known.add(name)
    const text = textOf(env, name)
    if (text === undefined && isSafeguard(path.at(-1)!)) unsetSafeguards.add(name)
    if (text === undefined) continue
    const target = objectAt(document, section.path)
    if (field.options.inert === true) ignore(name, `${key} has no effect in Quorate`, notices)
    else if (target === undefined) ignore(name, `the section ${section.path.join('.')} is not in use`)
    if (target !== undefined && setAt(target, path.slice(section.path.length), field.fromText(text)))
      variableOf.set(key, optionOf.get(name) ?? name)
  }
  for (const [name, text] of Object.entries(env)) {
    if (text === undefined || !/^CLUSTER_/i.test(name) || known.has(name)) continue
    const [, reason] = foreignParts.find(([prefix]) => name.startsWith(prefix)) ?? []
    const meant = similarName(name, known)
    if (reason !== undefined) ignore(name, reason)
    else if (meant !== undefined && unsetSafeguards.has(meant)) misspelt.push(missedSafeguard(name, meant))
    else warnings.push(unknownVariable(name, meant))
  }
  return { variableOf, warnings: warnings.sort(), notices, misspelt }
}

function unknownVariable(name: string, meant: string | undefined): string {
  return `the environment variable ${name} is not one that Quorate knows, and is ignored${meant === undefined ? '' : `; did you mean ${meant}?`}`
}

/**
 * Sets a value and creates missing parent objects. Returns false if a parent is not an object; `parse.ts` reports that.
 */
function setAt(target: JsonObject, keys: readonly string[], value: JsonObject[string]): boolean {
  let here = target
  for (const key of keys.slice(0, -1)) {
    const next = here[key] ?? {}
    if (!isObject(next)) return false
    here[key] = next
    here = next
  }
  here[keys.at(-1) ?? ''] = value
  return true
}
