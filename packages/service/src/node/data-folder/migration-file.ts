/**
 * The folder `migration/` of a peer that has taken over from IPFS Cluster. `quorate-service migrate` writes it, and the daemon keeps it up to
 * date (`features/move-in/ipfs-cluster/migration.ts`).
 */

import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const FILE = 'migration.json'
const MAX_PEERS = 10_000
const peerId = z.string().max(128)

/** What the peers of a migration tell each other. Peers and IDs are only ever added, so the order of the messages does not matter. */
export const progressSchema = z.object({
  /** The peers of the old cluster. */
  peers: z
    .array(z.object({ id: peerId, name: z.string().max(256), role: z.enum(['server', 'client', 'follower']) }))
    .max(MAX_PEERS),
  /** The peers that are members, and whose pins are in the pinset unless they are followers. */
  joined: z.array(peerId).max(MAX_PEERS),
  /** All peers have joined, or an operator has ended the wait for them. */
  isFinished: z.boolean()
})

const schema = progressSchema.extend({
  /** This peer. */
  id: peerId,
  /** The peers that could change the old pinset; `*` for all. */
  trusted: z.array(peerId).max(MAX_PEERS)
})

export type MigrationProgress = z.infer<typeof progressSchema>
export type MigrationRecord = z.infer<typeof schema>
export type OldPeer = MigrationProgress['peers'][number]

export function migrationLayout(folder: string): Record<'root' | 'pins' | 'finish', string> {
  const root = join(folder, 'migration')
  return {
    root,
    /** The pinset that this peer had in IPFS Cluster, in the format of `state/imported-pins.ts`. */
    pins: join(root, 'pins'),
    /** An empty file, with which `migrate finish` tells the daemon to stop waiting. */
    finish: join(root, 'finish')
  }
}

/** @returns undefined if this peer was not migrated. @throws {DamagedFileError | StartError} */
export const readMigration = (folder: string): Promise<MigrationRecord | undefined> =>
  readChecked(join(migrationLayout(folder).root, FILE), schema)

/** @throws if the record is beyond the limits, because it could not be read again */
export const writeMigration = async (folder: string, record: MigrationRecord): Promise<void> =>
  await writeChecked(migrationLayout(folder).root, FILE, schema.parse(record))

export const awaitedPeers = ({ peers, joined }: MigrationProgress): readonly OldPeer[] =>
  peers.filter(({ id }) => !joined.includes(id))

/** Names come from other peers, so control characters are replaced. */
export const labelOf = ({ id, name }: Pick<OldPeer, 'id' | 'name'>): string =>
  name === '' ? id : `${name.replace(/\p{Cc}/gu, '?')} (${id})`

export const isMigrated = async (folder: string): Promise<boolean> => (await readMigration(folder)) !== undefined
