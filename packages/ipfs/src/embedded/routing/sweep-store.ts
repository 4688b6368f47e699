/** Stores the state of the announcer in the database of the embedded node. Used by `node-routing.ts`. */

import { ByteWriter, readWhole } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { BlockStore } from '../store/block-store.ts'

/** Version 1 has the key `/announced`. It is ignored, because it may call a sweep complete that has reached only a few servers. */
const KEY = '/announced/2'

export interface SweepState {
  /** Of the last sweep. */
  readonly startedAtMs: number
  /** All keys before this position were announced. `POSITIONS` after the sweep has reached the end. */
  readonly position: number
  /** Another sweep must follow, because records are missing. */
  readonly isOwed: boolean
  /** New pins wait, and only the memory knows which. */
  readonly hasWaitingPins: boolean
  /** The fewest servers that a lookup for a record has heard of since the sweep began, up to 20. */
  readonly fewestServers: number
  /** The strategy and the addresses at the start of the sweep. */
  readonly basis: readonly string[]
  /** Some of the multihashes that were announced. */
  readonly sample: readonly Uint8Array[]
}

/** Undefined also if the state cannot be read, because a sweep replaces it. */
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
