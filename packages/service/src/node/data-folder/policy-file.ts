/**
 * Reads and writes `policy.json`, the last policy of the cluster that this peer has learned. The file stays when the
 * peer loses its consensus data or gets a new configuration. Used by `cluster/access/peer-policy.ts`.
 */

import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const FILE = 'policy.json'

const schema = z.object({
  isPrivate: z.boolean().optional(),
  closeApis: z.boolean().optional(),
  keepRemovedMs: z.number().int().nonnegative().optional(),
  /** Whether this peer may use Kubo although the cluster is private. */
  admitsKubo: z.boolean().optional()
})

/** A rule is missing if the peer has not learned it. */
export type SavedPolicy = z.infer<typeof schema>

/** @throws {DamagedFileError | StartError} if the file is damaged or cannot be read */
export const readPolicyFile = (folder: string): Promise<SavedPolicy | undefined> =>
  readChecked(join(folder, FILE), schema)

export const writePolicyFile = (folder: string, policy: SavedPolicy): Promise<void> =>
  writeChecked(folder, FILE, policy)
