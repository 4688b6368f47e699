/** Finds the names, services and tokens that a restore is asked for. */

import { BackupError } from '../errors.ts'
import { listBackupIds, type Manifest, manifestPath, readManifest } from '../format/manifest.ts'
import type { ExtraKind, Target } from '../ports.ts'

/** The length of the time in the ID of a backup. */
const TIME_CHARACTERS = 15

/**
 * Returns the backup to take them from. For tokens, that is the newest one with tokens, because an older one has those that were revoked since.
 *
 * @throws {BackupError} `bad-request` if the backup was made without them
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
  let newest = backup
  for (const id of (await listBackupIds(target, signal)).reverse()) {
    if (id < newest.id.slice(0, TIME_CHARACTERS)) break
    const other = await readManifest(target, manifestPath(id), signal)
    if (other.extras.tokens !== undefined && other.timeMs > newest.timeMs) newest = other
  }
  return newest
}
