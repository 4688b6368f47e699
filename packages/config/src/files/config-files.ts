/** Finds and parses the JSON and HCL files that `--config-file` and `--config-dir` name. */

import { readdir, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { ConfigFolderError, fileFault } from '../errors.ts'
import { isObject, type JsonObject } from '../field.ts'
import { HclError, parseHcl } from './hcl.ts'
import { outlineJson, plainJson, readTextFile } from './text-file.ts'

const MAX_FILE_BYTES = 16 * 1024 * 1024

/** The names of HCL blocks that may be repeated. Each occurrence becomes one item of a list. */
const LIST_BLOCKS: ReadonlySet<string> = new Set(['service', 'services', 'check', 'checks', 'mirrors'])

export interface ConfigFile {
  /** The path or URL of the file, for use in messages. */
  readonly where: string
  readonly document: JsonObject
  /** The line number of each key and list item, indexed by its dotted path, such as `ports.http` or `services.0`. */
  readonly lines: ReadonlyMap<string, number>
  /** Whether the file was found in a configuration folder and its name begins with a dot. */
  readonly isHidden?: boolean
}

/** Returns the file name and line number of the key with this dotted path, for use in a message. */
export function placeOf({ where, lines }: ConfigFile, path: string): string {
  return lines.has(path) ? `${where}, line ${lines.get(path)}` : where
}

/**
 * Reads configuration files, and returns them in the order in which they must be merged. That is the order of `paths`,
 * where a folder stands for its `.hcl` and `.json` files, sorted by name.
 *
 * @param warnings - receives a message for each skipped file, each duplicate key, and each file whose encoding had to
 *   be guessed
 * @throws {ConfigFolderError} `CONFIG_UNREADABLE` if a path cannot be read or parsed
 */
export async function readConfigFiles(paths: readonly string[], warnings: string[]): Promise<readonly ConfigFile[]> {
  const files: ConfigFile[] = []
  for (const path of paths.map((path) => resolve(path))) {
    if (!(await explained(path, stat(path))).isDirectory()) {
      files.push(await readOne(path, warnings))
      continue
    }
    // Sorted by UTF-16 code units, so that the order does not depend on the locale.
    for (const name of (await explained(path, readdir(path))).sort()) {
      const file = await readEntry(path, name, warnings)
      if (file !== undefined) files.push(file)
    }
  }
  return files
}

async function readEntry(folder: string, name: string, warnings: string[]): Promise<ConfigFile | undefined> {
  const path = join(folder, name)
  if (name.startsWith('.')) {
    // Hidden `.json` files are read because release 0.2.0 reads them, so such a file may contain the cluster secret.
    // Errors are ignored, because the hidden files that editors and macOS create are not JSON.
    const file = name.endsWith('.json') ? await readOne(path, warnings).catch(() => undefined) : undefined
    return file && { ...file, isHidden: true }
  }
  const hasEnding = /\.(?:hcl|json)$/.test(name)
  const found = await (hasEnding ? explained(path, stat(path)) : stat(path).catch(() => undefined))
  if (hasEnding && !found?.isDirectory()) return readOne(path, warnings)
  const reason = found?.isDirectory() ? 'folders inside a folder are not read' : 'its name must end in .hcl or .json'
  warnings.push(`${path} is skipped: ${reason}`)
  return undefined
}

/** Caches the text that was read from a pipe, as in `--config-file <(…)`, because a pipe can be read only once. */
const piped = new Map<string, string>()

async function readOne(path: string, warnings: string[]): Promise<ConfigFile> {
  const found = await explained(path, stat(path))
  if (found.size > MAX_FILE_BYTES) throw unreadable(path, `it has ${found.size} bytes, and may have ${MAX_FILE_BYTES}`)
  const onGuess = (): void => void warnings.push(notUnicode(path))
  const text = piped.get(path) ?? (await explained(path, readTextFile(path, onGuess)))
  if (!found.isFile()) piped.set(path, text)
  // As in Consul, a file of any name may contain JSON.
  if (path.endsWith('.json') || /^\s*\{/.test(plainJson(text))) return parseJsonFile(text, path, warnings)
  try {
    const { document, lines, repeated } = parseHcl(text, LIST_BLOCKS)
    for (const { key, line } of repeated) warnings.push(twice(path, key, line))
    return { where: path, document, lines }
  } catch (error) {
    throw error instanceof HclError ? unreadable(path, error.message) : error
  }
}

/**
 * Parses the text of a JSON configuration file, which may have comments and trailing commas.
 *
 * @throws {ConfigFolderError} `CONFIG_UNREADABLE` if the text is not a JSON object
 */
export function parseJsonFile(written: string, where: string, warnings: string[]): ConfigFile {
  const text = plainJson(written)
  const { fault, lines, repeated } = outlineJson(text)
  if (fault !== undefined) throw unreadable(where, fault)
  const document: unknown = JSON.parse(text)
  if (!isObject(document)) throw unreadable(where, 'it is not a JSON object')
  for (const { key, line } of repeated) warnings.push(twice(where, JSON.stringify(key), line))
  return { where, document, lines }
}

export const notUnicode = (path: string): string =>
  `${path} is not UTF-8 or UTF-16, and was read as Windows-1252. Save it as UTF-8`

const twice = (where: string, key: string, line: number): string =>
  `${where} has the key ${key} twice in one object, and the value in line ${line} counts`

const unreadable = (where: string, reason: string): ConfigFolderError =>
  new ConfigFolderError('CONFIG_UNREADABLE', `cannot read ${where}: ${reason}`)

const explained = <T>(path: string, work: Promise<T>): Promise<T> =>
  work.catch((cause: unknown) => {
    const message = `cannot read the configuration in ${path}: ${fileFault(cause)}`
    throw new ConfigFolderError('CONFIG_UNREADABLE', message, { cause })
  })
