/**
 * Saves the private keys of the IPNS names when a server leaves its cluster through `state cleanup` or `--bootstrap`.
 * The server may have the last copy of these keys, and its backup is deleted once there are `backups_rotate` newer
 * backups. The operator therefore gets a warning, and key files for `name import`.
 */

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import type { StoredNames } from '../../state/names/stored-name.ts'
import { openPinsetState } from '../../state/pinset-state.ts'

/**
 * Writes the key of each name to a file in the backup.
 *
 * @param backup - the folder `raft.old.0`
 * @returns the message for the operator, or undefined if there are no names
 */
export async function saveOldKeys(backup: string, names: StoredNames): Promise<string | undefined> {
  if (names.size === 0) return undefined
  const folder = join(backup, 'name-keys')
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const commands: string[] = []
  for (const { id, label, key } of names.values()) {
    const file = join(folder, `${id}.key`)
    await writeFile(file, key, { mode: 0o600, flush: true })
    commands.push(`quorate-ctl name import ${label} ${/^[\w./-]+$/.test(file) ? file : JSON.stringify(file)}`)
  }
  return (
    `The old cluster has IPNS names. Their private keys are in ${folder}, until newer backups replace it. ` +
    `To use them in another cluster: ${commands.join(' ; ')}`
  )
}

/**
 * Like `saveOldKeys`, but reads the names from the state in the backup. An unreadable state produces a message instead
 * of an error, because a damaged state is often the reason for the backup.
 */
export async function saveKeysOfBackup(backup: string): Promise<string | undefined> {
  const folder = join(backup, 'state')
  if (!(await exists(folder))) return undefined
  try {
    await using state = await openPinsetState({ folder })
    if (state.discarded) throw new Error('its state is damaged')
    return await saveOldKeys(backup, state.names())
  } catch (error) {
    return `If the old cluster has IPNS names, keep ${backup}. Their keys cannot be read from it: ${errorMessage(error)}`
  }
}
