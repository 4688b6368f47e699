/** What the commands that store modes or times unasked have in common. */

import type { Arguments } from './arguments.ts'

/** The options with which times are stored. A raw block has no place for one. */
export const WITH_TIMES = { preserveMtime: true, rawLeaves: false } as const

/**
 * Whether the command line decides which modes and times are stored. Raw leaves have none, and a profile, CID version 1
 * and another hash function all imply them.
 */
export const choosesAttributes = (args: Arguments): boolean =>
  args.flag('raw-leaves') ||
  args.text('profile') !== '' ||
  args.text('cid-version') === '1' ||
  args.text('hash') !== 'sha2-256' ||
  ['preserve', 'preserve-mode', 'preserve-mtime', 'mode', 'mtime'].some((name) => args.has(name))
