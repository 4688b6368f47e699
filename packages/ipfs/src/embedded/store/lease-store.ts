/**
 * Stores the leases of the embedded node (`connector/leases.ts`) in the index, under `/lease/` and the CID. A lease is
 * written in the same batch as its pin, but it protects the blocks by itself, because an earlier request to unpin the
 * same CID may still be on its way.
 */

import { ByteReader, ByteWriter, orUndefined, Wakeup } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { Lease, LeaseEnd, StoredLease } from '../../connector.ts'
import { parseCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { CidString } from '../../types.ts'
import type { Change } from './block-index.ts'
import type { PinStore, StoredPin } from './pin-store.ts'

const PREFIX = '/lease/'
const PREFIX_END = '/lease0'
/** Leases last a few seconds, so only a node that cannot reach a leader has this many. They take about 20 MB. */
const MAX_LEASES = 50_000
const MAX_LINEAGE_LENGTH = 64
/** How long a deletion waits for the leases to end. After that, it keeps their content. */
const END_MS = 5000

type Held = Omit<StoredLease, 'isPinned' | 'isPublic'>

export const writeLease = (writer: ByteWriter, { cid, fence, lineage, timestampMs }: Lease): ByteWriter =>
  writer.string(cid).varint(fence).string(lineage).varint(Math.floor(timestampMs))

/** @throws if the bytes are not a lease */
export function readLease(reader: ByteReader): Lease {
  const lease = { cid: reader.string(), fence: reader.varint(), lineage: reader.string(), timestampMs: reader.varint() }
  if (lease.lineage.length > MAX_LINEAGE_LENGTH) throw new RangeError('the lineage of a lease is too long')
  return { ...lease, cid: parseCid(lease.cid).toString() }
}

export interface LeaseStoreComponents {
  readonly database: LevelDatastore
  readonly pins: PinStore
  /** See `Embedder.onLease`. */
  readonly onLease: () => Promise<string | undefined>
}

export class LeaseStore {
  readonly #parts: LeaseStoreComponents
  readonly #leases = new Map<CidString, Held>()
  readonly #ended = new Wakeup()
  #serial = 0
  /** The answer of `onLease`. It is forgotten when the embedder has seen an empty list, and has stopped looking. */
  #watched: Promise<string | undefined> | undefined

  constructor(components: LeaseStoreComponents) {
    this.#parts = components
  }

  async open(): Promise<void> {
    for await (const value of this.#parts.database.db.values({ gt: PREFIX, lt: PREFIX_END })) {
      const reader = new ByteReader(value)
      // The check of the index reports damage. The pin stays in any case.
      const lease = orUndefined(() => ({ ...readLease(reader), pinnedFor: reader.string(), serial: ++this.#serial }))
      if (lease !== undefined) this.#leases.set(lease.cid, lease)
    }
  }

  /**
   * Prepares a lease.
   *
   * @returns a function that begins the lease, and returns the change to write together with the pin
   * @throws {IpfsRequestError} if this node grants no leases at the moment
   */
  async prepare(lease: Lease): Promise<() => Change> {
    const pinnedFor = this.#leases.size < MAX_LEASES ? await this.#watch() : undefined
    if (pinnedFor === undefined) throw new IpfsRequestError('this node grants no leases at the moment')
    return () => {
      const [earlier, mode] = [this.#leases.get(lease.cid), this.#parts.pins.get(parseCid(lease.cid))]
      // If the write failed, nothing would make the pin direct again.
      if (mode === 'direct') throw new IpfsRequestError(`${lease.cid} has a direct pin on this node`)
      const held = {
        ...(earlier?.lineage && !lease.lineage ? earlier : lease),
        fence: Math.max(lease.fence, earlier?.fence ?? 0),
        pinnedFor: mode === undefined ? pinnedFor : (earlier?.pinnedFor ?? ''),
        serial: ++this.#serial
      }
      this.#leases.set(lease.cid, held)
      void this.#watch()
      const value = writeLease(new ByteWriter(), held).string(held.pinnedFor).finish()
      return { type: 'put', key: PREFIX + lease.cid, value }
    }
  }

  async #watch(): Promise<string | undefined> {
    this.#watched ??= this.#parts.onLease()
    const answer = await this.#watched
    if (answer === undefined) this.#watched = undefined
    return answer
  }

  /** Implements `LeaseFeatures.list`. */
  list(cids?: readonly CidString[]): StoredLease[] {
    if (cids === undefined && this.#leases.size === 0) this.#watched = undefined
    const leases = cids?.flatMap((cid) => this.#leases.get(cid) ?? []) ?? [...this.#leases.values()]
    const { pins } = this.#parts
    return leases.map((lease) => {
      const root = parseCid(lease.cid)
      return { ...lease, isPinned: pins.get(root) === 'recursive', isPublic: pins.isPublic(root) }
    })
  }

  /** The content that a garbage collection must keep. */
  roots(): StoredPin[] {
    return Array.from(this.#leases.keys(), (cid) => ({ cid: parseCid(cid), mode: 'recursive' }))
  }

  /** Implements `LeaseFeatures.end`. @param commit - writes changes to the index */
  async end(ends: readonly LeaseEnd[], commit: (changes: readonly Change[]) => Promise<void>): Promise<void> {
    const isCurrent = ({ cid, serial }: LeaseEnd): boolean => this.#leases.get(cid)?.serial === serial
    await Promise.all(
      ends.filter(isCurrent).map(({ cid, unpins }) => {
        const changes = [{ type: 'del', key: PREFIX + cid }] as const
        return unpins ? this.#parts.pins.delete(parseCid(cid), changes) : commit(changes)
      })
    )
    for (const { cid } of ends.filter(isCurrent)) this.#leases.delete(cid)
    this.#ended.wake()
  }

  /** Waits a few seconds for the present leases to end, so that a deletion can free what they have kept. */
  async whenEnded(signal: AbortSignal): Promise<void> {
    const [last, endMs] = [this.#serial, performance.now() + END_MS]
    while (this.#leases.values().some(({ serial }) => serial <= last) && performance.now() < endMs) {
      await this.#ended.wait(endMs - performance.now(), signal)
      signal.throwIfAborted()
    }
  }
}
