/**
 * Reports the status of the copies on this peer, using the status names of IPFS Cluster. Used by `tracker.ts`.
 *
 * A status is computed on request. If the CID has a pending operation, that operation determines the status. If the CID
 * has none and is allocated to this peer, the IPFS node is asked whether it has the pin. In all other cases, the pinset
 * alone determines the status.
 *
 * This differs from IPFS Cluster (`pintracker/stateless`) in three ways. A direct pin is checked against the node's
 * direct pins. Lists always include pending unpins. Filtering a list by status never changes which status a copy is
 * shown with.
 */

import { type AbortOptions, BoundedMap, errorMessage } from '@quorate/base'
import type { CidString, IpfsId, Pin, PinInfo, TrackerStatus } from '@quorate/client/api'
import { IpfsTimeoutError, ipfsDeadline } from '@quorate/ipfs'
import type { CopyLabel, ListedCopy, PageOptions, PinRecord, UnsettledCopy } from '@quorate/ports'
import { awaitsParts } from '../../state/pins/marks.ts'
import { decodePin, encodePin, readPinHead } from '../../state/pins/pin-codec.ts'
import type { Comparisons } from './comparisons.ts'
import { concerns, covers, type IpfsPinState, settledStatus, settledStatuses, skipsPrivate } from './decide.ts'
import { answersWithin } from './ipfs-watch.ts'
import type { AskedPin, IpfsPins } from './listing.ts'
import { mergePages, noPages } from './merge.ts'
import { nextOfOperation, nextOfSettled } from './next-step.ts'
import { hasPriority, type Operation, queuedOperation, type TrackerConfig } from './operation.ts'
import { type Entry, idOf } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import type { Runner } from './runner.ts'

export interface StatusComponents
  extends TrackerParts<'peerId' | 'pinset' | 'connector' | 'listings' | 'store' | 'clock'> {
  readonly peername: () => string
  readonly ipfsId: () => IpfsId | undefined
  readonly runner: Runner
  readonly config: TrackerConfig
  readonly comparisons: Pick<Comparisons, 'isCompared'>
}

/** The part of a `PinInfo` that describes the copy on this peer. */
interface CopyStatus {
  readonly timestampMs: number
  readonly state: Pick<PinInfo, 'status' | 'error' | 'next' | 'attemptCount' | 'priorityPin'>
}

/** One pin of a status list that is being built. */
interface Row extends AskedPin {
  readonly record: Uint8Array
  readonly timestampMs: number
  /** The status of the copy, or undefined if the IPFS node must be asked for it. */
  readonly copy: CopyStatus | undefined
}

const MAX_SHARED_COPIES = 1000
/**
 * How long a status request waits for the IPFS node. A user is waiting for the status, so this is much shorter than the
 * normal request timeout.
 */
const IPFS_ANSWER_MS = 4000
/**
 * If the IPFS node has not answered within `IPFS_ANSWER_MS`, it is sent a small request with this timeout. A node that
 * answers this request is only slow, not down. Both timeouts together must fit into the five seconds that other peers
 * wait for a status.
 */
const IPFS_SIGN_MS = 500

/** Statuses that can only be determined by asking the IPFS node. */
const askedOfIpfs: readonly TrackerStatus[] = ['pinned', 'unexpectedly_unpinned', 'cluster_error']
/** Statuses of CIDs without a pending operation. */
const withoutOperation: readonly TrackerStatus[] = [...askedOfIpfs, 'remote', 'sharded', 'unpinned']

export class StatusReader {
  readonly #components: StatusComponents
  readonly #peer: Buffer

  constructor(components: StatusComponents) {
    this.#components = components
    this.#peer = Buffer.from(components.peerId)
  }

  /**
   * Returns the status of one CID on this peer.
   *
   * @param isMade - true if the IPFS node has just completed the pin, so that it does not have to be asked again
   */
  async one(cid: CidString, options: AbortOptions, isMade = false): Promise<PinInfo> {
    const { pinset, store, clock } = this.#components
    const id = idOf(cid)
    const pin = await pinset.get(cid)
    const [entry] = await store.entries([id])
    const operation = entry?.operation
    if (operation !== undefined) return this.#info(cid, pin ?? operation.pin, this.#fromOperation(id, operation))
    if (pin === undefined) return this.#info(cid, pin, settled('unpinned', clock.now()))
    const status = settledStatus(pin, selfOf(this.#components))
    const moved = status === 'remote' ? this.#ofMoved(id, entry, () => pin) : undefined
    if (status !== 'pinned' || isMade) return this.#info(cid, pin, moved ?? settled(status, pin.timestampMs))
    const [copy] = await this.#fromIpfs([pin], async () => {
      using deadline = ipfsDeadline('pin/ls', IPFS_ANSWER_MS, options.signal)
      try {
        return [(await this.#components.connector.pinLsCid(cid, { signal: deadline.signal })) ?? 'absent']
      } catch (error) {
        return await (await this.#withoutList(error, options.signal))([{ id, mode: pin.mode }])
      }
    })
    if (copy!.state === lost) {
      // An operation may have been queued or completed since the store was read.
      const begun = await store.get(id)
      if (begun !== undefined) return this.#info(cid, pin, this.#fromOperation(id, begun))
    }
    return this.#info(cid, pin, copy!)
  }

  async *pages(
    filter: ReadonlySet<TrackerStatus> | undefined,
    options: PageOptions
  ): AsyncGenerator<readonly ListedCopy[]> {
    const { store, pinset } = this.#components
    const { signal } = options
    const isWanted = (status: TrackerStatus): boolean => filter === undefined || filter.has(status)
    using ipfs = askedOfIpfs.some(isWanted) ? this.#openIpfs(signal) : undefined
    const label = this.#labelled()
    const pins = withoutOperation.some(isWanted) ? pinset.pages(options) : noPages<PinRecord>()
    for await (const page of mergePages([pins, store.operations(options)])) {
      const rows = page.map(([stored, pending]) => this.#row(stored, pending?.operation))
      const asked = ipfs === undefined ? [] : rows.filter(({ copy }) => copy === undefined)
      const found = (await ipfs?.copiesOf(asked))?.values()
      const remote = rows.filter(({ copy }) => copy?.state === settledStates.remote)
      const entries = (await store.entries(remote.map(({ id }) => id))).values()
      const listed: ListedCopy[] = []
      for (const { id, record, copy: known } of rows) {
        const moved =
          known?.state === settledStates.remote
            ? this.#ofMoved(id, entries.next().value, () => decodePin(record).pin)
            : undefined
        const copy = moved ?? known ?? found?.next().value
        if (copy !== undefined && isWanted(copy.state.status))
          listed.push({ id, record, copy: label(copy.state), timestampMs: copy.timestampMs })
      }
      yield listed
    }
  }

  /**
   * Yields the copies whose status cannot be derived from the pinset alone, which are called *unsettled*. These are the
   * copies with any status other than `pinned`, `remote` and `sharded`.
   *
   * @param isCompared - true if every pin that the IPFS node lacks is known to have a pending operation. Only the
   *   operations are then read, and the node is not asked
   */
  async *unsettled(isCompared: boolean, options: PageOptions): AsyncGenerator<readonly UnsettledCopy[]> {
    if (!isCompared) {
      const settled: ReadonlySet<TrackerStatus> = new Set(settledStatuses)
      for await (const page of this.pages(undefined, options)) {
        const copies: UnsettledCopy[] = page.filter(({ copy }) => !settled.has(copy.status))
        // Include the last copy of each page whatever its status, to tell the receiver that no unsettled copy before
        // that CID is still to come. If no copy were unsettled, the receiver would otherwise hear nothing, and could
        // show no pin until the IPFS node had been asked about all pins.
        const last = page.at(-1)
        if (last !== undefined && last !== copies.at(-1))
          copies.push({ id: last.id, copy: last.copy, timestampMs: last.timestampMs })
        yield copies
      }
      return
    }
    const label = this.#labelled()
    for await (const page of this.#components.store.operations(options))
      yield page.map(({ id, operation }) => {
        const { state, timestampMs } = this.#fromOperation(id, operation)
        const copy = { id, copy: label(state), timestampMs }
        return operation.kind === 'pin' ? copy : { ...copy, record: encodePin(operation.pin) }
      })
  }

  /**
   * Builds the row for one CID. It decodes only the first fields of the pin's record, because they are enough for most
   * pins of a long list.
   */
  #row(stored: PinRecord | undefined, operation: Operation | undefined): Row {
    if (operation !== undefined) {
      const { id, record } = stored ?? { id: idOf(operation.pin.cid), record: encodePin(operation.pin) }
      const { cid, mode } = operation.pin
      return { id, cid, mode, record, timestampMs: 0, copy: this.#fromOperation(id, operation) }
    }
    const { id, record } = stored!
    const { cid, mode, timestampMs, type, isHeld } = readPinHead(record, this.#peer)
    const self = selfOf(this.#components)
    const isHere = isHeld && (!skipsPrivate(self) || concerns(decodePin(record).pin, self))
    const status = type === 'meta-pin' ? 'sharded' : isHere ? undefined : 'remote'
    return { id, cid, mode, record, timestampMs, copy: status && settled(status, timestampMs) }
  }

  /**
   * Prepares to ask the IPFS node about many pins, one page at a time. Kubo is slow to list all its pins, so it is
   * first asked only whether it has every pin of the page. The full list is requested only if Kubo does not confirm
   * that.
   */
  #openIpfs(signal: AbortSignal | undefined) {
    const { listings, store, connector } = this.#components
    let ipfs: IpfsPins | undefined
    const statesOf = async (rows: readonly Row[]): Promise<readonly IpfsPinState[]> => {
      if (ipfs !== undefined) return await ipfs.states(rows)
      try {
        using deadline = ipfsDeadline('pin/ls', IPFS_ANSWER_MS, signal)
        if (await connector.kubo?.hasAllPins(rows, { signal: deadline.signal })) return rows.map(({ mode }) => mode)
        ipfs = await listings.open(signal, IPFS_ANSWER_MS)
      } catch (error) {
        ipfs = { states: await this.#withoutList(error, signal), [Symbol.dispose]: () => undefined }
      }
      return await ipfs.states(rows)
    }
    const copiesOf = async (rows: readonly Row[]): Promise<readonly CopyStatus[]> => {
      if (rows.length === 0) return []
      const copies = await this.#fromIpfs(rows, () => statesOf(rows))
      signal?.throwIfAborted()
      // A pin that the IPFS node lacks is not lost if an operation for it has been queued since the list of operations
      // was opened. So read the operations of those pins again.
      const doubtful = rows.filter((_row, at) => copies[at]!.state === lost)
      const entries = (await store.entries(doubtful.map(({ id }) => id))).values()
      return copies.map((copy, at) => {
        const begun = copy.state === lost ? entries.next().value?.operation : undefined
        return begun === undefined ? copy : this.#fromOperation(rows[at]!.id, begun)
      })
    }
    return { copiesOf, [Symbol.dispose]: () => ipfs?.[Symbol.dispose]() }
  }

  /**
   * Provides a fallback for when the IPFS node has not listed its pins in time. A node with many pins or a busy disk
   * may need longer than a user will wait. If the node still answers a small request, the tracker's own records are
   * used instead. They must have been confirmed by the last comparison of the pinset with the node.
   *
   * @returns a function that returns the states of the given pins. That function throws `error` if the tracker's
   *   records cannot be used
   */
  async #withoutList(
    error: unknown,
    signal: AbortSignal | undefined
  ): Promise<(pins: readonly Pick<AskedPin, 'id' | 'mode'>[]) => Promise<readonly IpfsPinState[]>> {
    signal?.throwIfAborted()
    const { store, connector, comparisons } = this.#components
    const isKnown =
      error instanceof IpfsTimeoutError &&
      comparisons.isCompared &&
      (await answersWithin(connector, IPFS_SIGN_MS, signal))
    return async (pins) => {
      const entries = isKnown ? await store.entries(pins.map(({ id }) => id)) : []
      if (!isKnown || entries.some(({ held }) => !held)) throw error
      return pins.map(({ mode }, at) => (entries[at]!.operation === undefined ? mode : 'absent'))
    }
  }

  #fromOperation(id: string, operation: Operation): CopyStatus {
    const { runner, store, config, clock } = this.#components
    const nowMs = clock.now()
    const attempt = runner.attemptOf(id)
    const waits = attempt === undefined ? runner.ipfsError : undefined
    const { kind } = operation
    const next = nextOfOperation(operation, {
      attempt,
      waitingCount: kind === 'pin' ? store.pinCount : store.count - store.pinCount,
      ipfsUnavailable: waits !== undefined,
      config,
      nowMs
    })
    return {
      timestampMs: attempt?.beganAtMs ?? operation.changedAtMs,
      state: {
        status: statusOf(operation, attempt !== undefined, nowMs),
        error: waits === undefined ? operation.error : `waiting for the IPFS node, which cannot be reached: ${waits}`,
        next,
        attemptCount: operation.attempts,
        priorityPin: hasPriority(operation, config, nowMs)
      }
    }
  }

  /**
   * Returns the status of this peer's leftover copy of a pin that has moved to other peers. Returns undefined if this
   * peer has no such copy. If the tracker has not queued the unpin of the copy yet, it will shortly, so the status is
   * already `unpin_queued`.
   */
  #ofMoved(id: string, entry: Entry | undefined, pin: () => Pin): CopyStatus | undefined {
    if (entry?.operation !== undefined) return this.#fromOperation(id, entry.operation)
    if (entry?.held !== true) return undefined
    return this.#fromOperation(id, queuedOperation('unpin', pin(), this.#components.clock.now()))
  }

  /**
   * Asks the IPFS node for the status of these pins. If the request fails, every pin gets the status `cluster_error`.
   *
   * @param ask - returns how the IPFS node has pinned each of the pins
   */
  async #fromIpfs(
    pins: readonly Pick<Pin, 'mode' | 'timestampMs'>[],
    ask: () => Promise<readonly IpfsPinState[]>
  ): Promise<readonly CopyStatus[]> {
    try {
      const states = await ask()
      return pins.map((pin, at) =>
        covers(states[at] ?? 'absent', pin)
          ? settled('pinned', pin.timestampMs)
          : { timestampMs: pin.timestampMs, state: lost }
      )
    } catch (error) {
      const reason = `cannot ask the IPFS node whether it is pinned: ${errorMessage(error)}`
      const copy = { timestampMs: this.#components.clock.now(), state: stateOf('cluster_error', reason) }
      return pins.map(() => copy)
    }
  }

  /**
   * Returns a function that adds this peer's name and IPFS addresses to a status. The function returns the same object
   * for equal statuses, so that each is encoded only once when the list is sent.
   */
  #labelled(): (state: CopyStatus['state']) => ListedCopy['copy'] {
    const label = this.label()
    const copies = new BoundedMap<string, ListedCopy['copy']>(MAX_SHARED_COPIES)
    return (state) => {
      const key = `${state.status} ${state.attemptCount} ${state.priorityPin} ${state.next} ${state.error}`
      return copies.getOrInsertComputed(key, () => ({ ...label, ...state }))
    }
  }

  label(): CopyLabel {
    const { peername, ipfsId } = this.#components
    const ipfs = ipfsId()
    return { peername: peername(), ipfsPeerId: ipfs?.id, ipfsPeerAddresses: ipfs?.addresses ?? [] }
  }

  #info(cid: CidString, pin: Pin | undefined, copy: CopyStatus): PinInfo {
    const { peerId, clock } = this.#components
    return {
      cid,
      name: pin?.name ?? '',
      peer: peerId,
      allocations: pin?.allocations ?? [],
      origins: pin?.origins ?? [],
      createdMs: pin?.timestampMs ?? clock.now(),
      metadata: pin?.metadata ?? {},
      ...this.label(),
      ...copy.state,
      timestampMs: copy.timestampMs
    }
  }
}

const stateOf = (status: TrackerStatus, error = ''): CopyStatus['state'] => ({
  status,
  error,
  next: nextOfSettled(status),
  attemptCount: 0,
  priorityPin: false
})
const settledStates = {
  pinned: stateOf('pinned'),
  remote: stateOf('remote'),
  sharded: stateOf('sharded'),
  unpinned: stateOf('unpinned')
}
const lost = stateOf('unexpectedly_unpinned', 'the IPFS node has lost this pin')

const settled = (status: keyof typeof settledStates, timestampMs: number): CopyStatus => ({
  timestampMs,
  state: settledStates[status]
})

/** Returns the status of a copy that has a pending operation. */
export function statusOf(operation: Operation, running: boolean, nowMs: number): TrackerStatus {
  if (operation.kind === 'pin') {
    if (operation.phase === 'error') return running ? 'pinning' : 'pin_error'
    return running || awaitsParts(operation.pin, nowMs) ? 'pinning' : 'pin_queued'
  }
  return running ? 'unpinning' : operation.phase === 'error' ? 'unpin_error' : 'unpin_queued'
}
