/**
 * Opens a target: the folder or bucket that stores backups. The code for S3 and for encryption is loaded only when it
 * is needed.
 */

import { errorMessage } from '@quorate/base'
import type { Target } from '../ports.ts'
import { FolderTarget } from './folder-target.ts'
import { readKey } from './key.ts'
import { type BucketLocation, parseLocation } from './location.ts'
import type { TargetOptions } from './options.ts'
import { TargetError } from './target-error.ts'
import { unlock } from './unlock.ts'

/**
 * Opens a target, and checks that it exists and that the key is correct. Nothing is written if either check fails. The
 * caller must dispose of the target.
 *
 * @param text - a folder, `s3://bucket/prefix` or `s3:https://host/bucket/prefix`
 * @throws {TargetError} if the target cannot be opened
 */
export async function openTarget(text: string, options: TargetOptions = {}): Promise<Target> {
  const location = parseLocation(text)
  const key = await readKey(options)
  if (key !== undefined && options.unencrypted === true)
    throw new TargetError('key', `an unencrypted target was asked for, but ${key.source} gives a key`)
  const target =
    location.type === 'folder'
      ? await FolderTarget.open(location.name, options.create === true)
      : await openBucket(location, options)
  try {
    return await unlock(target, key, { ...options, needsKey: location.type === 's3' && options.unencrypted !== true })
  } catch (error) {
    await target[Symbol.asyncDispose]()
    throw error
  }
}

async function openBucket(location: BucketLocation, options: TargetOptions): Promise<Target> {
  const { S3Target } = await import('./s3/s3-target.ts')
  if (options.env === undefined || options.endpoint || location.endpoint) return new S3Target(location, options)
  const { withProfileEndpoint } = await import('../aws/local-credentials.ts')
  const env = await withProfileEndpoint(options.env, 'S3').catch((error: unknown) => {
    throw new TargetError('invalid', errorMessage(error))
  })
  return new S3Target(location, { ...options, env })
}
