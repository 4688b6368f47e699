/**
 * Reads further configuration files (`--config-file`, `--config-dir`) and merges them into `service.json`. Called by `load.ts`.
 */

import { readdir, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { ConfigFolderError, errorMessage } from './errors.ts'
import type { JsonObject, JsonValue } from './field.ts'
import { isObject, objectAt } from './schema.ts'

/**
 * Lists the files of `--config-file` and `--config-dir` in the order in which they are merged: as on the command line, and the `.json` files of a
 * folder sorted by name. Folders inside a folder are not read.
 *
 * @throws {ConfigFolderError} `CONFIG_UNREADABLE` if a path does not exist or cannot be read
 */
export async function configFilesIn(paths: readonly string[]): Promise<readonly string[]> {
  const files: string[] = []
  for (const path of paths.map((path) => resolve(path))) {
    try {
      if ((await stat(path)).isDirectory()) {
        const names = (await readdir(path)).filter((name) => name.endsWith('.json'))
        // Sorted by UTF-16 code units, so that the order does not depend on the locale.
        files.push(...names.sort().map((name) => join(path, name)))
      } else files.push(path)
    } catch (error) {
      throw new ConfigFolderError(
        'CONFIG_UNREADABLE',
        `cannot read the configuration in ${path}: ${errorMessage(error)}`,
        { cause: error }
      )
    }
  }
  return files
}

/** Merges objects key by key. Any other value, a list too, replaces the earlier one. Neither argument is changed. */
export function mergeDocuments(base: JsonObject, over: JsonObject): JsonObject {
  const merged: JsonObject = { ...base }
  for (const [key, value] of Object.entries(over)) {
    const earlier: JsonValue = Object.hasOwn(base, key) ? (base[key] ?? null) : null
    // Not by assignment, which would set the prototype for the key `__proto__`.
    Object.defineProperty(merged, key, {
      value: isObject(earlier) && isObject(value) ? mergeDocuments(earlier, value) : value,
      enumerable: true,
      writable: true,
      configurable: true
    })
  }
  return merged
}

/** The places of the keys that Consul's files have at the top level. */
const JOIN_KEYS = {
  start_join: ['cluster', 'start_join'],
  retry_join: ['cluster', 'retry_join'],
  start_join_wan: ['cluster', 'wan', 'start_join'],
  retry_join_wan: ['cluster', 'wan', 'retry_join']
} as const

/** Moves Consul's keys for joining to their places. If the document has a value there too, the key stays, and is later reported as unknown. */
export function withJoinKeysInPlace(document: JsonObject): JsonObject {
  let result = document
  for (const [key, path] of Object.entries(JOIN_KEYS)) {
    const { [key]: value, ...rest } = result
    const isTaken = objectAt(result, path.slice(0, -1))?.[path.at(-1) ?? ''] !== undefined
    if (value === undefined || isTaken) continue
    const moved = path.reduceRight<JsonValue>((inner, name) => ({ [name]: inner }), value)
    if (isObject(moved)) result = mergeDocuments(moved, rest)
  }
  return result
}
