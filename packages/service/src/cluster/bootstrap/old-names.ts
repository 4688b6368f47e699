/**
 * The IPNS names of a server that leaves its cluster by `state cleanup` or `--bootstrap`. It may have the last copy of their keys, and its backup is
 * deleted after `backups_rotate` further ones. So the operator is told, and gets files that `name import` takes.
 */

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { openPinsetState } from '../../state/pinset-state.ts'
import type { StoredNames } from '../../state/stored-name.ts'

/** @param backup - the folder `raft.old.0` @returns what to tell the operator; undefined if there are no names */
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

/** The same from the state in the backup. A state that cannot be read is no reason to fail, because it is often why the data was moved. */
export async function saveKeysOfBackup(backup: string): Promise<string | undefined> {
  const folder = join(backup, 'state')
  if (!(await exists(folder))) return undefined
  try {
    const state = await openPinsetState({ folder })
    try {
      if (state.discarded) throw new Error('its state is damaged')
      return await saveOldKeys(backup, state.names())
    } finally {
      await state.close()
    }
  } catch (error) {
    return `If the old cluster has IPNS names, keep ${backup}. Their keys cannot be read from it: ${errorMessage(error)}`
  }
}
