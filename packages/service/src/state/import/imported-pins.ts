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
import { type AbortOptions, joinSorted } from '@quorate/base'
import { exists, syncFolder } from '@quorate/base/disk'
import type { CidString, Pin } from '@quorate/client/api'
import { clusterClock } from '@quorate/rules'
import { syncAll } from '../../node/data-folder/move-folder.ts'
import { batchLimits, type Operation } from '../log/ops.ts'
import { cidToBytes, decodePin, encodePin } from '../pins/pin-codec.ts'
import { pinKey } from '../pins/pin-writes.ts'
import type { PinsetState } from '../pinset-state.ts'
import { scan } from '../store/level-store.ts'
import { PIN_PREFIX, StateStore, type StoreWrite } from '../store/state-store.ts'
import { hashOfCid } from '../takedown/stored-denial.ts'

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
export async function* stagedPins(folder: string): AsyncGenerator<Pin> {
  await using store = await openPins(folder)
  for await (const [, record] of scan(store.store, PIN_PREFIX)) yield decodePin(record).pin
}

export const isStaged = (folder: string): Promise<boolean> => exists(folder)

/** An import leaves out the pins of erased content. */
export const isErasedIn = ({ denials }: Pick<PinsetState, 'denials'>, cid: CidString): boolean =>
  denials.all.size > 0 && Boolean(denials.all.get(hashOfCid(cid))?.erasedIndex)

/** Returns false only if no server has a staged import. See `agent/server/pending-imports.ts`. */
export type MayImport = (options: AbortOptions) => Promise<boolean>

export interface ImportTarget {
  /** Lists the pinset of this peer, sorted by key. The pinset must be up to date. */
  records(options?: AbortOptions): AsyncIterable<[key: string, record: Uint8Array]>
  /** Commits a batch command. It is safe to commit the same command again. */
  commit(operation: Extract<Operation, { kind: 'batch' }>): Promise<void>
}

/**
 * Makes the pinset equal to the import in `folder`, then deletes the import. After an interruption, this function must
 * be called again.
 */
export async function commitStagedPins(
  folder: string,
  { records, commit }: ImportTarget,
  options: AbortOptions = {}
): Promise<void> {
  // `state import` recorded the time by the system clock, but pins carry the cluster's time, so the offset is added.
  const startedAtMs = Number(await readFile(join(folder, STARTED_AT), 'utf8')) + clusterClock.offsetMs()
  const store = await openPins(folder)
  try {
    const running = new Set<Promise<void>>()
    const send = async (pins: readonly Uint8Array[], unpins: readonly Uint8Array[]): Promise<void> => {
      if (running.size >= CONCURRENCY) await Promise.race(running)
      const sending = commit({ kind: 'batch', pins, unpins, untilMs: startedAtMs }).then(() => {
        running.delete(sending)
      })
      running.add(sending)
      // This only prevents an unhandled rejection. The next `race`, or the code after the loop, throws the error.
      sending.catch(() => {})
    }
    let pins: Uint8Array[] = []
    let unpins: Uint8Array[] = []
    let bytes = 0
    const pairs = joinSorted(scan(store.store, PIN_PREFIX, options), records(options), byKey)
    for await (const [staged, stored] of pairs) {
      const [imported, present] = [staged?.[1], stored?.[1]]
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
}

const byKey = ([a]: [string, Uint8Array], [b]: [string, Uint8Array]): number => (a < b ? -1 : a > b ? 1 : 0)

const equal = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0
