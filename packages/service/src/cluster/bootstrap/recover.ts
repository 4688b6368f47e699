/**
 * Recovers a cluster that has permanently lost its majority. This peer's data becomes a new cluster in which this peer
 * is the only voter, and the other peers then join it. `cli/recover-command.ts` calls this while it holds the folder
 * lock.
 *
 * The new data is prepared from copies in the folder `recovery.tmp`, which is then renamed to `recovery`. After that,
 * the old data moves to `raft.old.0` and the new data takes its place. A crash before the rename leaves the old data
 * unchanged. After a later crash, the daemon refuses to start until `recover` is run again and finishes the work.
 */

import { constants, cp, link, mkdir, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { exists, syncFolder } from '@quorate/base/disk'
import { StartError } from '@quorate/config/errors'
import {
  describeStoredGroup,
  forgetLostVote,
  foundFromLog,
  type LoadedLog,
  type LogEnd,
  logEnd,
  openSegmentLog,
  openSnapshotStore,
  replayLog
} from '@quorate/raft'
import {
  DamagedFileError,
  type Group,
  nameIn,
  newGroup,
  randomClusterId,
  readGroup,
  seedOf,
  writeGroup,
  writeMembership
} from '../../node/data-folder/group-file.ts'
import { moveFolder, syncAll } from '../../node/data-folder/move-folder.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { backUpRaft } from '../../node/data-folder/raft-folder.ts'
import { SUPPORTED_LEVEL } from '../../state/feature-levels.ts'
import { openPinsetState, type PinsetState } from '../../state/pinset-state.ts'
import { namesIn, peersOf } from '../consensus/member-names.ts'

const PREPARING = 'recovery.tmp'
const PREPARED = 'recovery'

export interface RecoverFolder {
  /** The configuration folder, locked by the caller. */
  readonly folder: string
  /** The folder with the consensus data (`raft.data_folder`). */
  readonly dataFolder: string
  readonly backupsRotate: number
  /** The ID of this peer. */
  readonly id: string
}

/**
 * Describes how recent the data in a folder is. An operator compares these values between peers to choose the peer to
 * recover from.
 */
export interface FolderPosition {
  readonly group: Group
  /** The peers in the last Raft configuration in the log. */
  readonly members: readonly string[]
  readonly voters: readonly string[]
  /** This peer's Raft term, which shows how recently it took part. */
  readonly term: number
  readonly end: LogEnd
  /** The highest index that this peer knew to be committed. Later entries may have been committed too. */
  readonly committedIndex: number
  readonly pinCount: number
  /** Describes the damage if the log is damaged. In that case, `end` is the last entry that can be read. */
  readonly damage: string | undefined
}

/** The log and the state of a data folder. They are opened from copies, so the originals are not changed. */
interface Opened {
  readonly position: FolderPosition
  readonly log: LoadedLog
  readonly state: PinsetState
}

/** Returns whether an earlier recovery was interrupted after its data was fully prepared, and must be finished. */
export const isCutShort = (folder: string): Promise<boolean> => exists(join(folder, PREPARED))

/**
 * Reports how recent the data in a folder is, without changing the data.
 *
 * @throws {StartError} if the folder has no consensus data
 */
export async function examine(at: RecoverFolder): Promise<FolderPosition> {
  try {
    const { position, state } = await open(at)
    await state.close()
    return position
  } finally {
    await rm(join(at.folder, PREPARING), { recursive: true, force: true })
  }
}

/**
 * Turns the data of this peer into a new cluster. Nothing is changed if one of the errors below is thrown.
 *
 * @param awaited - the other peers that are expected to rejoin
 * @param onPrepared - called when the new data is ready, before it replaces the old data
 * @returns the group record of the new cluster
 * @throws {StartError} if the folder has no consensus data
 * @throws {RaftStartError} if the log and the state are inconsistent
 */
export async function recover(
  at: RecoverFolder,
  awaited: readonly string[],
  onPrepared?: () => Promise<void>
): Promise<Group> {
  const work = join(at.folder, PREPARING)
  try {
    await prepare(at, awaited, work)
    await onPrepared?.()
  } catch (error) {
    await rm(work, { recursive: true, force: true })
    throw error
  }
  await rename(work, join(at.folder, PREPARED))
  await syncFolder(at.folder)
  return await finish(at)
}

/** Creates the new log and state in the folder `work`. */
async function prepare(at: RecoverFolder, awaited: readonly string[], work: string): Promise<void> {
  const raft = join(work, 'raft')
  const { log, state } = await open(at)
  try {
    const fresh = newGroup(randomClusterId(), at.id)
    const group: Group = awaited.length === 0 ? fresh : { ...fresh, awaited: [...awaited].sort() }
    await writeGroup(raft, group)
    const into = openSegmentLog({ folder: raft, seedContext: seedOf(group) })
    try {
      await into.load()
      const snapshots = openSnapshotStore({ folder: at.dataFolder })
      const components = { log, snapshots, stateMachine: state, into, supportedLevel: SUPPORTED_LEVEL }
      await foundFromLog(components, nameIn(group, at.id))
    } finally {
      await into.close()
    }
  } finally {
    await state.close()
  }
  await rm(join(work, 'old'), { recursive: true })
  // Most files of the state are copies that have not been synced to disk yet.
  await syncAll(work)
}

/** The pinset of a stopped peer, read from a temporary copy. Disposing of this object deletes the copy. */
export interface StoredPinset extends AsyncDisposable {
  readonly pinset: PinsetState
  readonly position: FolderPosition
}

/**
 * Opens the pinset of a stopped peer with the whole log applied. The stored state alone is not enough, because it may
 * lag behind the log, and any entry in the log may have been acknowledged. The peer's data is not changed.
 *
 * @throws {StartError} if the folder has no consensus data
 * @throws {RaftStartError} if the log and the state are inconsistent
 */
export async function openStoredPinset(at: RecoverFolder): Promise<StoredPinset> {
  await using parts = new AsyncDisposableStack()
  parts.defer(() => rm(join(at.folder, PREPARING), { recursive: true, force: true }))
  const { log, state, position } = await open(at)
  parts.use(state)
  const snapshots = openSnapshotStore({ folder: at.dataFolder })
  await replayLog({ log, snapshots, stateMachine: state, supportedLevel: SUPPORTED_LEVEL })
  const opened = parts.move()
  return { pinset: state, position, [Symbol.asyncDispose]: () => opened.disposeAsync() }
}

/**
 * Moves the prepared data into place. It can be repeated after a crash, because each step checks whether it has already
 * been done.
 *
 * @returns the group record of the new cluster
 */
export async function finish({ folder, dataFolder, backupsRotate }: RecoverFolder): Promise<Group> {
  const prepared = join(folder, PREPARED)
  const { state } = folderLayout(folder)
  const [newRaft, newState] = [join(prepared, 'raft'), join(prepared, 'state')]
  const group = (await readGroup(newRaft)) ?? (await readGroup(dataFolder))
  if (group === undefined) throw new StartError(`Cannot finish the recovery in ${prepared}: it is not complete`)
  await writeMembership(folder, { clusterId: group.clusterId, state: 'member' })
  if (await exists(newRaft)) {
    if (await exists(newState)) {
      if (await exists(state)) {
        // The old state goes into the backup even if the Raft folder is missing, because the state may be the only data
        // left.
        await mkdir(dataFolder, { recursive: true, mode: 0o700 })
        await moveFolder(state, join(dataFolder, 'state'))
      }
      await backUpRaft(dataFolder, backupsRotate)
      await rename(newState, state)
    }
    await moveFolder(newRaft, dataFolder)
    await syncFolder(folder)
  }
  await rm(prepared, { recursive: true, force: true })
  return group
}

async function open({ folder, dataFolder, id }: RecoverFolder): Promise<Opened> {
  const layout = folderLayout(folder)
  const hasState = await exists(layout.state)
  const stored = await readGroup(dataFolder).catch((error: unknown) => {
    if (!hasState || !(error instanceof DamagedFileError)) throw error
  })
  if (stored === undefined && !hasState) {
    throw new StartError(
      `There is no consensus data in ${dataFolder}: this peer was never in a cluster, or its data was moved away`
    )
  }
  // Without `group.json` the log cannot be read, but the state still can.
  const group = stored ?? newGroup('unknown', id)
  const work = join(folder, PREPARING)
  await rm(work, { recursive: true, force: true })
  await mkdir(work, { mode: 0o700 }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EROFS') throw error
    throw new StartError(
      `Cannot read the data in ${folder}, because its disk is read-only: the command works on a copy beside it. Copy the folder to another disk, and select the copy with --config`,
      { cause: error }
    )
  })
  const [oldLog, copiedState] = [join(work, 'old'), join(work, 'state')]
  if (stored === undefined) await mkdir(oldLog, { mode: 0o700 })
  else await copyFiles(dataFolder, oldLog)
  if (hasState) await copyState(layout.state, copiedState)
  await forgetLostVote(oldLog, { seedContext: seedOf(group) })
  const storage = openSegmentLog({ folder: oldLog, seedContext: seedOf(group) })
  let loaded: LoadedLog
  try {
    loaded = await storage.load()
  } finally {
    await storage.close()
  }
  const state = await openPinsetState({ folder: copiedState })
  const log = withMissingEnd(loaded, state.appliedIndex(), dataFolder)
  const { config, hardState } = describeStoredGroup(log)
  const [fault] = log.faults
  return {
    log,
    state,
    position: {
      group,
      members: peersOf(namesIn(config)),
      voters: peersOf(config.voters.length > 0 ? config.voters : [nameIn(group, id)]),
      term: Math.max(hardState.term, logEnd(log).term),
      end: logEnd(log),
      committedIndex: Math.max(log.base.index, state.appliedIndex()),
      pinCount: state.count(),
      damage:
        fault === undefined ? undefined : `entry ${fault.fromIndex} and those after it cannot be read (${fault.detail})`
    }
  }
}

/**
 * Marks the log as damaged if it ends before the index that the state has applied. Such a log has lost its last
 * entries, even if the remaining ones are intact.
 */
function withMissingEnd(log: LoadedLog, appliedIndex: number, file: string): LoadedLog {
  const { term, index } = logEnd(log)
  if (log.faults.length > 0 || appliedIndex <= index) return log
  const fault = { file, offset: 0, fromIndex: index + 1, detail: 'the end of the log is missing' }
  return { ...log, hardState: { ...log.hardState, term: Math.max(log.hardState.term, term, 1) }, faults: [fault] }
}

/**
 * Copies a LevelDB database. Table files are hard-linked, which is safe because LevelDB never modifies a finished
 * table. The tables make up nearly all of a large state.
 */
async function copyState(from: string, to: string): Promise<void> {
  await mkdir(to, { mode: 0o700 })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, copy] = [join(from, entry.name), join(to, entry.name)]
    if (entry.isDirectory()) await copyState(source, copy)
    else if (entry.name.endsWith('.ldb')) await link(source, copy).catch(() => cp(source, copy))
    else await cp(source, copy, { mode: constants.COPYFILE_FICLONE })
  }
}

/** Copies the files of the log. The snapshots are not copied, because they are only read. */
async function copyFiles(from: string, to: string): Promise<void> {
  await mkdir(to, { mode: 0o700 })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    if (entry.isFile()) await cp(join(from, entry.name), join(to, entry.name), { mode: constants.COPYFILE_FICLONE })
  }
}
