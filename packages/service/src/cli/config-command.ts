/**
 * Implements `quorate-service config get`, `set`, `unset` and `check`. They work on `service.json`, also while the peer
 * is running. Called by `config-syntax.ts`.
 */

import { isDeepStrictEqual } from 'node:util'
import { orUndefined } from '@quorate/base'
import { errorInLines } from '@quorate/base/printable'
import { parseHumanDuration, policyKeys } from '@quorate/client/api'
import {
  applySettings,
  type ConfigKey,
  type ConfigSetting,
  type Environment,
  findKey,
  isReloaded,
  isTurnedOff,
  type JsonObject,
  type JsonValue,
  keysBelow,
  loadConfig,
  mapIn,
  noSuchKey,
  objectAt,
  readDocument,
  readSettings,
  readUsedNode,
  valueIn,
  warningsOf,
  withoutSecrets,
  writeAt,
  writtenAt
} from '@quorate/config'
import { ConfigError } from '@quorate/config/errors'
import { editConfig, readOwnConfig } from '../node/data-folder/edit-config.ts'
import { readLastStart } from '../node/data-folder/last-start.ts'
import { folderLayout } from '../node/data-folder/paths.ts'
import { readPolicyFile } from '../node/data-folder/policy-file.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { UsageError } from '../node/terminal/values.ts'
import { readSettingOptions, splitPair } from './setting-options.ts'

/** Prints one value, as plain text if it is a text and otherwise as JSON, or a line for each key of a section. */
export async function runConfigGet(folder: string, name: string, showsSecrets: boolean, io: CommandIo): Promise<void> {
  const key = findKey(name)
  const named = key === undefined ? keysBelow(name).filter(({ field }) => field.options.inert !== true) : [key]
  if (named.length === 0) throw noSuchKey(name)
  const { document } = await readOwnConfig(folder)
  const keys = named.filter(({ section }) => !isTurnedOff(document, section))
  if (keys.length === 0) throw new UsageError(`${name} is not in use: service.json lacks its section`)
  if (key === undefined) {
    for (const each of keys) io.out(lineOf(document, each, showsSecrets))
  } else {
    const value = valueIn(document, key)
    if (value === undefined) throw new UsageError(`${key.name} has no entry ${key.entry}`)
    // This fails instead of printing a placeholder, which a script would take for the value.
    if (!showsSecrets && !isDeepStrictEqual(value, withoutSecrets(key, value)))
      throw new UsageError(`${name} may contain a secret. To print it, add --show-secrets`)
    io.out(`${typeof value === 'string' ? value : JSON.stringify(value)}\n`)
  }
  await warnOfOverrides(folder, keys, io)
}

/** Reads the configuration as the daemon does, with this command's environment. */
export async function runConfigCheck(folder: string, io: CommandIo): Promise<void> {
  for (const warning of warningsOf(await loadConfig(folder, io.env))) io.err(`warning: ${warning}\n`)
  io.out(`${folderLayout(folder).config} is valid\n`)
}

/** @param words - keys and values, as `KEY VALUE` or `KEY=VALUE` */
export async function runConfigSet(
  folder: string,
  words: readonly string[],
  parsed: Readonly<Record<string, unknown>>,
  io: CommandIo
): Promise<void> {
  const given: ConfigSetting[] = []
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!
    const [name, text] = word.includes('=') ? splitPair('config set', word) : [word, words[++at]]
    if (text === undefined && findKey(name) === undefined && keysBelow(name).length === 0) throw noSuchKey(name)
    if (text === undefined) throw new UsageError(`cannot set ${name}: the value is missing`)
    given.push(...readSettings('config set', name, text))
  }
  const settings = await readSettingOptions(parsed, io, given)
  if (settings.length === 0) throw new UsageError('config set needs a key and a value, or an option such as --private')
  const { kubo, hasBlocks } = await readUsedNode(folder, io.env)
  const forEmbedded = settings.find(({ key }) => key.path[1] === 'embedded')
  if (kubo !== undefined && !hasBlocks && forEmbedded !== undefined)
    throw new UsageError(`cannot set ${forEmbedded.key.name}: this peer uses the Kubo at ${kubo}`)
  const keys = settings.map(({ key }) => key)
  await change(folder, keys, io, (document) => void applySettings(document, settings))
}

export async function runConfigUnset(
  folder: string,
  names: readonly string[],
  force: boolean,
  io: CommandIo
): Promise<void> {
  if (names.includes('')) throw noSuchKey('')
  if (names.includes('cluster.secret') && !force)
    throw new UsageError('without cluster.secret, any peer that can connect may join. To remove it anyway, add --force')
  const keys = names.flatMap((name) => findKey(name) ?? [])
  await change(folder, keys, io, (document) => {
    for (const name of names) {
      const key = findKey(name)
      const path = key?.path ?? name.split('.')
      if (key?.entry !== undefined) {
        const { [key.entry]: removed, ...others } = mapIn(document, key)
        if (removed !== undefined) writeAt(document, path, others)
        continue
      }
      // A key that the schema lacks can be removed if the file has it, so that a misspelling can be cleaned up.
      if (key === undefined && keysBelow(name).length === 0 && writtenAt(document, path) === undefined)
        throw noSuchKey(name)
      delete objectAt(document, path.slice(0, -1))?.[path.at(-1)!]
    }
  })
}

function lineOf(document: JsonObject, key: ConfigKey, showsSecrets = false): string {
  const name = key.entry === undefined ? key.name : `${key.name}.${key.entry}`
  const value: JsonValue | undefined = valueIn(document, key)
  if (value === undefined) return `${name} is not set\n`
  return `${name} = ${JSON.stringify(showsSecrets ? value : withoutSecrets(key, value))}\n`
}

/** Edits the file if the result is valid, and then says what has changed and how it takes effect. */
async function change(
  folder: string,
  keys: readonly ConfigKey[],
  io: CommandIo,
  edit: (document: JsonObject) => void
): Promise<void> {
  // An agent usually gets its datacenter from an option, and the rules for mirrors depend on it.
  const last = await readLastStart(folder)
  const env = last?.overrides?.['cluster.datacenter'] === undefined ? {} : { CLUSTER_DATACENTER: last.inUse.datacenter }
  let warnings: readonly string[] = []
  const { before, after } = await editConfig(folder, (old) => {
    const next = structuredClone(old)
    edit(next)
    warnings = checkChange(folder, env, old, next)
    return next
  })
  const inUse = keys.filter(({ section }) => !isTurnedOff(after, section))
  for (const key of inUse) io.out(lineOf(after, key))
  const all = keysBelow('')
  const toggled = all.filter(({ section }) => isTurnedOff(before, section) !== isTurnedOff(after, section))
  for (const section of new Set(toggled.map(({ section }) => section)))
    io.out(`${section.path.join('.')} is now turned ${isTurnedOff(after, section) ? 'off' : 'on'}\n`)
  for (const warning of warnings) io.err(`warning: ${warning}\n`)
  const changed = [...toggled, ...all.filter((key) => !isDeepStrictEqual(valueIn(before, key), valueIn(after, key)))]
  await warnOfOverrides(folder, [...inUse, ...changed], io)
  await warnOfPolicy(folder, [...inUse, ...changed], after, io)
  const file = folderLayout(folder).config
  const done = isDeepStrictEqual(before, after) ? `${file} needed no change.` : `${file} is saved.`
  // The advice is given also if nothing has changed, because the peer may not have restarted since an earlier run.
  const affected = [...inUse, ...changed]
  const advice = affected.every(({ name }) => isReloaded(name))
    ? 'A running peer applies this after `quorate-ctl reload`.'
    : 'A running peer applies this only after a restart.'
  io.err(affected.length === 0 ? `${done}\n` : `${done} ${advice}\n`)
}

/**
 * Refuses a change that adds a problem. Problems that the file already had are only reported, so that a file with
 * several can be repaired key by key. This command's variables are left out, because the daemon may not have them.
 *
 * @returns the problems that remain, and the warnings that the change causes
 */
function checkChange(folder: string, env: Environment, before: JsonObject, after: JsonObject): readonly string[] {
  const file = folderLayout(folder).config
  const findingsOf = (document: JsonObject): Pick<ConfigError, 'problems' | 'warnings'> => {
    try {
      return { problems: [], warnings: readDocument(document, folder, env, file).warnings }
    } catch (error) {
      if (error instanceof ConfigError) return error
      throw error
    }
  }
  const [old, next] = [findingsOf(before), findingsOf(after)]
  const added = next.problems.filter((problem) => !old.problems.some((other) => isDeepStrictEqual(other, problem)))
  if (added.length > 0) {
    const advice = 'Nothing was changed. Keys that depend on each other can be given in one command.'
    throw errorInLines((text) => new UsageError(text), [...new ConfigError(file, added).lines, advice])
  }
  const remaining = next.problems.length === 0 ? [] : [new ConfigError(file, next.problems).message]
  return [...remaining, ...next.warnings.filter((warning) => !old.warnings.includes(warning))]
}

/** Warns of the variables of this command, and of whatever overrode one of the keys when the peer last started. */
async function warnOfOverrides(folder: string, keys: readonly ConfigKey[], io: CommandIo): Promise<void> {
  const overrides = (await readLastStart(folder))?.overrides ?? {}
  const warnings = keys.flatMap(({ name, variable }) => [
    ...(variable !== undefined && io.env[variable] !== undefined
      ? [`the environment variable ${variable} overrides ${name} in a peer that is started with it`]
      : []),
    ...(overrides[name] === undefined ? [] : [`${overrides[name]} overrode ${name} when the peer last started`])
  ])
  for (const warning of new Set(warnings)) io.err(`warning: ${warning}\n`)
}

/** Warns if one of the keys is now looser than the policy of the cluster, so that it has no effect. */
async function warnOfPolicy(folder: string, keys: readonly ConfigKey[], document: JsonObject, io: CommandIo) {
  const { isPrivate, closeApis, keepRemovedMs = 0 } = (await readPolicyFile(folder).catch(() => undefined)) ?? {}
  const optionFor = (key: ConfigKey): string | undefined => {
    const value = String(valueIn(document, key))
    if (key.name === policyKeys.isPrivate)
      return isPrivate === true && value !== 'private' ? '--private off' : undefined
    if (key.name === policyKeys.keepRemovedMs)
      return (orUndefined(() => parseHumanDuration(value)) ?? 0) < keepRemovedMs ? `--keep-removed ${value}` : undefined
    const isOpened = /^api\.(?!gateway)\w+\.anonymous_role$/.test(key.name) && value !== 'none'
    return isOpened && closeApis === true ? '--close-apis off' : undefined
  }
  for (const option of new Set(keys.flatMap((key) => optionFor(key) ?? [])))
    io.err(`warning: the policy of the cluster is stricter. To loosen it, run \`quorate-ctl policy set ${option}\`\n`)
}
