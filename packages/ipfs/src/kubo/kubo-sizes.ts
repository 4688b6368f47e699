/**
 * Measures and caches the sizes of the pins in a Kubo daemon. Kubo does not store these sizes, and has to read every
 * block of a pin to measure it. Each pin is therefore measured once, after it is created, and the result is saved in a
 * LevelDB database. That database is only a cache: writes are not synced to disk, and it is rebuilt if it is damaged.
 */

import { rm } from 'node:fs/promises'
import { type AbortOptions, BoundedMap, pauseOrThrow } from '@quorate/base'
import { isDamage } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import type { HeldPins, IpfsConnector, LargestQuery, PinMeasuring, PinSizes } from '../connector.ts'
import { IpfsRequestError } from '../errors.ts'
import { deleteSize, pinOfSizeId, SizeTable, sizeIdOf } from '../sizes/size-table.ts'
import { SizeWorker } from '../sizes/size-worker.ts'
import type { CidString, PinRoot } from '../types.ts'
import type { KuboRpc } from './rpc.ts'

/**
 * While new pins are being added, the worker pauses after each measurement for this many times the duration of that
 * measurement, up to `MAX_REST_MS`. A measurement of 1 second is followed by a pause of 9 seconds.
 */
const REST_FACTOR = 9
const MAX_REST_MS = 60_000
/** Kubo is considered busy with new pins for this long after a pin was added. */
const BUSY_MS = 400
/** The timeout for measuring one pin. It is long because Kubo sends nothing until it has read the whole DAG. */
const MEASURE_TIMEOUT_MS = 24 * 3_600_000

export interface KuboSizesComponents {
  readonly rpc: KuboRpc
  readonly pinLsCid: IpfsConnector['pinLsCid']
}

export class KuboSizes implements PinSizes {
  readonly #parts: KuboSizesComponents
  #open: { readonly database: LevelDatastore; readonly table: SizeTable } | undefined
  #worker: SizeWorker | undefined
  /** The sizes of new pins of a single block, which need no call to Kubo. */
  readonly #known = new BoundedMap<CidString, number>(4096)
  #pinnedAtMs = Number.NEGATIVE_INFINITY
  #workedMs = 0

  constructor(components: KuboSizesComponents) {
    this.#parts = components
  }

  /** Creates the background worker that measures the pins. See `KuboFeatures.measurePins`. */
  worker(folder: string, held: HeldPins): PinMeasuring {
    const open = async () => (this.#open ??= await openCache(folder))
    /**
     * Runs an operation on the cache. If the operation fails, the cache is closed, so that the worker's retry opens it
     * again. A damaged cache is also deleted.
     */
    const withCache = async <T>(use: (cache: Awaited<ReturnType<typeof open>>) => Promise<T>): Promise<T> => {
      try {
        return await use(await open())
      } catch (error) {
        await this.#close()
        if (!isDamage(error)) throw error
        await rm(folder, { recursive: true, force: true })
        worker.rescan()
        throw error
      }
    }
    const worker: SizeWorker = new SizeWorker({
      table: { get: (ids) => withCache(({ table }) => table.get(ids)) },
      async *pins(after, signal) {
        await open()
        for await (const pins of held(after && pinOfSizeId(after).cid.toString(), signal)) yield pins.map(sizeIdOf)
      },
      measure: (id, signal) => this.#measure(id, signal),
      save: (changes) => withCache(({ database }) => database.db.batch([...changes])),
      pause: (signal) => this.#rest(signal)
    })
    this.#worker = worker
    return {
      start: () => worker.start(),
      rescan: () => worker.rescan(),
      status: () => worker.status(),
      stop: async () => {
        await worker.stop()
        await this.#close()
      }
    }
  }

  /** @param bytes - the size of the pin, if the caller knows it */
  onPinned(pin: PinRoot, bytes?: number): void {
    if (bytes !== undefined) this.#known.set(pin.cid, bytes)
    this.#pinnedAtMs = performance.now()
    this.#worker?.add(sizeIdOf(pin))
  }

  /** Removes the cached size of a pin. Errors are ignored, because a leftover size does no harm. */
  async onUnpinned(cid: CidString): Promise<void> {
    this.#known.delete(cid)
    const changes = (['recursive', 'direct'] as const).map((mode) => deleteSize(sizeIdOf({ cid, mode })))
    await this.#open?.database.db.batch(changes).catch(() => undefined)
  }

  async get(pins: readonly PinRoot[]): ReturnType<PinSizes['get']> {
    return (await this.#open?.table.get(pins.map(sizeIdOf))) ?? pins.map(() => undefined)
  }

  async largest({ limit, after }: LargestQuery, options?: AbortOptions): ReturnType<PinSizes['largest']> {
    const isComplete = this.#worker?.isComplete === true
    return { pins: (await this.#open?.table.largest(limit, after, options?.signal)) ?? [], isComplete }
  }

  async #close(): Promise<void> {
    const open = this.#open
    this.#open = undefined
    await open?.database.close()
  }

  async #rest(signal: AbortSignal): Promise<void> {
    const restMs = Math.min(MAX_REST_MS, REST_FACTOR * this.#workedMs)
    this.#workedMs = 0
    if (restMs > 0 && performance.now() - this.#pinnedAtMs < BUSY_MS) await pauseOrThrow(restMs, signal)
  }

  async #measure(id: string, signal: AbortSignal): Promise<number | undefined> {
    const { cid: root, mode } = pinOfSizeId(id)
    const cid = root.toString()
    const known = this.#known.get(cid)
    if (this.#known.delete(cid)) return known
    const beganMs = performance.now()
    const pinned = await this.#parts.pinLsCid(cid, { signal })
    if (pinned !== 'recursive' && pinned !== mode) return undefined
    const call = { args: [cid], signal, timeoutMs: MEASURE_TIMEOUT_MS }
    const { TotalSize, Size, DagStats } =
      mode === 'direct'
        ? await this.#parts.rpc.object('block/stat', { ...call, params: { offline: 'true' } })
        : await this.#parts.rpc.object('dag/stat', { ...call, params: { offline: 'true', progress: 'false' } })
    this.#workedMs = performance.now() - beganMs
    // Kubo omits `TotalSize` from its response if the value is 0.
    const bytes = TotalSize ?? Size ?? (Array.isArray(DagStats) ? 0 : undefined)
    if (Number.isSafeInteger(bytes) && (bytes as number) >= 0) return bytes as number
    throw new IpfsRequestError(`Kubo answered without a valid size of ${cid}: ${String(bytes).slice(0, 80)}`)
  }
}

async function openCache(folder: string): Promise<{ database: LevelDatastore; table: SizeTable }> {
  const open = async () => {
    const database = new LevelDatastore(folder)
    await database.open()
    return { database, table: new SizeTable(database) }
  }
  return await open().catch(async (error: unknown) => {
    if (!isDamage(error)) throw error
    await rm(folder, { recursive: true, force: true })
    return await open()
  })
}
