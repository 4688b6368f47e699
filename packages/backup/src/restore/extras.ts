/** Finds the names, services and tokens that a restore is asked for. */

import { BackupError } from '../errors.ts'
import { findBackup, type Manifest } from '../format/manifest.ts'
import { readBackups } from '../list.ts'
import type { ExtraKind, Target } from '../ports.ts'
import { newestOf } from './choose-backup.ts'

/**
 * Returns the backup to take them from. For tokens, that is the newest one of the same cluster with tokens, because an older one has those that were revoked since.
 *
 * @throws {BackupError} `bad-request` if the backup was made without them, and `damaged` if a newer one cannot be read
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
