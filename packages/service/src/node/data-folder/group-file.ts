/**
 * Small files that say which cluster this peer belongs to:
 *
 * - `raft/group.json` is part of the consensus data. It names the cluster of that data, and this peer's name in the Raft configuration.
 *   When the data is moved to a backup, the file moves with it.
 * - `membership.json` says whether this peer is a member or was removed. It stays when the consensus data is moved or lost. A member
 *   without data then rejoins under a new name, and a removed peer does not start. Neither forms a new cluster (`cluster/bootstrap/plan.ts` decides).
 * - `raft/promise.json` says which new cluster this server has promised to form (`bootstrap-expect.ts`), until it has done so.
 *
 * The files have a checksum, and are replaced atomically and synced. `group.json` also has a copy, which is used if the file is damaged or
 * missing, because nothing else says which cluster the data belongs to. `membership.json` has no copy: an operator deletes it to start a new cluster.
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
  /** This peer's name in the configuration. Absent: its peer ID alone, as of the first members by `init_peerset`. */
  name: z.string().min(1).max(256).optional(),
  /** Why this data must not be used any more, according to the other members. */
  quarantined: z.string().max(1024).optional(),
  /** Of a peer that joined: who was a member then, at an index of the log, and its proof in base64 (`grants.ts`). */
  joined: z
    .object({ index: z.number().int().nonnegative(), peers: z.array(z.string().max(128)), proof: z.string().max(8192) })
    .optional(),
  /** The first members that `--bootstrap-expect` found. Absent for other clusters. */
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

/** A new cluster that these servers may form together. A later proposal has a higher round. */
export type Proposal = z.infer<typeof proposalSchema>
/** The highest round that this server knows, and the proposal that it has accepted. */
export type BootstrapPromise = z.infer<typeof promiseSchema>

/** Which cluster the consensus data is of, and the random incarnation ID of that data. */
export type Group = z.infer<typeof groupSchema>
/** What this peer was when it last knew. */
export type MembershipRecord = z.infer<typeof membershipSchema>

const GROUP_FILE = 'group.json'
const GROUP_COPY_FILE = 'group-copy.json'
const MEMBERSHIP_FILE = 'membership.json'
/** May be in the folder of a server that has no consensus data yet. */
export const PROMISE_FILE = 'promise.json'

/** A file is damaged, and so is its copy if it has one. */
export class DamagedFileError extends StartError {}

/** A new cluster of one peer that grows by joins. */
export const randomClusterId = (): string => randomBytes(16).toString('hex')

/** The cluster ID for a fixed peerset. It is a hash of the list, so that all peers compute the same ID without a message. */
export function clusterIdOfPeerset(peers: readonly string[]): string {
  return createHash('sha256')
    .update('quorate peerset\n')
    .update([...peers].sort().join('\n'))
    .digest('hex')
    .slice(0, 32)
}

export const newIncarnation = (): string => randomBytes(16).toString('hex')

/** For a first member by `init_peerset`. Its name is its peer ID, because that is all the other peers know of it. */
export const bootstrapGroup = (clusterId: string): Group => ({ clusterId, incarnation: newIncarnation() })

/** For any other new data folder: a name that was never used before. */
export const newGroup = (clusterId: string, peer: string, incarnation = newIncarnation()): Group => ({
  clusterId,
  incarnation,
  name: nodeNameOf(peer, incarnation)
})

/** This peer's name in the configuration, as the data has it. */
export const nameIn = (group: Group, peer: string): NodeId => group.name ?? peer

/** Part of the checksums of the log, so that log files of another cluster, or of an earlier data folder of this peer, are rejected. */
export const seedOf = (group: Group): Uint8Array => Buffer.from(`${group.clusterId}/${group.incarnation}`)

/**
 * @returns undefined if there is neither the file nor its copy
 * @throws {DamagedFileError} when what is there of the two is damaged
 * @throws {StartError} when it cannot be read
 */
export const readGroup = async (raftFolder: string): Promise<Group | undefined> => (await readBoth(raftFolder)).group

/** As `readGroup`, and writes the file and its copy again unless both are sound and the same. */
export async function mendGroup(raftFolder: string): Promise<Group | undefined> {
  const { group, isWhole } = await readBoth(raftFolder)
  if (group !== undefined && !isWhole) await writeGroup(raftFolder, group)
  return group
}

export async function writeGroup(raftFolder: string, group: Group): Promise<void> {
  for (const name of [GROUP_FILE, GROUP_COPY_FILE]) await writeChecked(raftFolder, name, group)
}

/**
 * @returns undefined if there is no such file
 * @throws {DamagedFileError} when it is damaged
 * @throws {StartError} when it cannot be read
 */
export const readMembership = (folder: string): Promise<MembershipRecord | undefined> =>
  readChecked(join(folder, MEMBERSHIP_FILE), membershipSchema)

export const writeMembership = (folder: string, record: MembershipRecord): Promise<void> =>
  writeChecked(folder, MEMBERSHIP_FILE, record)

/** @returns undefined if this server has not been asked to form a cluster yet. @throws {DamagedFileError} */
export const readPromise = (raftFolder: string): Promise<BootstrapPromise | undefined> =>
  readChecked(join(raftFolder, PROMISE_FILE), promiseSchema)

export const writePromise = (raftFolder: string, promise: BootstrapPromise): Promise<void> =>
  writeChecked(raftFolder, PROMISE_FILE, promise)

/** The peer was never a member of a cluster, as far as it knows from now on. */
export const removeMembership = (folder: string): Promise<void> => rm(join(folder, MEMBERSHIP_FILE), { force: true })

/** `isWhole`: both files hold it. */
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
 * Reads a file with a checksum.
 *
 * @returns undefined if there is no such file
 * @throws {DamagedFileError} when it is damaged
 * @throws {StartError} when it cannot be read
 */
export async function readChecked<T>(path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  let bytes: Uint8Array
  try {
    bytes = await readFile(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return undefined
    // EIO: the disk has a bad sector there.
    const Failure = code === 'EIO' ? DamagedFileError : StartError
    throw new Failure(`Cannot read ${path}: ${errorMessage(error)}`, { cause: error })
  }
  const read = schema.safeParse(decodeCheckedJson(bytes))
  if (!read.success) throw new DamagedFileError(`Cannot use ${path}: the file is damaged`)
  return read.data
}

/** Replaces a file by one with a checksum, atomically and synced. */
export async function writeChecked(folder: string, name: string, value: object): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  await replaceFile(join(folder, name), encodeCheckedJson(value), { mode: 0o600 })
}
