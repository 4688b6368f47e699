/**
 * Reads and writes `invite-only.json`. The file records that this node's cluster is invitation-only, and lists its full
 * members (all except storing members). The node needs this information from its first connection on, before it has the
 * replicated state. Used by `cluster/access/trust.ts`.
 */

import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const FILE = 'invite-only.json'

const schema = z.object({ members: z.array(z.string().max(128)) })

/**
 * Returns the peer IDs of the full members, or undefined if the cluster is not known to be invitation-only.
 *
 * @throws {DamagedFileError | StartError} if the file is damaged or cannot be read
 */
export const readInviteOnly = async (folder: string): Promise<readonly string[] | undefined> =>
  (await readChecked(join(folder, FILE), schema))?.members

export const writeInviteOnly = (folder: string, members: readonly string[]): Promise<void> =>
  writeChecked(folder, FILE, { members })
