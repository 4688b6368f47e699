/**
 * Imports the pins that `quorate-service state import` has read. The command runs while the peer is stopped, and a
 * stopped peer cannot change the replicated state. So the command stages the pins in a separate database. When the peer
 * starts, it proposes ordinary commands that make the cluster's pinset equal to the import. This is how the import
 * reaches all members.
 *
 *   import/pins         a database in the format of the state (`state-store.ts`)
 *   import/started-at   the time of the import. Pins that callers made later are kept
 */

import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AbortOptions } from '@quorate/base'
import { exists, syncFolder } from '@quorate/base/disk'
import type { Pin } from '@quorate/client/api'
import { clusterClock } from '@quorate/rules'
import { syncAll } from '../../node/data-folder/move-folder.ts'
import { batchLimits, type Operation } from '../log/ops.ts'
import { cidToBytes, decodePin, encodePin } from '../pins/pin-codec.ts'
import { pinKey } from '../pins/pin-writes.ts'
import { scan } from '../store/level-store.ts'
import { PIN_PREFIX, StateStore, type StoreWrite } from '../store/state-store.ts'

/** The number of pins in one write to the database. */
const WRITE_PINS = 2_000
/** The maximum number of concurrent commands. */
const CONCURRENCY = 8

/**
 * Stores pins in `folder`, replacing any earlier import. If a CID occurs twice, the later pin wins.
 *
 * @returns the number of pins read
 */
export async function stagePins(folder: string, pins: AsyncIterable<readonly Pin[]>, nowMs: number): Promise<number> {
  const partial = `${folder}.tmp`
  await rm(partial, { recursive: true, force: true })
  await mkdir(partial, { mode: 0o700 })
  try {
    const store = await openPins(partial)
    let count = 0
    try {
      let writes: StoreWrite[] = []
      let writing: Promise<void> = Promise.resolve()
      for await (const some of pins) {
        for (const pin of some) writes.push({ key: pinKey(cidToBytes(pin.cid)), value: encodePin(pin) })
        count += some.length
        if (writes.length < WRITE_PINS) continue
        await writing
        writing = store.load(writes)
        writing.catch(() => {})
        writes = []
      }
      await writing
      await store.load(writes)
      await store.flush()
    } finally {
      await store.close()
    }
    await writeFile(join(partial, STARTED_AT), String(nowMs))
    await syncAll(partial)
    await rm(folder, { recursive: true, force: true })
    await rename(partial, folder)
    await syncFolder(join(folder, '..'))
    return count
  } catch (error) {
    await rm(partial, { recursive: true, force: true })
    throw error
  }
}

const STARTED_AT = 'started-at'

export async function openPins(folder: string): Promise<StateStore> {
  const store = await StateStore.open(join(folder, 'pins'), 'pins')
  if (store === undefined)
    throw new Error(`Cannot read the pins in ${folder}: the database is damaged. Run \`state import\` again`)
  return store
}

/** Yields the pins that `stagePins` has stored in `folder`. */
export async function* stagedPins(folder: string, options: AbortOptions = {}): AsyncGenerator<Pin> {
  const store = await openPins(folder)
  try {
    for await (const [, record] of scan(store.store, PIN_PREFIX, options)) yield decodePin(record).pin
  } finally {
    await store.close()
  }
}

export const isStaged = (folder: string): Promise<boolean> => exists(folder)

/** Returns false only if no server has a staged import. See `agent/server/pending-imports.ts`. */
export type MayImport = (options: AbortOptions) => Promise<boolean>

export interface ImportTarget {
  /** Lists the pinset of this peer, sorted by key. The pinset must be up to date. */
  records(options?: AbortOptions): AsyncIterable<[key: string, record: Uint8Array]>
  /** Commits a batch command. It is safe to commit the same command again. */
  commit(operation: Extract<Operation, { kind: 'batch' }>): Promise<void>
}

export interface ImportOutcome {
  readonly pinned: number
  readonly unpinned: number
}

/**
 * Makes the pinset equal to the import in `folder`, then deletes the import. After an interruption, this function must
 * be called again.
 */
export async function commitStagedPins(
  folder: string,
  { records, commit }: ImportTarget,
  options: AbortOptions = {}
): Promise<ImportOutcome> {
  // `state import` recorded the time by the system clock, but pins carry the cluster's time, so the offset is added.
  const startedAtMs = Number(await readFile(join(folder, STARTED_AT), 'utf8')) + clusterClock.offsetMs()
  const store = await openPins(folder)
  const outcome = { pinned: 0, unpinned: 0 }
  try {
    const running = new Set<Promise<void>>()
    const send = async (pins: readonly Uint8Array[], unpins: readonly Uint8Array[]): Promise<void> => {
      if (running.size >= CONCURRENCY) await Promise.race(running)
      const sending = commit({ kind: 'batch', pins, unpins, untilMs: startedAtMs }).then(() => {
        running.delete(sending)
        outcome.pinned += pins.length
        outcome.unpinned += unpins.length
      })
      running.add(sending)
      // This only prevents an unhandled rejection. The next `race`, or the code after the loop, throws the error.
      sending.catch(() => {})
    }
    let pins: Uint8Array[] = []
    let unpins: Uint8Array[] = []
    let bytes = 0
    for await (const { imported, present } of merge(scan(store.store, PIN_PREFIX, options), records(options))) {
      if (present !== undefined && (imported === undefined || !equal(imported, present))) {
        const { pin, cidBytes } = decodePin(present)
        if (pin.timestampMs > startedAtMs) continue
        if (imported === undefined) unpins.push(cidBytes)
      } else if (present !== undefined) continue
      if (imported !== undefined) pins.push(imported)
      bytes += imported?.length ?? 0
      if (pins.length + unpins.length < batchLimits.changes && bytes < batchLimits.bytes) continue
      await send(pins, unpins)
      pins = []
      unpins = []
      bytes = 0
    }
    if (pins.length + unpins.length > 0) await send(pins, unpins)
    await Promise.all(running)
  } finally {
    await store.close()
  }
  await rm(folder, { recursive: true })
  await syncFolder(join(folder, '..'))
  return outcome
}

const equal = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0

interface Pair {
  readonly imported: Uint8Array | undefined
  readonly present: Uint8Array | undefined
}

/** Joins two sequences that are sorted by key. */
async function* merge(
  imported: AsyncIterable<[key: string, record: Uint8Array]>,
  present: AsyncIterable<[key: string, record: Uint8Array]>
): AsyncGenerator<Pair> {
  const [left, right] = [imported[Symbol.asyncIterator](), present[Symbol.asyncIterator]()]
  try {
    let [a, b] = [await left.next(), await right.next()]
    while (a.done !== true || b.done !== true) {
      const order =
        a.done === true ? 1 : b.done === true ? -1 : a.value[0] < b.value[0] ? -1 : a.value[0] > b.value[0] ? 1 : 0
      yield { imported: order <= 0 ? a.value[1] : undefined, present: order >= 0 ? b.value[1] : undefined }
      if (order <= 0) a = await left.next()
      if (order >= 0) b = await right.next()
    }
  } finally {
    await left.return?.()
    await right.return?.()
  }
}
