/** Stores the progress of the announcer in the database of the embedded node. Used by `node.ts`. */

import type { LevelDatastore } from 'datastore-level'
import type { BlockStore } from '../store/block-store.ts'
import type { SweepProgress } from './announcer.ts'

const KEY = '/announced'
const TIME_BYTES = 8

export function loadSweep({ db }: LevelDatastore): SweepProgress | undefined {
  const value = db.getSync(KEY)
  if (value === undefined) return undefined
  const nextKey = value.length > TIME_BYTES ? value.slice(TIME_BYTES) : undefined
  return { startedAtMs: new DataView(value.buffer, value.byteOffset).getFloat64(0), nextKey }
}

export async function saveSweep(blocks: BlockStore, { startedAtMs, nextKey }: SweepProgress): Promise<void> {
  const time = Buffer.alloc(TIME_BYTES)
  time.writeDoubleBE(startedAtMs)
  await blocks.commit([{ type: 'put', key: KEY, value: Buffer.concat([time, nextKey ?? Buffer.alloc(0)]) }])
}
