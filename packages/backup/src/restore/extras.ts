/** Chooses the backup from which a restore takes the requested names, services or tokens. */

import { BackupError } from '../errors.ts'
import { findBackup, type Manifest } from '../format/manifest.ts'
import { readBackups } from '../list.ts'
import type { ExtraKind, Target } from '../ports.ts'
import { newestOf } from './choose-backup.ts'

/**
 * Returns the backup from which to restore data of the given kind. Names and services come from `backup` itself. Tokens
 * come from the same cluster's newest backup that has tokens, because an older backup may contain tokens that have
 * since been revoked.
 *
 * @throws {BackupError} `bad-request` if `backup` was made without this kind of data, and `damaged` if a newer backup
 *   cannot be read
 */
export async function sourceOf(
  kind: ExtraKind,
  backup: Manifest,
  target: Target,
  signal: AbortSignal
): Promise<Manifest> {
  if (backup.extras[kind] === undefined)
    throw new BackupError(`backup ${backup.id} in ${target.name} was made without ${kind}`, 'bad-request')
  if (kind !== 'tokens') return backup
  const { backups, clusters, damaged } = await readBackups(target, signal)
  const withTokens = backups.filter(
    (other) => clusters.get(other.id) === clusters.get(backup.id) && other.extraKinds.includes(kind)
  )
  const { id } = newestOf(withTokens.length > 0 ? withTokens : [backup])
  const unread = damaged.find((other) => other.id > id)
  if (unread !== undefined)
    throw new BackupError(
      `${unread.message}. It may have newer tokens. To restore the older ones, first run backup prune --remove ${unread.id}`,
      'damaged'
    )
  return await findBackup(target, id, signal)
}
