/**
 * Reads `--private`, `--close-apis`, `--secret-file`, `--set` and `--from-file`, which `daemon-syntax.ts` declares.
 * They set keys of `service.json` without environment variables, which `sudo` and systemd do not pass on.
 */

import { createReadStream } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { decodeText } from '@quorate/client/api'
import { type ConfigSetting, readSettings } from '@quorate/config'
import { fileFault } from '@quorate/config/errors'
import { type CommandIo, Questions } from '../node/terminal/io.ts'
import { UsageError, valuesOf } from '../node/terminal/values.ts'

const MAX_FILE_BYTES = 1024 * 1024

/** The APIs that `--close-apis` closes. The gateway stays open, because it only serves content, for public links. */
const CLOSED_APIS = ['restapi', 'ipfsproxy', 'pinsvcapi', 'consul']

/**
 * Returns the settings that the options of a command give.
 *
 * @param others - settings from the other arguments of the command
 * @throws {ConfigError} if a key is unknown, or a value is not allowed
 * @throws {UsageError} if a file cannot be read, or two options give different values for one key
 */
export async function readSettingOptions(
  parsed: Readonly<Record<string, unknown>>,
  io: CommandIo,
  others: readonly ConfigSetting[] = []
): Promise<readonly ConfigSetting[]> {
  const isOn = (option: string): boolean => [parsed[option]].flat().at(-1) === true
  const settings = [...others]
  if (isOn('private')) settings.push(...readSettings('--private', 'ipfs_connector.embedded.network', 'private'))
  for (const api of isOn('close-apis') ? CLOSED_APIS : []) {
    const [setting] = readSettings('--close-apis', `api.${api}.anonymous_role`, 'none')
    settings.push({ ...setting!, onlyIfOn: true })
  }
  for (const pair of valuesOf(parsed.set)) settings.push(...readSettings('--set', ...splitPair('--set', pair)))
  const files = [
    ...valuesOf(parsed['secret-file']).map((file) => ['--secret-file', 'cluster.secret', file] as const),
    ...valuesOf(parsed['from-file']).map((pair) => ['--from-file', ...splitPair('--from-file', pair)] as const)
  ]
  if (files.filter(([, , file]) => file === '-').length > 1)
    throw new UsageError('cannot read more than one value from standard input')
  for (const [option, name, file] of files) {
    const text = await readValue(option, name, file, io)
    // Spaces may belong to a password, but not to a key in hexadecimal.
    const value = /^\s*[\da-f]{64}\s*$/i.test(text) ? text.trim() : text.replace(/[\r\n]+$/, '')
    if (value === '') throw new UsageError(`cannot use ${option} ${file}: it is empty`)
    settings.push(...readSettings(option, name, value))
  }
  for (const { option, key, value } of settings) {
    const first = settings.find((other) => other.key.name === key.name && other.key.entry === key.entry)!
    if (!isDeepStrictEqual(first.value, value))
      throw new UsageError(`cannot use ${first.option} with ${option}: they give different values for ${key.name}`)
  }
  return settings
}

/** Splits `KEY=VALUE`. The error does not repeat the text, which may be a secret. */
export function splitPair(option: string, pair: string): [name: string, value: string] {
  const at = pair.indexOf('=')
  if (at < 1) throw new UsageError(`cannot use ${option}: it needs a key and a value, written as KEY=VALUE`)
  return [pair.slice(0, at), pair.slice(at + 1)]
}

async function readValue(option: string, name: string, file: string, io: CommandIo): Promise<string> {
  if (file === '-' && 'isTTY' in io.stdin && io.stdin.isTTY === true) {
    using questions = new Questions(io)
    return (await questions.ask(`Enter ${name}: `, { hidden: true })) ?? ''
  }
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of file === '-' ? io.stdin : createReadStream(file)) {
      chunks.push(Buffer.from(chunk))
      bytes += chunks.at(-1)!.length
      if (bytes > MAX_FILE_BYTES) throw new Error(`it has more than ${MAX_FILE_BYTES} bytes`)
    }
    return decodeText(Buffer.concat(chunks))
  } catch (cause) {
    // The user may have given the secret itself instead of a file.
    const shown = /^[\da-f]{64}$/i.test(file) ? 'the file' : file
    const advice = 'To read standard input, which also works under sudo, write - as the file'
    throw new UsageError(`cannot read ${shown} for ${option}: ${fileFault(cause)}. ${advice}`, { cause })
  }
}
