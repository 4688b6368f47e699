/**
 * Makes snapshots for peers whose missing entries are no longer in the log, serves them, and fetches the leader's
 * snapshot when this node needs one. It makes and fetches one at a time, through `SnapshotStore` and the transport's
 * bulk protocol. Used by `snapshot-exchange.ts` and `peer-services.ts`.
 */

import { crc32 } from 'node:zlib'
import { backoffMs } from '@quorate/base'
import { StorageFailedError } from '@quorate/base/disk'
import type { RaftLogger } from '../api.ts'
import type { Index, LogBase, NodeId } from '../core/types.ts'
import { SnapshotTransferError } from '../errors.ts'
import type {
  Clock,
  SnapshotManifest,
  SnapshotStore,
  SnapshotWriter,
  StateMachine,
  StateSnapshot,
  Transport
} from '../ports.ts'
import { isSystemFailure } from '../storage/errors.ts'
import { delay } from './clock.ts'

/** The most bytes of a snapshot in flight to this node. More would delay consensus messages. */
const MAX_INFLIGHT_BYTES = 1024 * 1024
/** The most chunks in flight, however small they are. The transport allows more calls to one peer than this. */
const MAX_INFLIGHT_CHUNKS = 8
/**
 * How long a source that is no longer the leader may be silent. This node accepts no entries until the transfer ends.
 */
const DEPOSED_SOURCE_PATIENCE_MS = 2000
/** Tries for one chunk before the transfer fails. The next transfer continues where this one ended. */
const MAX_TRIES = 5
const FIRST_RETRY_MS = 50
/**
 * Making a snapshot reads the whole state, and replaces one that others may be fetching. So for a peer that asks by
 * itself, this node makes a new one only after a pause: this many times the duration of the last one, but at least a
 * fixed time.
 */
const REST_FACTOR = 4
const LEAST_REST_MS = 1000

export interface SnapshotterInit {
  readonly store: SnapshotStore
  readonly transport: Transport
  readonly stateMachine: Pick<StateMachine<unknown>, 'snapshot'>
  readonly clock: Clock
  readonly logger: RaftLogger | undefined
  /** Runs a task between two calls to the state machine. */
  readonly exclusive: <T>(task: () => Promise<T>) => Promise<T>
  /** The base that a snapshot at `index` needs. Undefined if the log no longer contains that index. */
  readonly baseAt: (index: Index) => LogBase | undefined
}

/** The chunks of a stored snapshot, in order. */
export async function* storedChunks(store: SnapshotStore, manifest: SnapshotManifest): AsyncGenerator<Uint8Array> {
  for (let chunk = 0; chunk < manifest.chunks.length; chunk++) yield await store.readChunk(manifest, chunk)
}

/**
 * Replaces the state by a stored snapshot. If the snapshot cannot be restored, the state is unchanged. The snapshot is
 * then deleted, so that the next start does not use it either, unless the system has failed and the snapshot may be
 * sound.
 *
 * @throws the error of the state machine
 */
export async function restoreFrom(
  store: SnapshotStore,
  manifest: SnapshotManifest,
  stateMachine: Pick<StateMachine<unknown>, 'restore'>
): Promise<void> {
  try {
    await stateMachine.restore(manifest.base.index, storedChunks(store, manifest))
  } catch (error) {
    if (!isSystemFailure(error)) await store.discard?.(manifest)
    throw error
  }
}

const sameBase = (a: LogBase, b: LogBase): boolean => a.index === b.index && a.term === b.term && a.chain === b.chain

/** The peer from which a snapshot is being fetched. */
interface Source {
  readonly from: NodeId
  readonly gone: AbortController
  /** The number of answers that have arrived. */
  answers: number
  /**
   * Stops the timer that ends the transfer if a source that is no longer the leader stops sending. Undefined while the
   * source is the leader.
   */
  endWatch: (() => void) | undefined
}

export class Snapshotter {
  readonly #init: SnapshotterInit
  readonly #stopped = new AbortController()
  #making: Promise<LogBase> | undefined
  /** Until this time no new snapshot is made for a peer that requests one. */
  #restUntilMs = Number.NEGATIVE_INFINITY
  /** The snapshot that peers are fetching. Keeping it avoids reading its manifest for each chunk. */
  #served: SnapshotManifest | undefined
  #fetching: Promise<unknown> | undefined
  #source: Source | undefined

  constructor(init: SnapshotterInit) {
    this.#init = init
  }

  /**
   * Returns the base of a snapshot from which a peer can continue with this log. It is a stored one, or a new one that
   * all callers share.
   */
  async offer(): Promise<LogBase> {
    return await this.#share(0)
  }

  /**
   * Like `offer`, but at or past `atLeast`, for a peer that asks by itself. Because it may ask often, a new snapshot is
   * made only now and then.
   *
   * @throws {SnapshotTransferError} when the state is not that far yet, or the last snapshot is too recent. The peer
   *   may ask again.
   */
  async offerPast(atLeast: Index): Promise<LogBase> {
    const resting = this.#making === undefined && this.#init.clock.now() < this.#restUntilMs
    const base = await (resting ? this.#stored(atLeast) : this.#share(atLeast))
    if (base === undefined) {
      throw new SnapshotTransferError(
        `This node has no snapshot at or past ${atLeast}, and made the last one a moment ago`
      )
    }
    if (base.index < atLeast) {
      throw new SnapshotTransferError(
        `The state of this node is at ${base.index}, but a snapshot at or past ${atLeast} is needed`
      )
    }
    return base
  }

  #share(atLeast: Index): Promise<LogBase> {
    this.#making ??= this.#offer(atLeast).finally(() => {
      this.#making = undefined
    })
    return this.#making
  }

  async #offer(atLeast: Index): Promise<LogBase> {
    const { store, clock } = this.#init
    const stored = await this.#stored(atLeast)
    if (stored !== undefined) return stored
    const sinceMs = clock.now()
    try {
      const manifest = await this.#make()
      await store.prune()
      return manifest.base
    } finally {
      const nowMs = clock.now()
      this.#restUntilMs = nowMs + Math.max(REST_FACTOR * (nowMs - sinceMs), LEAST_REST_MS)
    }
  }

  /** The newest stored snapshot, if it is at or past `atLeast` and the log continues from it. */
  async #stored(atLeast: Index): Promise<LogBase | undefined> {
    const { store, baseAt } = this.#init
    const latest = await store.latest()
    if (latest === undefined || latest.base.index < atLeast) return undefined
    return connects(latest.base, baseAt(latest.base.index)) ? latest.base : undefined
  }

  async #make(): Promise<SnapshotManifest> {
    const { store, stateMachine, exclusive, baseAt } = this.#init
    // Reads the base before the state changes, because the log may be compacted past it later.
    const { state, base } = await exclusive(async () => {
      const made = await stateMachine.snapshot()
      return { state: made, base: baseAt(made.index) }
    })
    try {
      if (base === undefined) throw new Error(`The log does not reach ${state.index}, the index of the state`)
      return await this.#write(await store.create(base), state)
    } finally {
      await state.close()
    }
  }

  async #write(writer: SnapshotWriter, state: StateSnapshot): Promise<SnapshotManifest> {
    try {
      const { signal } = this.#stopped
      for await (const chunk of state.chunks(signal)) {
        signal.throwIfAborted()
        await writer.write(chunk)
      }
      return await writer.commit()
    } catch (error) {
      await writer.abort({ keep: false }).catch(() => {})
      throw error
    }
  }

  async serveManifest(base: LogBase): Promise<SnapshotManifest> {
    if (this.#served === undefined || !sameBase(this.#served.base, base)) this.#served = await this.#init.store.latest()
    if (this.#served === undefined || !sameBase(this.#served.base, base)) {
      throw new SnapshotTransferError(`This node has no snapshot at ${base.index}`)
    }
    return this.#served
  }

  async serveChunk(snapshotId: string, chunk: number): Promise<Uint8Array> {
    const { store } = this.#init
    const served = this.#served?.id === snapshotId ? this.#served : await store.open(snapshotId)
    if (served === undefined) throw new SnapshotTransferError(`This node has no snapshot ${snapshotId}`)
    if (chunk >= served.chunks.length) {
      throw new SnapshotTransferError(
        `Snapshot ${snapshotId} has ${served.chunks.length} chunks, but chunk ${chunk} was requested`
      )
    }
    try {
      return await store.readChunk(served, chunk)
    } catch (error) {
      // No peer could ever fetch the damaged snapshot. The next one that asks gets another.
      if (error instanceof Error && error.name === 'SnapshotDamagedError') await this.#discard(served)
      throw error
    }
  }

  async #discard(damaged: SnapshotManifest): Promise<void> {
    this.#init.logger?.warn(`The snapshot at ${damaged.base.index} is damaged and will be deleted`)
    if (this.#served?.id === damaged.id) this.#served = undefined
    await this.#init.store.discard?.(damaged)
  }

  /**
   * Fetches the snapshot at `base` and makes it durable. Does not fetch chunks again that an earlier try has stored.
   *
   * @throws {SnapshotTransferError} or an error of the transport
   */
  fetch(from: NodeId, base: LogBase): Promise<SnapshotManifest> {
    const fetching = this.#fetch(from, base)
    this.#fetching = fetching.catch(() => {})
    return fetching
  }

  async #fetch(from: NodeId, base: LogBase): Promise<SnapshotManifest> {
    const source: Source = { from, gone: new AbortController(), answers: 0, endWatch: undefined }
    this.#source = source
    try {
      return await this.#fetchFrom(source, base)
    } finally {
      this.#source = undefined
      source.endWatch?.()
    }
  }

  async #fetchFrom(source: Source, base: LogBase): Promise<SnapshotManifest> {
    const { store, transport, logger } = this.#init
    const { from } = source
    const signal = AbortSignal.any([this.#stopped.signal, source.gone.signal])
    const own = await store.latest().catch((error: unknown) => {
      throw new StorageFailedError('Could not look for snapshots on this node', error)
    })
    if (own !== undefined && sameBase(own.base, base)) return own
    const manifest = await this.#persistently(() => transport.fetchManifest(from, base, signal), signal)
    source.answers++
    if (!sameBase(manifest.base, base)) {
      throw new SnapshotTransferError(
        `${from} offered a snapshot at ${base.index}, but its manifest is of one at ${manifest.base.index}`
      )
    }
    const writer = await store.receive(manifest)
    logger?.info(
      `Fetching the snapshot at ${base.index} from ${from}: ${manifest.totalBytes} bytes, ${writer.resumedChunks} of ${manifest.chunks.length} chunks are already stored`
    )
    try {
      await this.#fetchChunks(source, signal, manifest, writer)
      return await writer.commit()
    } catch (error) {
      await writer.abort({ keep: true }).catch(() => {})
      throw error
    }
  }

  /** Keeps as many chunks under way as fit the bound, and writes them in order. */
  async #fetchChunks(
    source: Source,
    signal: AbortSignal,
    manifest: SnapshotManifest,
    writer: SnapshotWriter
  ): Promise<void> {
    const { chunks } = manifest
    const inflight: Promise<Uint8Array>[] = []
    let bytes = 0
    let next = writer.resumedChunks
    for (let chunk = writer.resumedChunks; chunk < chunks.length; chunk++) {
      while (next < chunks.length && inflight.length < MAX_INFLIGHT_CHUNKS) {
        if (inflight.length > 0 && bytes + chunks[next]!.bytes > MAX_INFLIGHT_BYTES) break
        const fetched = this.#fetchChunk(source.from, signal, manifest, next)
        // The promise is awaited below. Until then, a rejection must not count as unhandled.
        fetched.catch(() => {})
        inflight.push(fetched)
        bytes += chunks[next]!.bytes
        next++
      }
      const arrived = await inflight.shift()!
      source.answers++
      await writer.write(arrived)
      bytes -= chunks[chunk]!.bytes
    }
  }

  #fetchChunk(from: NodeId, signal: AbortSignal, manifest: SnapshotManifest, chunk: number): Promise<Uint8Array> {
    const expected = manifest.chunks[chunk]!
    return this.#persistently(async () => {
      const bytes = await this.#init.transport.fetchChunk(from, manifest.id, chunk, signal)
      if (bytes.length !== expected.bytes || crc32(bytes) !== expected.crc32) {
        throw new SnapshotTransferError(`Chunk ${chunk} of snapshot ${manifest.id} does not match its manifest`)
      }
      return bytes
    }, signal)
  }

  /** The link to `peer` broke. Ends a transfer from it; the chunks received so far stay for the next try. */
  peerLost(peer: NodeId): void {
    if (this.#source?.from === peer) this.#source.gone.abort(new SnapshotTransferError(`The link to ${peer} broke`))
  }

  /**
   * `leader` is the new leader. A source that no longer leads may continue only while it sends. It may be dead, and a
   * majority may need this node, which accepts no entries before the transfer is over.
   */
  leaderIs(leader: NodeId): void {
    const source = this.#source
    if (source === undefined) return
    if (source.from === leader) {
      source.endWatch?.()
      source.endWatch = undefined
    } else if (source.endWatch === undefined) {
      this.#watch(source)
    }
  }

  #watch(source: Source): void {
    const seen = source.answers
    source.endWatch = this.#init.clock.after(DEPOSED_SOURCE_PATIENCE_MS, () => {
      if (source.answers > seen) this.#watch(source)
      else source.gone.abort(new SnapshotTransferError(`${source.from} is no longer the leader, and sends nothing`))
    })
  }

  async #persistently<T>(attempt: () => Promise<T>, signal: AbortSignal): Promise<T> {
    for (let tries = 1; ; tries++) {
      try {
        return await attempt()
      } catch (error) {
        if (tries === MAX_TRIES || signal.aborted) throw error
        await delay(this.#init.clock, backoffMs(FIRST_RETRY_MS, Number.POSITIVE_INFINITY, tries - 1), signal)
        signal.throwIfAborted()
      }
    }
  }

  /** Stops the current snapshot and transfer. */
  async stop(): Promise<void> {
    this.#stopped.abort(new Error('the node is stopped'))
    await Promise.all([this.#making?.catch(() => {}), this.#fetching])
  }
}

/** Whether the log continues from a snapshot at `base`. `there` is the log's own base at that index. */
const connects = (base: LogBase, there: LogBase | undefined): boolean => there !== undefined && sameBase(base, there)
