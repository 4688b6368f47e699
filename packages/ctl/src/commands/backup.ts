/** Declares the `backup` commands. Each is loaded on demand from its own file, because `@quorate/backup` is large. */

import { type CommandEntry, lazy } from '../command.ts'

export const commands: readonly CommandEntry[] = [
  lazy(
    'backup create',
    'Back up the pins and their content to a folder or an S3 bucket',
    () => import('./backup-create.ts')
  ),
  lazy('backup ls', 'List the backups of a target', () => import('./backup-ls.ts')),
  lazy('backup verify', 'Check that the backups of a target can be restored', () => import('./backup-verify.ts')),
  lazy(
    'backup restore',
    'Restore all pins of a backup, or some, with their content',
    () => import('./backup-restore.ts')
  ),
  lazy('backup prune', 'Remove old backups, and free their space', () => import('./backup-prune.ts'))
]
