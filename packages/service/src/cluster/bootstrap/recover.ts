/**
 * Recovers a cluster that has lost its majority permanently. This peer's data becomes a new cluster with this peer as the only voter, and the
 * other peers join it. `cli/recover-command.ts` calls this with the folder locked.
 *
 * The new data is prepared from copies in `recovery.tmp`, which is then renamed to `recovery`. After that the old data moves to `raft.old.0`
 * and the new data takes its place. A crash before the rename leaves the old data unchanged. After a later crash the daemon refuses to start
 * until `recover` is run again and finishes the work.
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
  /** `raft.data_folder`. */
  readonly dataFolder: string
  readonly backupsRotate: number
  /** This peer. */
  readonly id: string
}

/** How recent the data in a folder is. An operator compares peers by this to choose the one to recover from. */
export interface FolderPosition {
  readonly group: Group
  /** The peers of the last configuration in the log. */
  readonly members: readonly string[]
  readonly voters: readonly string[]
  /** This peer's term, which says how recently it took part. */
  readonly term: number
  readonly end: LogEnd
  /** Everything up to here was known on this peer as committed; what follows may have been. */
  readonly committedIndex: number
  readonly pinCount: number
  /** What is wrong with the log, if something is: `end` is as far as it can be read. */
  readonly damage: string | undefined
}

/** Everything of a folder, opened on copies; nothing in the folder itself is changed. */
interface Opened {
  readonly position: FolderPosition
  readonly log: LoadedLog
  readonly state: PinsetState
}

/** Whether an earlier recovery was interrupted after the rename, so that it has to be finished. */
export const isCutShort = (folder: string): Promise<boolean> => exists(join(folder, PREPARED))

/**
 * Looks, and changes nothing.
 *
 * @throws {StartError} when the folder has no consensus data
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
 * Makes a new cluster of this peer.
 *
 * @param awaited - the other peers that are to come back
 * @returns the new cluster
 * @throws {StartError} when the folder has no consensus data
 * @throws {RaftStartError} when log and state do not fit together. Nothing was changed in either case
 */
export async function recover(at: RecoverFolder, awaited: readonly string[]): Promise<Group> {
  const work = join(at.folder, PREPARING)
  try {
    await prepare(at, awaited, work)
  } catch (error) {
    await rm(work, { recursive: true, force: true })
    throw error
  }
  await rename(work, join(at.folder, PREPARED))
  await syncFolder(at.folder)
  return await finish(at)
}

/** Makes the new log and state in `work`. */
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
  // Of the state most files are copies that are not synced yet.
  await syncAll(work)
}

/** The pinset of a peer that is stopped. To be disposed of, which removes the copy that it is read from. */
export interface StoredPinset extends AsyncDisposable {
  readonly pinset: PinsetState
  readonly nameCount: number
  readonly ownerCount: number
  readonly position: FolderPosition
}

/**
 * Opens the pinset as the whole log makes it: the state may lag behind, and all that stands in the log may have been acknowledged. Nothing
 * in the folder is changed.
 *
 * @throws {StartError} when the folder has no consensus data
 * @throws {RaftStartError} when log and state do not fit together
 */
export async function openStoredPinset(at: RecoverFolder): Promise<StoredPinset> {
  await using parts = new AsyncDisposableStack()
  parts.defer(() => rm(join(at.folder, PREPARING), { recursive: true, force: true }))
  const { log, state, position } = await open(at)
  parts.defer(() => state.close())
  const snapshots = openSnapshotStore({ folder: at.dataFolder })
  await replayLog({ log, snapshots, stateMachine: state, supportedLevel: SUPPORTED_LEVEL })
  const opened = parts.move()
  return {
    pinset: state,
    nameCount: state.names().size,
    ownerCount: state.owners.all.size,
    position,
    [Symbol.asyncDispose]: () => opened.disposeAsync()
  }
}

/** Puts what was prepared in its place; each step finds out whether it was done before. @returns the new cluster */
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
        // It may be all that is left.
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
  // Without the name of its cluster the log cannot be read, but the state can.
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

/** A log that ends before the state has lost its end, even if nothing in it is damaged. */
function withMissingEnd(log: LoadedLog, appliedIndex: number, file: string): LoadedLog {
  const { term, index } = logEnd(log)
  if (log.faults.length > 0 || appliedIndex <= index) return log
  const fault = { file, offset: 0, fromIndex: index + 1, detail: 'the end of the log is missing' }
  return { ...log, hardState: { ...log.hardState, term: Math.max(log.hardState.term, term, 1) }, faults: [fault] }
}

/** LevelDB never changes a table that is written, so the copy shares the tables, which are nearly all of a large state. */
async function copyState(from: string, to: string): Promise<void> {
  await mkdir(to, { mode: 0o700 })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, copy] = [join(from, entry.name), join(to, entry.name)]
    if (entry.isDirectory()) await copyState(source, copy)
    else if (entry.name.endsWith('.ldb')) await link(source, copy).catch(() => cp(source, copy))
    else await cp(source, copy, { mode: constants.COPYFILE_FICLONE })
  }
}

/** The files of the log, without the snapshots, which are only read. */
async function copyFiles(from: string, to: string): Promise<void> {
  await mkdir(to, { mode: 0o700 })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    if (entry.isFile()) await cp(join(from, entry.name), join(to, entry.name), { mode: constants.COPYFILE_FICLONE })
  }
}
