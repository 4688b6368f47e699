/**
 * `invite-only.json` says that the cluster of this node admits by invitation only, and names its full members. The node needs both from its first
 * connection on, which is before it has the replicated state. Used by `cluster/access/trust.ts`.
 */

import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const FILE = 'invite-only.json'

const schema = z.object({ members: z.array(z.string().max(128)) })

/** @returns undefined if the secret admits peers. @throws {DamagedFileError | StartError} */
export const readInviteOnly = async (folder: string): Promise<readonly string[] | undefined> =>
  (await readChecked(join(folder, FILE), schema))?.members

export const writeInviteOnly = (folder: string, members: readonly string[]): Promise<void> =>
  writeChecked(folder, FILE, { members })
