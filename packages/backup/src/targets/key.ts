/**
 * Reads the password or the age identities (private keys) that the user provides. Error messages never quote the
 * content of a file.
 */

import { createReadStream } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import { errorMessage } from '@quorate/base'
import { decodeText } from '@quorate/client'
import type { TargetOptions } from './options.ts'
import { passwordLine } from './password-line.ts'
import { TargetError } from './target-error.ts'

export type Key =
  | { readonly type: 'password'; readonly password: string; readonly source: string }
  | { readonly type: 'identity'; readonly identities: readonly string[]; readonly source: string }

const MAX_FILE_BYTES = 64 * 1024
const VARIABLE = 'QUORATE_BACKUP_PASSWORD'

/**
 * Reads the key from the file that the options name or, if they name none, from `QUORATE_BACKUP_PASSWORD`.
 *
 * @returns undefined if no key is given
 */
export async function readKey({ passwordFile, identityFile, env }: TargetOptions): Promise<Key | undefined> {
  if (passwordFile && identityFile)
    throw new TargetError('invalid', 'give a password file or an identity file, not both')
  if (identityFile) {
    const lines = (await readText(identityFile, 'identity', decodeText)).split(/[\r\n]/)
    const identities = lines.map((line) => line.trim()).filter((line) => line.startsWith('AGE-SECRET-KEY-'))
    if (identities.length > 0) return { type: 'identity', identities, source: identityFile }
    throw new TargetError(
      'key',
      `the identity file ${identityFile} has no line that begins with AGE-SECRET-KEY-. age-keygen makes such a file`
    )
  }
  const password = passwordFile
    ? await readText(passwordFile, 'password', passwordLine)
    : env?.[VARIABLE]?.split(/[\r\n]/)[0]
  if (password === undefined) return undefined
  const source = passwordFile || VARIABLE
  // An empty password is an error, so that a script whose secret is missing does not silently make an unencrypted
  // backup.
  if (password.trim() === '')
    throw new TargetError('key', `the password in ${source} is empty. It must be on the first line`)
  return { type: 'password', password, source }
}

async function readText(path: string, kind: string, decode: (bytes: Uint8Array) => string): Promise<string> {
  try {
    const bytes = await buffer(createReadStream(path, { end: MAX_FILE_BYTES }))
    if (bytes.length <= MAX_FILE_BYTES) return decode(bytes)
  } catch (cause) {
    throw new TargetError('key', `cannot read the ${kind} file ${path}: ${errorMessage(cause)}`, { cause })
  }
  throw new TargetError('key', `the ${kind} file ${path} is larger than ${MAX_FILE_BYTES} bytes`)
}
