/** What the commands that store modes or times unasked have in common. */

import type { Arguments } from './arguments.ts'

/** The options with which times are stored. A raw block has no place for one. */
export const WITH_TIMES = { preserveMtime: true, rawLeaves: false } as const

/** Whether the command line decides which modes and times are stored. Raw leaves and the profiles have none. */
export const choosesAttributes = (args: Arguments): boolean =>
  args.flag('raw-leaves') ||
  args.text('profile') !== '' ||
  ['preserve', 'preserve-mode', 'preserve-mtime', 'mode', 'mtime'].some((name) => args.has(name))
