/** Finds out whether a target is encrypted, and whether the user's key fits it. */

import type { Target } from '../ports.ts'
import type { Key } from './key.ts'
import { ENCRYPTED_SUFFIX, KEYS, readKeyFiles, writeKeyFile } from './key-files.ts'
import type { TargetOptions } from './options.ts'
import { TargetError } from './target-error.ts'

/** @returns the target itself if it is not encrypted */
export async function unlock(target: Target, key: Key | undefined, options: TargetOptions): Promise<Target> {
  const { name } = target
  const { create = false, signal = new AbortController().signal } = options
  const files = await readKeyFiles(target, signal)
  if (files.length === 0) return await withoutKeyFiles(target, key, create, signal)
  if (key === undefined)
    throw new TargetError('key', `${name} is encrypted, and no password or identity file was given`)
  const intact = files.flatMap(({ bytes }) => bytes ?? [])
  if (intact.length === 0) {
    const paths = files.flatMap(({ damaged }) => damaged).join(' and ')
    throw new TargetError(
      'damaged',
      `${name} cannot be decrypted, because both copies of its key are damaged: ${paths}`
    )
  }
  const [{ openKeyFiles }, { EncryptedTarget }] = await loadEncryption()
  const encrypted = await EncryptedTarget.of(target, await openKeyFiles(name, intact, key))
  for (const { bytes, damaged } of files) {
    if (damaged.length === 0) continue
    if (create && bytes !== undefined) await writeKeyFile(target, bytes, signal)
    else
      options.onDamagedKey?.(
        `the copy ${damaged.join(' and ')} of the key of ${name} is damaged or missing. The next backup replaces it`
      )
  }
  return encrypted
}

const loadEncryption = () => Promise.all([import('./key-wrapping.ts'), import('./encrypted-target.ts')])

async function withoutKeyFiles(
  target: Target,
  key: Key | undefined,
  create: boolean,
  signal: AbortSignal
): Promise<Target> {
  const { name } = target
  for await (const { path } of target.list('', signal)) {
    if (path.endsWith(ENCRYPTED_SUFFIX)) {
      throw new TargetError(
        'damaged',
        `${name} has encrypted files, such as ${path}, but its folder ${KEYS}/ is missing`
      )
    }
    if (key === undefined) return target
    throw new TargetError(
      'key',
      `${name} has files that are not encrypted, but ${key.source} gives a key. Leave out the key, or choose an empty target`
    )
  }
  if (!create)
    throw new TargetError('missing', `${name} is empty. Check the name, and that its disk is mounted if it is a folder`)
  if (key === undefined) return target
  const [{ newKeyFile }, { EncryptedTarget }] = await loadEncryption()
  const { bytes, identity } = await newKeyFile(key)
  await writeKeyFile(target, bytes, signal)
  return await EncryptedTarget.of(target, [identity])
}
