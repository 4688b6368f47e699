/**
 * Reads and writes the small files that record which cluster this peer belongs to:
 *
 * - `raft/group.json` is part of the consensus data. It names the cluster that the data belongs to, and this peer's
 *   name in the Raft configuration. When the data is moved to a backup, the file moves with it.
 * - `membership.json` records whether this peer is a member or was removed. It remains when the consensus data is moved
 *   or lost. A member without data then rejoins under a new name, and a removed peer refuses to start. In both cases
 *   the peer does not form a new cluster (see `cluster/bootstrap/plan.ts`).
 * - `raft/promise.json` records which new cluster this server has promised to form
 *   (`cluster/bootstrap/bootstrap-expect.ts`). It matters only until the cluster is formed.
 *
 * Each file has a checksum, and is replaced atomically and synced. `group.json` has a second copy, which is used if the
 * file is damaged or missing, because nothing else records which cluster the data belongs to. `membership.json` has no
 * copy, because an operator deletes it to start a new cluster.
 */

import { createHash, randomBytes } from 'node:crypto'
import { mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { errorMessage } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { StartError } from '@quorate/config/errors'
import { decodeCheckedJson, encodeCheckedJson, type NodeId, nodeNameOf } from '@quorate/raft'
import * as z from 'zod'

const groupSchema = z.object({
  clusterId: z.string().min(1).max(128),
  incarnation: z.string().regex(/^[0-9a-f]{32}$/),
  /**
   * This peer's name in the Raft configuration. If absent, the name is the plain peer ID, as it is for the first
   * members of a cluster that was formed from `init_peerset`.
   */
  name: z.string().min(1).max(256).optional(),
  /** The reason why this data must not be used any more, as reported by the other members. */
  quarantined: z.string().max(1024).optional(),
  /**
   * Set if this peer joined an existing cluster. It contains the log index of the join, the members at that index, and
   * the proof of the join in base64 (`cluster/consensus/grants.ts`).
   */
  joined: z
    .object({ index: z.number().int().nonnegative(), peers: z.array(z.string().max(128)), proof: z.string().max(8192) })
    .optional(),
  /** The first members of a cluster that was formed with `--bootstrap-expect`. Absent for other clusters. */
  founders: z.array(z.string().max(128)).max(64).optional(),
  /** Set by `quorate-service recover`: the peers that should rejoin the recovered cluster. */
  awaited: z.array(z.string().max(128)).max(1024).optional()
})
const membershipSchema = z.object({ clusterId: z.string().min(1).max(128), state: z.enum(['member', 'removed']) })

export const proposalSchema = z.object({
  clusterId: z.string().regex(/^[0-9a-f]{32}$/),
  round: z.number().int().positive(),
  voters: z.array(z.string().min(1).max(128)).min(1).max(64)
})
const promiseSchema = z.object({ round: z.number().int().nonnegative(), accepted: proposalSchema.optional() })

/** A proposal that the listed servers form a new cluster together. A later proposal has a higher round number. */
export type Proposal = z.infer<typeof proposalSchema>
/** The highest round number that this server has seen, and the proposal that it has accepted, if any. */
export type BootstrapPromise = z.infer<typeof promiseSchema>

/**
 * The content of `group.json`: the cluster that the consensus data belongs to, and the random incarnation ID of that
 * data.
 */
export type Group = z.infer<typeof groupSchema>
/** The content of `membership.json`: the last known state of this peer's membership. */
export type MembershipRecord = z.infer<typeof membershipSchema>

const GROUP_FILE = 'group.json'
const GROUP_COPY_FILE = 'group-copy.json'
const MEMBERSHIP_FILE = 'membership.json'
/** The file with a server's bootstrap promise. It may exist in a `raft/` folder that has no consensus data yet. */
export const PROMISE_FILE = 'promise.json'

/** Thrown when a file is damaged and has no intact copy. */
export class DamagedFileError extends StartError {}

/** Returns a random ID for a new cluster that starts with one peer and grows as others join. */
export const randomClusterId = (): string => randomBytes(16).toString('hex')

/**
 * Returns the cluster ID for a fixed list of first members. The ID is a hash of the list, so all peers compute the same
 * ID without communicating.
 */
export function clusterIdOfPeerset(peers: readonly string[]): string {
  return createHash('sha256')
    .update('quorate peerset\n')
    .update([...peers].sort().join('\n'))
    .digest('hex')
    .slice(0, 32)
}

export const newIncarnation = (): string => randomBytes(16).toString('hex')

/**
 * Creates the group record for one of several first members of a new cluster. Its Raft name is its plain peer ID,
 * because the other first members know nothing else about it.
 */
export const bootstrapGroup = (clusterId: string): Group => ({ clusterId, incarnation: newIncarnation() })

/**
 * Creates the group record for any other new consensus data. The peer gets a Raft name that has never been used before.
 */
export const newGroup = (clusterId: string, peer: string, incarnation = newIncarnation()): Group => ({
  clusterId,
  incarnation,
  name: nodeNameOf(peer, incarnation)
})

/** Returns the name that this peer has in the Raft configuration, according to its consensus data. */
export const nameIn = (group: Group, peer: string): NodeId => group.name ?? peer

/**
 * Returns the seed of the log's checksums. The seed ensures that log files of another cluster, or of an earlier data
 * folder of this peer, are rejected.
 */
export const seedOf = (group: Group): Uint8Array => Buffer.from(`${group.clusterId}/${group.incarnation}`)

/**
 * Reads `group.json`, or its copy if the file is damaged or missing.
 *
 * @returns undefined if neither the file nor its copy exists
 * @throws {DamagedFileError} if at least one of the two files exists, but neither is intact
 * @throws {StartError} if a file cannot be read
 */
export const readGroup = async (raftFolder: string): Promise<Group | undefined> => (await readBoth(raftFolder)).group

/** Reads the group like `readGroup`. Unless the file and its copy are both intact and equal, it also rewrites both. */
export async function mendGroup(raftFolder: string): Promise<Group | undefined> {
  const { group, isWhole } = await readBoth(raftFolder)
  if (group !== undefined && !isWhole) await writeGroup(raftFolder, group)
  return group
}

export async function writeGroup(raftFolder: string, group: Group): Promise<void> {
  for (const name of [GROUP_FILE, GROUP_COPY_FILE]) await writeChecked(raftFolder, name, group)
}

/**
 * Reads `membership.json`.
 *
 * @returns undefined if the file does not exist
 * @throws {DamagedFileError} if the file is damaged
 * @throws {StartError} if the file cannot be read
 */
export const readMembership = (folder: string): Promise<MembershipRecord | undefined> =>
  readChecked(join(folder, MEMBERSHIP_FILE), membershipSchema)

export const writeMembership = (folder: string, record: MembershipRecord): Promise<void> =>
  writeChecked(folder, MEMBERSHIP_FILE, record)

/**
 * Reads `promise.json`.
 *
 * @returns undefined if this server has not been asked to form a cluster yet
 * @throws {DamagedFileError} if the file is damaged
 */
export const readPromise = (raftFolder: string): Promise<BootstrapPromise | undefined> =>
  readChecked(join(raftFolder, PROMISE_FILE), promiseSchema)

export const writePromise = (raftFolder: string, promise: BootstrapPromise): Promise<void> =>
  writeChecked(raftFolder, PROMISE_FILE, promise)

/** Deletes `membership.json`, so that the peer forgets that it was ever a member of a cluster. */
export const removeMembership = (folder: string): Promise<void> => rm(join(folder, MEMBERSHIP_FILE), { force: true })

/** Reads `group.json` and its copy. `isWhole` is true if both files have the same content. */
async function readBoth(raftFolder: string): Promise<{ readonly group: Group | undefined; readonly isWhole: boolean }> {
  const [group, copy] = await Promise.all(
    [GROUP_FILE, GROUP_COPY_FILE].map((name) =>
      readChecked(join(raftFolder, name), groupSchema).catch((error: unknown) => {
        if (error instanceof DamagedFileError) return error
        throw error
      })
    )
  )
  const isSound = (read: Group | DamagedFileError | undefined): read is Group =>
    read !== undefined && !(read instanceof DamagedFileError)
  const sound = [group, copy].find(isSound)
  const damage = group ?? copy
  if (sound === undefined && damage instanceof DamagedFileError) throw damage
  return { group: sound, isWhole: isDeepStrictEqual(group, copy) }
}

/**
 * Reads a JSON file that has a checksum, and validates it against the schema.
 *
 * @returns undefined if the file does not exist
 * @throws {DamagedFileError} if the file is damaged
 * @throws {StartError} if the file cannot be read
 */
export async function readChecked<T>(path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  let bytes: Uint8Array
  try {
    bytes = await readFile(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return undefined
    // EIO means that the file lies on a bad sector, so it is treated as damaged.
    const Failure = code === 'EIO' ? DamagedFileError : StartError
    throw new Failure(`Cannot read ${path}: ${errorMessage(error)}`, { cause: error })
  }
  const read = schema.safeParse(decodeCheckedJson(bytes))
  if (!read.success) throw new DamagedFileError(`Cannot use ${path}: the file is damaged`)
  return read.data
}

/** Writes a JSON file with a checksum. The file is replaced atomically and synced to disk. */
export async function writeChecked(folder: string, name: string, value: object): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  await replaceFile(join(folder, name), encodeCheckedJson(value), { mode: 0o600 })
}
