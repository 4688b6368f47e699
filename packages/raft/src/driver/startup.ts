/**
 * Loads log, snapshots and state, and completes what the last run left unfinished. Used by `driver.ts`, and by tools
 * that inspect a folder without starting a node.
 *
 * Installing a snapshot from the leader has three steps: the snapshot becomes durable, the state is replaced, the log
 * is reset. After a crash in between, the snapshot is newer than the log; this file then completes the remaining steps.
 * `healing.ts` repairs damaged data.
 */

import { errorMessage } from '@quorate/base'
import type { RaftComponents, RaftInit, StoredGroup } from '../api.ts'
import { logFault, SUPPORTED_LEVEL } from '../core/announcements.ts'
import { configFault, EMPTY_CONFIG, membersOf, sameConfig } from '../core/members.ts'
import { defaultCoreOptions } from '../core/options.ts'
import type { ClusterConfig, HardState, Index, LogBase } from '../core/types.ts'
import { QuarantineNeededError, RaftStartError } from '../errors.ts'
import type { LoadedLog, SnapshotManifest } from '../ports.ts'
import { isSystemFailure } from '../storage/errors.ts'
import { configInForce, type Log, logHolds } from '../storage/stored-log.ts'
import { Connection } from './connection.ts'
import { Healing } from './healing.ts'
import { restoreFrom } from './snapshotter.ts'

export interface StartingPoint extends Log {
  /** The index that the state machine has reached. */
  readonly appliedIndex: Index
}

/**
 * Loads the log, and makes state and snapshots consistent with it, with the help of peers if data is damaged.
 *
 * @param connection - started if peers are needed
 * @throws {RaftStartError} when they cannot be made consistent
 * @throws {QuarantineNeededError} when the node cannot continue under its name
 */
export async function prepareStart(
  components: RaftComponents<unknown>,
  init: RaftInit,
  connection = new Connection(components.transport, { ...defaultCoreOptions, ...init.options })
): Promise<StartingPoint> {
  const loaded = await components.storage.load().catch((error: unknown) => {
    if (!(error instanceof Error) || error.name !== 'HardStateLostError') throw error
    throw new QuarantineNeededError('hard-state-lost', error.message, { cause: error })
  })
  const healing = new Healing(components, init, connection)
  try {
    const { hardState, base, entries } = loaded.faults.length === 0 ? loaded : await healing.healLog(loaded)
    requireKnownLevel(init, { hardState, base, entries })
    const log = await finishInstall(components, await bootstrap(components, init, { hardState, base, entries }))
    const start = await catchUpState(components, init, log, healing)
    requireKnownLevel(init, start)
    requireCurrentHardState(start)
    return start
  } finally {
    await healing.end()
  }
}

/** Refuses a log that contains entries which only newer versions know. */
function requireKnownLevel(init: RaftInit, { base, entries }: Log): void {
  const fault = logFault(base, entries, init.supportedLevel ?? SUPPORTED_LEVEL)
  if (fault !== undefined) throw new RaftStartError('unknown-level', fault)
}

/**
 * The term is stored before any entry of that term. If it is lower, the file is an older copy, and it is unknown how
 * the node voted since.
 */
function requireCurrentHardState({ hardState, base, entries }: Log): void {
  const { term } = entries.at(-1) ?? base
  if (term <= hardState.term) return
  const detail = `term and vote are an older copy: their term is ${hardState.term}, but the log ends in term ${term}`
  throw new QuarantineNeededError('hard-state-lost', detail)
}

/** Writes the first configuration of a new group into an empty log. */
async function bootstrap({ storage }: RaftComponents<unknown>, init: RaftInit, log: Log): Promise<Log> {
  const { base, entries, hardState } = log
  const fresh =
    base.index === 0 && entries.length === 0 && hardState.term === 0 && sameConfig(base.config, EMPTY_CONFIG)
  if (init.bootstrap === undefined || !fresh) return log
  const { voters, outgoing, learners } = init.bootstrap
  const config: ClusterConfig = {
    voters: [...voters].sort(),
    outgoing: [...outgoing].sort(),
    learners: [...learners].sort()
  }
  const fault = configFault(config)
  // Checks the configuration first, because it cannot be changed after it is written.
  if (fault !== undefined) throw new RangeError(`The first configuration is not valid: ${fault}`)
  const first: LogBase = { index: 0, term: 0, chain: 0, config }
  await storage.reset(first)
  return { ...log, base: first }
}

/**
 * Completes the installation of a leader's snapshot that is newer than the log, if the state can be restored from it.
 */
async function finishInstall(components: RaftComponents<unknown>, log: Log): Promise<Log> {
  const snapshot = await components.snapshots.latest()
  if (snapshot === undefined || snapshot.base.index <= log.base.index || logHolds(log, snapshot.base)) return log
  const { base } = snapshot
  components.logger?.info(`Completing the installation of the snapshot at ${base.index}`)
  if (components.stateMachine.appliedIndex() < base.index && !(await restored(components, snapshot))) {
    return finishInstall(components, log)
  }
  const hardState: HardState = log.hardState.term < base.term ? { term: base.term, votedFor: undefined } : log.hardState
  if (hardState !== log.hardState) {
    await components.storage.persist({ hardState, truncateFrom: undefined, entries: [] })
  }
  await components.storage.reset(base)
  return { hardState, base, entries: [] }
}

/**
 * Restores the state from a snapshot if the log begins after it. Fetches a peer's snapshot if there is none here, or
 * none that can be read.
 */
async function catchUpState(
  components: RaftComponents<unknown>,
  init: RaftInit,
  log: Log,
  healing: Healing
): Promise<StartingPoint> {
  const { snapshots, stateMachine, logger } = components
  const applied = stateMachine.appliedIndex()
  const lastIndex = log.base.index + log.entries.length
  if (applied > lastIndex) throw stateAhead(init, log, applied)
  if (applied >= log.base.index) return { ...log, appliedIndex: applied }
  const snapshot = await snapshots.latest()
  if (snapshot !== undefined && logHolds(log, snapshot.base)) {
    logger?.info(`Restoring the state from the snapshot at ${snapshot.base.index}`)
    if (await restored(components, snapshot)) return { ...log, appliedIndex: snapshot.base.index }
  }
  await healing.fetchSnapshot(log)
  return catchUpState(components, init, await finishInstall(components, log), healing)
}

/** Restores the state from a snapshot. @returns false if the snapshot is damaged or invalid; it is then deleted */
async function restored(components: RaftComponents<unknown>, snapshot: SnapshotManifest): Promise<boolean> {
  const { snapshots, stateMachine, logger } = components
  try {
    await restoreFrom(snapshots, snapshot, stateMachine)
    return true
  } catch (error) {
    if (snapshots.discard === undefined || isSystemFailure(error)) throw error
    logger?.warn(`The snapshot at ${snapshot.base.index} cannot be restored and was deleted: ${errorMessage(error)}`)
    return false
  }
}

/**
 * The state is newer than the log, so the log lost its end, or it is an older copy with an older vote. It is therefore
 * unknown how the node voted since.
 */
function stateAhead(init: RaftInit, log: Log, applied: Index): Error {
  const detail = `the state is at ${applied}, but the log ends at ${log.base.index + log.entries.length}; they do not belong together, or the log is an older copy`
  const others = membersOf(configInForce(log)).some((id) => id !== init.id)
  return others ? new QuarantineNeededError('history-lost', detail) : new RaftStartError('state-ahead-of-log', detail)
}

/** Describes the group from its stored log. The active configuration is that of the last config entry. */
export function describeStoredGroup(loaded: LoadedLog): StoredGroup {
  const { hardState, base, entries, faults } = loaded
  const damaged = faults.length > 0
  return { hardState, base, lastIndex: base.index + entries.length, config: configInForce(loaded), damaged }
}
