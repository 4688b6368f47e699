/**
 * Compares the running configuration with a newly loaded one, so that `quorate-ctl reload` knows which keys have
 * changed.
 */

import { isDeepStrictEqual } from 'node:util'
import { jsonKey } from './field.ts'
import { type SectionSpec, type ServiceConfig, sections } from './schema.ts'

/** The configuration keys whose new values take effect without a restart. */
const RELOADED_KEYS: ReadonlySet<string> = new Set([
  'cluster.denylist_files',
  'cluster.peer_addresses',
  'cluster.retry_join',
  'ipfs_connector.disks',
  'ipfs_connector.send_bandwidth',
  'services',
  'checks'
])

/** Whether `quorate-ctl reload` applies a key. `changedKeys` names the keys of the IPFS node without its kind. */
export const isReloaded = (key: string): boolean => RELOADED_KEYS.has(key.replace('.embedded.', '.'))

const notSettings: ReadonlySet<string> = new Set([
  'folder',
  'source',
  'warnings',
  'notices',
  'advertised',
  'consulKeys',
  'replacingKubo'
])

/**
 * Returns the keys whose values differ. They are spelled as in the configuration file, such as `cluster.retry_join`.
 */
export function changedKeys(before: ServiceConfig, after: ServiceConfig): readonly string[] {
  const own = Object.keys({ ...before, ...after })
    .filter((key) => !notSettings.has(key))
    .flatMap((key) => differences(key, before[key as keyof ServiceConfig], after[key as keyof ServiceConfig]))
  return [...new Set([...own, ...changedConsulKeys(before, after), ...changedConsulKeys(after, before)])]
}

/**
 * Returns the keys from Consul's files that are set in `one` and have a different value in `other`. These keys stand
 * for command-line options, which are read only at startup, so a change does not show in the rest of the configuration.
 */
function changedConsulKeys(one: ServiceConfig, other: ServiceConfig): readonly string[] {
  return [...(one.consulKeys?.settings ?? [])]
    .filter(([option, { value }]) => !isDeepStrictEqual(value, other.consulKeys?.settings.get(option)?.value))
    .map(([, { key }]) => key)
}

const isSection = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype

function differences(path: string, before: unknown, after: unknown): readonly string[] {
  if (isDeepStrictEqual(before, after)) return []
  if (!isSection(before) || !isSection(after)) return [path.split('.').map(fileKey).join('.')]
  const keys = new Set([...Object.keys(before), ...Object.keys(after)])
  return [...keys].flatMap((key) => differences(`${path}.${key}`, before[key], after[key]))
}

/**
 * Converts a property name to its key in the file. A field that declares its own key is found by its name alone, so no
 * other section may use that name for a different key.
 */
const fileKey = (name: string): string =>
  jsonKey(name, Object.values<SectionSpec>(sections).find(({ shape }) => Object.hasOwn(shape, name))?.shape[name])
