/**
 * Sends the blocks of a write to its holders, which answer when they have leased it (`connector/leases.ts`). This file
 * has both sides of the call `lease` of the block protocol.
 *
 * A request has the number of leases, the leases, and a batch of blocks. The response has a number for each lease: the
 * size of its content plus one, or 0 if it was not granted. Writes that wait for the same node share a request. The
 * call `lease-public` is the same for the versions of public trees.
 */

import { ByteReader, ByteWriter, CallGroups, Deadline, Semaphore, untilAborted } from '@quorate/base'
import type { Lease, Leased, LeaseRequest } from '../../connector.ts'
import { decodeRecords, type ReceivedRecord } from '../exchange/block-frames.ts'
import type { Network } from '../network/network.ts'
import { type BlockBatch, recordsOf } from '../receiving/block-batches.ts'
import type { Uploads } from '../receiving/uploads.ts'
import { readLease, writeLease } from '../store/lease-store.ts'
import type { Pinner } from './pinner.ts'

const REQUEST = { maxItems: 64, maxBytes: 1024 * 1024 } as const
/** A write has a root, and may have an outer root. */
const MAX_LEASES = 2 * REQUEST.maxItems
/** The size that each block adds to a request beside its bytes. It keeps the number of blocks below `MAX_RECORDS`. */
const BLOCK_BYTES = 512
const CONCURRENT_CALLS = 4
/** A node that has this many bytes waiting is left out. It fetches the blocks when it pins them. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024
/** How long a holder tries to complete a write. A holder that is far behind catches up through its pins instead. */
const GRANT_MS = 2000
/** How long a writer waits for an answer, in addition to four round trips. */
const ANSWER_MS = 3000

export type BatchedRequest = Omit<LeaseRequest, 'blocks'> & { readonly batches: readonly BlockBatch[] }

interface Write {
  readonly leases: readonly Lease[]
  readonly records: readonly ReceivedRecord[]
  readonly bytes: number
}

/** The sizes of the roots of one write, each undefined if its lease was not granted. */
type Sizes = readonly (number | undefined)[]

export interface LeasingComponents {
  readonly uploads: Pick<Uploads, 'keep' | 'receipts'>
  readonly pinner: Pick<Pinner, 'lease'>
  readonly network: () => Pick<Network, 'askLease' | 'roundTripMs' | 'messageBytes'>
  /** Aborts when the node stops. */
  readonly stopped: AbortSignal
}

export class Leasing {
  readonly #parts: LeasingComponents
  /** The nodes for which writes are waiting, with the public writes apart. */
  readonly #targets = new Map<string, { readonly groups: CallGroups<Write, Map<Write, Sizes>>; bytes: number }>()

  constructor(components: LeasingComponents) {
    this.#parts = components
  }

  /** Implements `LeaseFeatures.request`. */
  async request(request: BatchedRequest, signal: AbortSignal): Promise<Leased | undefined> {
    const { leases, batches, nodes, count, isPublic = false } = request
    const records = batches.flatMap(recordsOf)
    const bytes = records.reduce((sum, { bytes }) => sum + bytes!.length + BLOCK_BYTES, BLOCK_BYTES)
    const isHashed = batches.every((batch) => batch.isHashed)
    // This node stores the blocks even if it is no holder, because the next change of a tree reads them.
    const own = this.#grant(nodes.includes('') ? leases : [], records, isPublic, isHashed)
    const answered = Promise.withResolvers<Leased | undefined>()
    const granted: string[] = []
    let spare = nodes.length - count
    for (const node of nodes) {
      void (node === '' ? own : this.#ask(node, isPublic, { leases, records, bytes })).then((sizes) => {
        if (sizes.length < leases.length || sizes.includes(undefined)) spare--
        else if (granted.push(node) === count) answered.resolve({ nodes: [...granted], sizes: sizes as number[] })
        if (spare < 0) answered.resolve(undefined)
      })
    }
    return spare < 0 || count < 1 ? undefined : await untilAborted(answered.promise, signal)
  }

  /** Answers the call `lease`. @throws if the request is malformed */
  async answer(request: Uint8Array, isPublic = false): Promise<Uint8Array> {
    const reader = new ByteReader(request)
    const length = reader.varint()
    if (length > MAX_LEASES) throw new RangeError(`a request may have ${MAX_LEASES} leases, not ${length}`)
    const leases = Array.from({ length }, () => readLease(reader))
    const sizes = await this.#grant(
      leases,
      decodeRecords(request.subarray(request.length - reader.remaining)),
      isPublic
    )
    return sizes.reduce((writer, size) => writer.varint((size ?? -1) + 1), new ByteWriter()).finish()
  }

  /** Never rejects. The writer learns why a lease has failed when it waits for an ordinary pin instead. */
  async #grant(
    leases: readonly Lease[],
    records: readonly ReceivedRecord[],
    isPublic: boolean,
    isHashed = false
  ): Promise<Sizes> {
    const { uploads, pinner, stopped } = this.#parts
    using deadline = new Deadline(GRANT_MS, stopped)
    const receipt = uploads.receipts.open()
    // A version of a tree is pinned by its difference, which has no use for the noted links.
    const isOfTree = leases.every(({ lineage }) => lineage !== '')
    if (isOfTree) uploads.receipts.distrust(receipt)
    try {
      await uploads.keep(records, receipt, { isHashed, isUrgent: isOfTree, ifFull: () => undefined })
      const grant = (lease: Lease) => pinner.lease(lease, !isPublic && lease.lineage !== '', deadline.signal)
      return await Promise.all(leases.map((lease) => grant(lease).catch(() => undefined)))
    } catch {
      return leases.map(() => undefined)
    } finally {
      uploads.receipts.close(receipt)
    }
  }

  /** Never rejects. */
  async #ask(node: string, isPublic: boolean, write: Write): Promise<Sizes> {
    const { network, stopped } = this.#parts
    const key = `${node} ${isPublic}`
    const target = this.#targets.getOrInsertComputed(key, () => ({ groups: this.#groupsFor(node, isPublic), bytes: 0 }))
    if (target.bytes >= MAX_WAITING_BYTES) return []
    target.bytes += write.bytes
    using deadline = new Deadline(ANSWER_MS + 4 * network().roundTripMs(node), stopped)
    const answers = await target.groups.add(write, deadline.signal).catch(() => undefined)
    target.bytes -= write.bytes
    if (target.bytes === 0) this.#targets.delete(key)
    return answers?.get(write) ?? []
  }

  #groupsFor(node: string, isPublic: boolean): CallGroups<Write, Map<Write, Sizes>> {
    const calls = new Semaphore(CONCURRENT_CALLS)
    const send = async (writes: readonly Write[], signal: AbortSignal): Promise<Map<Write, Sizes>> => {
      signal.throwIfAborted()
      const leases = writes.flatMap((write) => write.leases)
      const head = leases.reduce(writeLease, new ByteWriter().varint(leases.length)).finish()
      const batch = writes.flatMap(({ records }) => records.flatMap(({ parts }) => parts))
      const reader = new ByteReader(await this.#parts.network().askLease(node, [head, ...batch], signal, isPublic))
      const sizeOf = (plusOne: number): number | undefined => (plusOne === 0 ? undefined : plusOne - 1)
      return new Map(writes.map((write) => [write, write.leases.map(() => sizeOf(reader.varint()))]))
    }
    const maxBytes = Math.min(REQUEST.maxBytes, this.#parts.network().messageBytes(node))
    const limits = { ...REQUEST, maxBytes, bytesOf: ({ bytes }: Write) => bytes }
    return new CallGroups((writes, signal) => calls.run(() => send(writes(), signal)), limits)
  }
}
