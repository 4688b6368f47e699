/**
 * The pinset on a server (step 3 of `docs/design/architecture.md`): validates each request, compares it with the existing pin, chooses the peers, and
 * commits the pin through consensus. Reads use the local state of the server.
 */

import type { AbortOptions } from '@quorate/base'
import {
  type CidString,
  ConsensusUnavailableError,
  checkPin,
  type PeerIdString,
  type Pin,
  PinNotFoundError,
  type PinOptions,
  type PinPage,
  type PinSearch
} from '@quorate/client/api'
import type { PinsWriteOptions, WriteOptions } from '../../consensus/raft-consensus.ts'
import type {
  PinPart,
  Pins,
  PinsetListener,
  PinsetReader,
  PinsetRequest,
  ReadConsistency,
  RemovalOptions
} from '../../ports.ts'
import type { ChangeFeed } from '../../state/change-feed.ts'
import { encodePin } from '../../state/pin-codec.ts'
import { isManaged } from '../../state/series.ts'
import {
  isEverywhere,
  mergeOptions,
  neededBy,
  preparePin,
  prepareUpdate,
  type ReplicationDefaults,
  rootOf
} from './pin-request.ts'

/** Chooses the peers for a pin that is not held by every peer. */
export type AllocatePin = (request: {
  readonly pin: Pin
  readonly existing: Pin | undefined
  readonly userAllocations: readonly PeerIdString[]
  /** The minimum of the pin, if `pin` has a lower one to get whatever is available. */
  readonly wantedMin?: number
}) => readonly PeerIdString[]

export interface LocalPinsComponents {
  readonly consensus: {
    /** Resolves once the pin is committed and applied on this node. */
    logPin(pin: Pin, options?: WriteOptions): Promise<void>
    /** The same for many pins, as `encodePin` writes them. */
    logPins(pins: readonly Uint8Array[], options?: PinsWriteOptions): Promise<void>
    logUnpin(cid: CidString, options?: WriteOptions & RemovalOptions): Promise<Pin>
    logProtection(cid: CidString, isProtected: boolean, options?: WriteOptions): Promise<void>
    readBarrier(options?: AbortOptions): Promise<void>
  }
  readonly state: PinsetReader & Pick<Pins, 'search'>
  readonly changes: Pick<ChangeFeed, 'follow'>
  readonly allocate: AllocatePin
}

export interface LocalPinsInit {
  readonly replication: ReplicationDefaults
  /** How long a read waits for a leader before it uses local state. */
  readonly readTimeoutMs: number
}

export const isExpired = (pin: Pin): boolean => pin.protected !== true && (pin.expireAtMs ?? Infinity) <= Date.now()

export class LocalPins implements Pins {
  readonly #parts: LocalPinsComponents
  readonly #init: LocalPinsInit

  constructor(components: LocalPinsComponents, init: LocalPinsInit) {
    this.#parts = components
    this.#init = init
  }

  get(cid: CidString): Promise<Pin | undefined> {
    return this.#parts.state.get(cid)
  }

  list(options?: AbortOptions): AsyncIterable<Pin> {
    return this.#parts.state.list(options)
  }

  count(): number {
    return this.#parts.state.count()
  }

  async pin(cid: CidString, options: PinOptions, call: WriteOptions = {}): Promise<Pin> {
    const { state, consensus } = this.#parts
    const { pinUpdate } = options
    const existing = await state.get(cid)
    const source = pinUpdate === undefined ? undefined : await state.get(pinUpdate)
    const pin = this.#prepare({ cid, options }, existing, source)
    await consensus.logPin(pin, call)
    return pin
  }

  async pinMany(requests: readonly PinsetRequest[], call: WriteOptions = {}): Promise<readonly (Error | undefined)[]> {
    const { state, consensus } = this.#parts
    // A pin that another peer has acknowledged must be seen here, or it would be replaced.
    if (requests.some(({ stated }) => stated !== undefined)) await consensus.readBarrier(call)
    // The state reads everything that is asked for in one turn together.
    const cids = new Set(requests.flatMap(({ cid, options: { pinUpdate } }) => (pinUpdate ? [cid, pinUpdate] : [cid])))
    const pins = new Map(await Promise.all([...cids].map(async (cid) => [cid, await state.get(cid)] as const)))
    const records = new Map<CidString, Uint8Array>()
    let onlyNew = true
    const refusals = requests.map((request) => {
      const { cid, options } = request
      try {
        const source = options.pinUpdate === undefined ? undefined : pins.get(options.pinUpdate)
        const existing = pins.get(cid)
        const pin = this.#prepare(request, existing, source)
        if (pin === existing) return undefined
        onlyNew &&= existing === undefined && request.stated?.length === 0
        checkPin(pin)
        records.set(cid, encodePin(pin))
        // For a later request of the same CID.
        pins.set(cid, pin)
        return undefined
      } catch (error) {
        return error instanceof Error ? error : new Error(String(error))
      }
    })
    await consensus.logPins([...records.values()], { ...call, onlyNew })
    return refusals
  }

  /**
   * @param source - the pin that `pinUpdate` names
   * @returns `existing` itself if it stays as it is
   */
  #prepare({ cid, options, part, stated }: PinsetRequest, existing: Pin | undefined, source: Pin | undefined): Pin {
    // An expired pin only waits for its removal, so it is replaced.
    if (stated !== undefined && existing !== undefined && !isExpired(existing))
      return stated.length === 0 && !isManaged(existing)
        ? existing
        : this.#merged(existing, mergeOptions(existing, options, stated))
    if (source !== undefined) return prepareUpdate(cid, options, source, existing, Date.now())
    // As in IPFS Cluster, a CID that is not pinned yet can be its own source.
    if (options.pinUpdate !== undefined && options.pinUpdate !== cid) throw new PinNotFoundError()
    return this.#allocated(cid, options, existing, part)
  }

  #merged(existing: Pin, options: PinOptions): Pin {
    const { cid, allocations, timestampMs } = existing
    const pin = preparePin(cid, options, existing, this.#init.replication, Date.now())
    const keepsHolders =
      pin.replicationFactorMin === existing.replicationFactorMin &&
      pin.replicationFactorMax === existing.replicationFactorMax &&
      options.userAllocations.length === 0
    if (!keepsHolders) return this.#allocated(cid, options, existing)
    const isSame = Buffer.compare(encodePin({ ...pin, allocations, timestampMs }), encodePin(existing)) === 0
    return isSame ? existing : { ...pin, allocations }
  }

  search(query: PinSearch, call?: AbortOptions): Promise<PinPage> {
    return this.#parts.state.search(query, call)
  }

  async plan(options: PinOptions): Promise<Pin> {
    return this.#allocated('', options, undefined)
  }

  #allocated(cid: CidString, options: PinOptions, existing: Pin | undefined, part?: PinPart): Pin {
    const pin = preparePin(cid, options, existing, this.#init.replication, Date.now(), part)
    // No peer holds the root of sharded content: the shards have its blocks.
    if (isEverywhere(pin) || pin.type === 'meta-pin') return pin
    const { userAllocations } = options
    return { ...pin, allocations: [...this.#parts.allocate({ pin, existing, userAllocations })] }
  }

  async unpin(cid: CidString, call: WriteOptions & RemovalOptions = {}): Promise<Pin> {
    const { state } = this.#parts
    const existing = await state.get(cid)
    const root = existing && rootOf(existing)
    if (root !== undefined && (await state.get(root))?.type === 'meta-pin') throw neededBy(root, existing!)
    return await this.#parts.consensus.logUnpin(cid, call)
  }

  async protect(cid: CidString, isProtected: boolean, call: WriteOptions = {}): Promise<Pin> {
    await this.#parts.consensus.logProtection(cid, isProtected, call)
    const pin = await this.#parts.state.get(cid)
    // It may have been unprotected and removed meanwhile.
    if (pin === undefined) throw new PinNotFoundError()
    return pin
  }

  async refresh(consistency: ReadConsistency, call: AbortOptions = {}): Promise<boolean> {
    if (consistency === 'local') return false
    const timeout = AbortSignal.timeout(this.#init.readTimeoutMs)
    try {
      await this.#parts.consensus.readBarrier({
        signal: call.signal === undefined ? timeout : AbortSignal.any([timeout, call.signal])
      })
      return false
    } catch (error) {
      call.signal?.throwIfAborted()
      if (consistency === 'linearizable' || !(error instanceof ConsensusUnavailableError)) throw error
      return true
    }
  }

  async allFollowed(call: AbortOptions = {}): Promise<void> {
    await this.refresh('linearizable', call)
  }

  follow(listener: PinsetListener, after?: number): () => void {
    return this.#parts.changes.follow(listener, after)
  }
}
