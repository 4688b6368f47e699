/** Declares the `backup` commands. Each is loaded on demand from its own file, because `@quorate/backup` is large. */

import type { CommandEntry } from '../command.ts'

export const commands: readonly CommandEntry[] = [
  {
    name: 'backup create',
    describe: 'Back up the pins and their content to a folder or an S3 bucket',
    load: async () => (await import('./backup-create.ts')).backupCreate
  },
  {
    name: 'backup ls',
    describe: 'List the backups of a target',
    load: async () => (await import('./backup-ls.ts')).backupLs
  },
  {
    name: 'backup verify',
    describe: 'Check that the backups of a target can be restored',
    load: async () => (await import('./backup-verify.ts')).backupVerify
  },
  {
    name: 'backup restore',
    describe: 'Restore all pins of a backup, or some, with their content',
    load: async () => (await import('./backup-restore.ts')).backupRestore
  },
  {
    name: 'backup prune',
    describe: 'Remove old backups, and free their space',
    load: async () => (await import('./backup-prune.ts')).backupPrune
  }
]
