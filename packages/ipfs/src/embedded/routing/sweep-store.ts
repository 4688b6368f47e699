/**
 * Stores the state of the announcer (`announcer.ts`) in the database of the embedded node, so that a sweep can resume
 * after a restart. A sweep is one pass that announces all content to the DHT. Used by `node-routing.ts`.
 */

import { ByteWriter, readWhole } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { BlockStore } from '../store/block-store.ts'

/**
 * The database key of format version 2. A version 1 state, under the key `/announced`, is ignored, because it may mark
 * a sweep as complete that reached only a few servers.
 */
const KEY = '/announced/2'

export interface SweepState {
  /** When the most recent sweep began, in ms since 1970. */
  readonly startedAtMs: number
  /**
   * The progress of the sweep: all keys before this position in the key space have been announced. Equals `POSITIONS`
   * when the sweep is complete.
   */
  readonly position: number
  /** True if another sweep is needed because records are missing from the DHT. */
  readonly isOwed: boolean
  /**
   * True if new pins are waiting to be announced. The queue of those pins exists only in memory, so a restart must make
   * up for it with a sweep.
   */
  readonly hasWaitingPins: boolean
  /** The smallest number of closest servers that a lookup for a record has found since the sweep began, at most 20. */
  readonly fewestServers: number
  /**
   * The announce strategy and the node's addresses at the start of the sweep. A different strategy or a new address
   * requires another sweep.
   */
  readonly basis: readonly string[]
  /** A random sample of the announced multihashes, which the announcer looks up to check its records. */
  readonly sample: readonly Uint8Array[]
}

/**
 * Loads the saved state. Returns undefined if there is none or if it cannot be decoded, since a new sweep then simply
 * replaces it.
 */
export function loadSweep({ db }: LevelDatastore): SweepState | undefined {
  const value = db.getSync(KEY)
  if (value === undefined) return undefined
  return readWhole(value, (reader) => ({
    startedAtMs: reader.varint(),
    position: reader.varint(),
    isOwed: reader.u8() === 1,
    hasWaitingPins: reader.u8() === 1,
    fewestServers: reader.u8(),
    basis: Array.from({ length: reader.count(1) }, () => reader.string()),
    sample: Array.from({ length: reader.count(1) }, () => reader.bytes())
  }))
}

export function saveSweep(blocks: BlockStore, state: SweepState): Promise<void> {
  const writer = new ByteWriter().varint(state.startedAtMs).varint(state.position)
  writer.u8(Number(state.isOwed)).u8(Number(state.hasWaitingPins)).u8(state.fewestServers)
  writer.varint(state.basis.length)
  for (const text of state.basis) writer.string(text)
  writer.varint(state.sample.length)
  for (const multihash of state.sample) writer.bytes(multihash)
  return blocks.commit([{ type: 'put', key: KEY, value: writer.finish() }])
}
