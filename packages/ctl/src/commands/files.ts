/**
 * The `files` commands, which read and change the tree. They have the names and options of `ipfs files`.
 * `ipfs-cluster-ctl` has no equivalent.
 */

import type { CommandEntry } from '../command.ts'
import { changeCommands } from '../files/change.ts'
import { copiesCommands } from '../files/copies.ts'
import { findCommand } from '../files/find.ts'
import { readCommands } from '../files/read.ts'
import { removedCommands } from '../files/removed.ts'
import { rollbackCommand } from '../files/rollback.ts'
import { sharesCommand } from '../files/shares.ts'

export const commands: readonly CommandEntry[] = [
  ...readCommands,
  findCommand,
  ...changeCommands,
  ...copiesCommands,
  rollbackCommand,
  ...removedCommands,
  sharesCommand
]
