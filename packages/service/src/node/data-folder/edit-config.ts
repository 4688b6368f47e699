/**
 * Reads and changes an existing `service.json` for `quorate-service config`. The peer may be running, so these commands
 * cannot take the lock of the folder. They exclude each other with a lock of their own, `config.lock`.
 */

import { open, stat } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import { errorCode, retry } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { editJson, type JsonObject, parseJsonFile, readTextFile, requireConfig } from '@quorate/config'
import { ConfigFolderError, fileFault } from '@quorate/config/errors'
import { type FolderLock, lockFolder } from './folder-lock.ts'
import { folderLayout } from './paths.ts'

const LOCK_TIMEOUT_MS = 30_000
const LOCK_INTERVAL_MS = 20

/** @throws {ConfigFolderError} if `service.json` cannot be read, or the peer fetches its configuration from a URL */
export async function readOwnConfig(folder: string): Promise<{ text: string; document: JsonObject }> {
  await requireConfig(folder)
  const file = folderLayout(folder).config
  const text = await readTextFile(file).catch((cause: unknown) => {
    throw new ConfigFolderError('CONFIG_UNREADABLE', `cannot read ${file}: ${fileFault(cause)}`, { cause })
  })
  const { document } = parseJsonFile(text, file, [])
  if (!document.source) return { text, document }
  throw new ConfigFolderError(
    'FOLDER_UNUSABLE',
    `${file} names a source, so the peer ignores its other keys. Read or change the file at that URL instead`
  )
}

/**
 * Replaces the content of `service.json` atomically by what `edit` returns. The file keeps its comments, layout, owner
 * and permissions. If `edit` throws, nothing is written.
 */
export async function editConfig(
  folder: string,
  edit: (document: JsonObject) => JsonObject
): Promise<{ before: JsonObject; after: JsonObject }> {
  await requireConfig(folder)
  const file = folderLayout(folder).config
  const unwritable = (cause: unknown): never => {
    if (cause instanceof ConfigFolderError) throw cause
    throw new ConfigFolderError('FOLDER_UNUSABLE', `cannot change ${file}: ${fileFault(cause)}`, { cause })
  }
  using _lock = await lockConfig(folder).catch(unwritable)
  const { text, document: before } = await readOwnConfig(folder)
  const after = edit(before)
  if (!isDeepStrictEqual(before, after))
    await replaceFile(file, editJson(text, after, '  '), { mode: 0o600, keepMode: true, keepOwner: true }).catch(
      unwritable
    )
  return { before, after }
}

async function lockConfig(folder: string): Promise<FolderLock> {
  const file = folderLayout(folder).configLock
  try {
    await using created = await open(file, 'wx', 0o600)
    // If root kept the file, the user of the peer could never take the lock again.
    const { uid, gid } = await stat(folderLayout(folder).config).then((config) =>
      config.uid === 0 ? stat(folder) : config
    )
    if (process.getuid?.() === 0) await created.chown(uid, gid)
  } catch (error) {
    if (errorCode(error) !== 'EEXIST') throw error
  }
  return await retry(async () => lockFolder(folder, file), {
    firstPauseMs: LOCK_INTERVAL_MS,
    timeoutMs: LOCK_TIMEOUT_MS,
    isTemporary: (error) => errorCode(error) === 'LOCKED'
  })
}
