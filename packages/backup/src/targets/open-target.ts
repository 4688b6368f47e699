/** Opens the folder or bucket that a text names. The code for S3 and for encryption is loaded only if it is needed. */

import type { Target } from '../ports.ts'
import { FolderTarget } from './folder-target.ts'
import { readKey } from './key.ts'
import { parseLocation } from './location.ts'
import type { TargetOptions } from './options.ts'
import { unlock } from './unlock.ts'

/**
 * Checks that the target exists and that the key fits. It writes nothing if either fails. The caller must dispose of the target.
 *
 * @param text - a folder, `s3://bucket/prefix` or `s3:https://host/bucket/prefix`
 * @throws {TargetError}
 */
export async function openTarget(text: string, options: TargetOptions = {}): Promise<Target> {
  const location = parseLocation(text)
  const key = await readKey(options)
  const target =
    location.type === 'folder'
      ? await FolderTarget.open(location.name, options.create === true)
      : new (await import('./s3/s3-target.ts')).S3Target(location, options)
  try {
    return await unlock(target, key, options)
  } catch (error) {
    await target[Symbol.asyncDispose]()
    throw error
  }
}
