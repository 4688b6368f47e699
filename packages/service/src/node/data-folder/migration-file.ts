/**
 * Reads and writes the folder `migration/`, which exists on a peer that was migrated from IPFS Cluster.
 * `quorate-service migrate` creates the folder, and the daemon keeps it up to date
 * (`features/move-in/ipfs-cluster/migration.ts`).
 */

import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const FILE = 'migration.json'
const MAX_PEERS = 10_000
const peerId = z.string().max(128)

/**
 * The progress of a migration, which the peers exchange. Entries are only ever added to the lists, so the order of the
 * messages does not matter.
 */
export const progressSchema = z.object({
  /** The peers of the old cluster. */
  peers: z
    .array(z.object({ id: peerId, name: z.string().max(256), role: z.enum(['server', 'client', 'follower']) }))
    .max(MAX_PEERS),
  /**
   * The IDs of the old peers that have joined the new cluster. Their pins have been added to the pinset, unless they
   * were follower peers in IPFS Cluster.
   */
  joined: z.array(peerId).max(MAX_PEERS),
  /** True once all peers have joined, or an operator has told the cluster to stop waiting for them. */
  isFinished: z.boolean()
})

const schema = progressSchema.extend({
  /** The ID of this peer. */
  id: peerId,
  /** The peers that were allowed to change the old pinset. `*` stands for all peers. */
  trusted: z.array(peerId).max(MAX_PEERS)
})

export type MigrationProgress = z.infer<typeof progressSchema>
export type MigrationRecord = z.infer<typeof schema>
export type OldPeer = MigrationProgress['peers'][number]

export function migrationLayout(folder: string): Record<'root' | 'pins' | 'finish', string> {
  const root = join(folder, 'migration')
  return {
    root,
    /** The pinset that this peer had in IPFS Cluster, in the format of `state/import/imported-pins.ts`. */
    pins: join(root, 'pins'),
    /** An empty file that `migrate finish` creates to tell the daemon to stop waiting for the remaining peers. */
    finish: join(root, 'finish')
  }
}

/**
 * Reads `migration.json`.
 *
 * @returns undefined if this peer was not migrated
 * @throws {DamagedFileError | StartError} if the file is damaged or cannot be read
 */
export const readMigration = (folder: string): Promise<MigrationRecord | undefined> =>
  readChecked(join(migrationLayout(folder).root, FILE), schema)

/**
 * Writes `migration.json`.
 *
 * @throws if the record exceeds the limits of the schema, because such a file could not be read again
 */
export const writeMigration = async (folder: string, record: MigrationRecord): Promise<void> =>
  await writeChecked(migrationLayout(folder).root, FILE, schema.parse(record))

export const awaitedPeers = ({ peers, joined }: MigrationProgress): readonly OldPeer[] =>
  peers.filter(({ id }) => !joined.includes(id))

/**
 * Formats an old peer for messages. Control characters in the name are replaced, because the name comes from another
 * peer.
 */
export const labelOf = ({ id, name }: Pick<OldPeer, 'id' | 'name'>): string =>
  name === '' ? id : `${name.replace(/\p{Cc}/gu, '?')} (${id})`

export const isMigrated = async (folder: string): Promise<boolean> => (await readMigration(folder)) !== undefined
