/** Determines whether a target (a backup folder or bucket) is encrypted, and checks the user's key against it. */

import type { Target } from '../ports.ts'
import type { Key } from './key.ts'
import { ENCRYPTED_SUFFIX, KEYS, readKeyFiles, writeKeyFile } from './key-files.ts'
import type { Opened } from './key-wrapping.ts'
import type { TargetOptions } from './options.ts'
import { KeyMissingError, KeyNeededError, TargetError } from './target-error.ts'

interface UnlockOptions extends TargetOptions {
  /** Whether an empty target may be initialised only with a key. */
  readonly needsKey: boolean
}

/**
 * Checks the key, and wraps an encrypted target so that its files are encrypted and decrypted transparently.
 *
 * @returns the wrapped target, or `target` itself if it is not encrypted
 */
export async function unlock(target: Target, key: Key | undefined, options: UnlockOptions): Promise<Target> {
  const { name } = target
  const { create = false, signal = new AbortController().signal } = options
  const files = await readKeyFiles(target, signal)
  if (files.length === 0) return await withoutKeyFiles(target, key, options, signal)
  if (key === undefined)
    throw new KeyMissingError('key', `${name} is encrypted, and no password or identity file was given`)
  const intact = files.flatMap(({ bytes }) => bytes ?? [])
  if (intact.length === 0) {
    const paths = files.flatMap(({ damaged }) => damaged).join(' and ')
    throw new TargetError(
      'damaged',
      `${name} cannot be decrypted, because both copies of its key are damaged: ${paths}`
    )
  }
  const opened = await (await import('./key-wrapping.ts')).openKeyFiles(name, intact, key)
  for (const { first, bytes, damaged } of files) {
    if (damaged.length === 0) continue
    if (create && bytes !== undefined) await writeKeyFile(target, bytes, first, signal)
    else
      options.onDamagedKey?.(
        `the copy ${damaged.join(' and ')} of the key of ${name} is damaged or missing. The next backup replaces it`
      )
  }
  if (create) await addNormalForm(target, key, opened, signal)
  return await encrypted(target, opened)
}

const encrypted = async (target: Target, { identities }: Opened): Promise<Target> =>
  await (await import('./encrypted-target.ts')).EncryptedTarget.of(target, identities)

async function addNormalForm(target: Target, key: Key, opened: Opened, signal: AbortSignal): Promise<void> {
  if (key.type !== 'password') return
  const { wrapIdentity } = await import('./key-wrapping.ts')
  for (const identity of opened.lackingNormalForm)
    await writeKeyFile(target, await wrapIdentity(identity, key.password.normalize('NFC')), 3, signal)
}

/**
 * Returns a hint to append to an error about missing files if the bucket is versioned. Files that an attacker or a
 * mistaken command has deleted may then still be recoverable.
 */
const aboutVersions = async (target: Target, signal: AbortSignal): Promise<string> =>
  (await target.hidesDeleted?.(signal)) === true
    ? '. The bucket keeps versions, so deleted files may still be there. See "Buckets with versions" in the manual, which a peer serves at /ui/manual/operate/backup.html#buckets-with-versions'
    : ''

async function withoutKeyFiles(
  target: Target,
  key: Key | undefined,
  { create = false, needsKey }: UnlockOptions,
  signal: AbortSignal
): Promise<Target> {
  const { name } = target
  for await (const { path } of target.list('', signal)) {
    if (path.endsWith(ENCRYPTED_SUFFIX)) {
      throw new TargetError(
        'damaged',
        `${name} has encrypted files, such as ${path}, but its folder ${KEYS}/ is missing${await aboutVersions(target, signal)}`
      )
    }
    if (key === undefined) return target
    throw new TargetError(
      'key',
      `${name} has files that are not encrypted, but ${key.source} gives a key. Leave out the key, or choose an empty target`
    )
  }
  if (!create)
    throw new TargetError(
      'missing',
      `${name} is empty. Check the name, and that its disk is mounted if it is a folder${await aboutVersions(target, signal)}`
    )
  if (key === undefined && needsKey)
    throw new KeyNeededError('key', `${name} is a new target in a bucket, so it needs a key for its encryption`)
  if (key === undefined) return target
  const made = await (await import('./key-wrapping.ts')).newKeyFile(key)
  await writeKeyFile(target, made.bytes, 1, signal)
  await addNormalForm(target, key, made, signal)
  return await encrypted(target, made)
}
