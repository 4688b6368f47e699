/**
 * Starts a new group from the data of one member, after a majority was lost permanently. All entries in its log count
 * as committed, because they may have been; entries that only the lost members had are gone. The old log is only read.
 * The new group has another cluster ID, so surviving members of the old group never exchange messages with it.
 *
 * An operator's tool calls this offline, on a copy of the state and an empty storage.
 */

import { FIRST_LEVEL, levelAfter, logFault, SUPPORTED_LEVEL } from '../core/announcements.ts'
import { configFault } from '../core/members.ts'
import { payloadOf } from '../core/record.ts'
import { EntryKind, type Index, type LogBase, type NodeId, type Term } from '../core/types.ts'
import { RaftStartError } from '../errors.ts'
import type { Command, LoadedLog, LogStorage, SnapshotStore, StateMachine } from '../ports.ts'
import { storedChunks } from './snapshotter.ts'

/** Entries applied in one call. */
const SLICE_ENTRIES = 1_000

export interface RecoveryComponents {
  /** The log of the old group. Entries after a fault are ignored. */
  readonly log: LoadedLog
  /** The snapshots of the old group. Read if the state is older than the beginning of the log. */
  readonly snapshots: SnapshotStore
  /** The state. It is brought up to the end of the log and made durable. */
  readonly stateMachine: StateMachine<unknown>
  /** The log of the new group: loaded and empty. It stays open. */
  readonly into: LogStorage
  /** The same as of the nodes. @default the version's own */
  readonly supportedLevel?: number
}

/**
 * The end of a log. Of two members of one group, the one with the higher term has more entries; with equal terms, the
 * one with the higher index.
 */
export interface LogEnd {
  readonly term: Term
  readonly index: Index
}

/** The end of a loaded log, as far as it can be read. */
export function logEnd({ base, entries }: Pick<LoadedLog, 'base' | 'entries'>): LogEnd {
  const { term, index } = entries.at(-1) ?? base
  return { term, index }
}

/**
 * Brings the state up to the end of the log, and writes the beginning of a log whose only voter is `name`.
 *
 * @returns the base of the new log
 * @throws {RaftStartError} when the state does not belong to the log, the log and snapshots do not lead from the state
 *   to the end of the log, or this version does not know the log's feature level. The new log is then empty.
 * @throws {RangeError} when `name` is not a valid name of a member
 */
export async function foundFromLog(components: RecoveryComponents, name: NodeId): Promise<LogBase> {
  const { log, stateMachine, into } = components
  const config = { voters: [name], outgoing: [], learners: [] }
  const fault = configFault(config)
  if (fault !== undefined) throw new RangeError(`The configuration is not valid: ${fault}`)
  const place = await replayLog(components)
  await stateMachine.flush()
  const level = levelAfter(log.base, log.entries)
  const base: LogBase = level === FIRST_LEVEL ? { ...place, config } : { ...place, level, config }
  const term = Math.max(log.hardState.term, place.term)
  await into.persist({ hardState: { term, votedFor: undefined }, truncateFrom: undefined, entries: [] })
  await into.reset(base)
  return base
}

/**
 * Applies the log to the state, as far as the log can be read. Tools also use it to inspect a node's data, on a copy of
 * its state.
 *
 * @returns the index and term that the state has reached
 * @throws {RaftStartError} when the state does not belong to the log, the log and snapshots do not lead from the state
 *   to the end of the log, or this version does not know the log's feature level
 */
export async function replayLog(components: Omit<RecoveryComponents, 'into'>): Promise<Omit<LogBase, 'config'>> {
  const { log, stateMachine } = components
  const unknown = logFault(log.base, log.entries, components.supportedLevel ?? SUPPORTED_LEVEL)
  if (unknown !== undefined) throw new RaftStartError('unknown-level', unknown)
  const applied = stateMachine.appliedIndex()
  const end = logEnd(log)
  const damaged = log.faults.length > 0 || log.baseLost === true
  if (damaged && applied >= end.index && applied > 0) {
    // The state is ahead of the readable log. Applied entries were committed, so the new group can begin after the
    // state. It needs no entry of the old group, and may begin with any chain.
    return { index: applied, term: Math.max(log.hardState.term, end.term), chain: 0 }
  }
  if (log.baseLost === true) {
    throw new RaftStartError('log-damaged', 'the start of the log is unknown, and there is no state to replace it')
  }
  await catchUp(components, end.index)
  return { ...end, chain: (log.entries.at(-1) ?? log.base).chain }
}

async function catchUp(
  { log, snapshots, stateMachine }: Omit<RecoveryComponents, 'into'>,
  lastIndex: Index
): Promise<void> {
  const { base, entries } = log
  let applied = stateMachine.appliedIndex()
  if (applied > lastIndex) {
    throw new RaftStartError(
      'state-ahead-of-log',
      `the state is at ${applied}, but the log ends at ${lastIndex}: they do not belong together, or part of the log is lost`
    )
  }
  if (applied < base.index) {
    const snapshot = await snapshots.latest()
    if (snapshot === undefined || snapshot.base.index < base.index || snapshot.base.index > lastIndex) {
      throw new RaftStartError(
        'state-behind-log',
        `the state is at ${applied}, the log begins after ${base.index}, and no snapshot closes the gap`
      )
    }
    applied = snapshot.base.index
    await stateMachine.restore(applied, storedChunks(snapshots, snapshot))
  }
  for (let from = applied - base.index; from < entries.length; from += SLICE_ENTRIES) {
    const slice = entries.slice(from, from + SLICE_ENTRIES)
    const commands: Command[] = slice
      .filter(({ kind }) => kind === EntryKind.command)
      .map((entry) => ({ index: entry.index, payload: payloadOf(entry) }))
    await stateMachine.apply(commands, slice.at(-1)!.index)
  }
}
