/** Finds the changes in a configuration that was read again. Called by `agent/node/reload.ts` for `quorate-ctl reload`. */

import { isDeepStrictEqual } from 'node:util'
import type { ServiceConfig } from './schema.ts'

const notSettings: ReadonlySet<string> = new Set([
  'folder',
  'source',
  'warnings',
  'notices',
  'advertised',
  'consulKeys',
  'replacingKubo'
])

/** The keys with different values, as they are written in `service.json`, such as `cluster.retry_join`. */
export function changedKeys(before: ServiceConfig, after: ServiceConfig): readonly string[] {
  const own = Object.keys({ ...before, ...after })
    .filter((key) => !notSettings.has(key))
    .flatMap((key) => differences(key, before[key as keyof ServiceConfig], after[key as keyof ServiceConfig]))
  return [...new Set([...own, ...changedConsulKeys(before, after), ...changedConsulKeys(after, before)])]
}

/** Consul's keys that stand for options are read once, so a change does not show in the other values. */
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

/** Like `jsonKey` of `field.ts`, for keys that need no special name. */
const fileKey = (name: string): string =>
  name.replace(/Ms$/, '').replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
