/** The operations of the API on the pinset and on the status of its copies. */

import type { AbortOptions } from '@quorate/base'
import { Semaphore, threadTurns } from '@quorate/base'
import {
  type CidString,
  type GlobalPinInfo,
  type GlobalStatusCount,
  type Pin,
  type PinAnswer,
  type PinClaims,
  PinNotFoundError,
  type PinOptions,
  type PinPage,
  type PinSearch
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { MAX_BATCHES, pinLines } from '../pins/requests/pin-lines.ts'
import type { ClusterStatus, StatusQuery } from '../pins/status/cluster-status.ts'
import type { PinLine, Pins, PinsApi, ReadConsistency, RemovalOptions } from '../ports.ts'
import { cidToBytes, idOfCid } from '../state/pin-codec.ts'
import { matcherOf, SEARCH_RESULT_BYTES } from '../state/pin-search.ts'
import { approximateBytes } from '../state/recent-list.ts'
import { resolvePath } from './resolve-path.ts'

/** A search by status ends after this time, and the next one continues. */
const SEARCH_STATUS_MS = 250

const PINS_PER_TURN = 32

export interface PinOperationsComponents {
  readonly pins: Pins
  readonly status: ClusterStatus
  readonly connector: Pick<IpfsConnector, 'resolve'>
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseFollower: () => void
  /** Returns the error, with a remedy in its message if there is one. */
  readonly advised: (error: unknown) => unknown
}

export class PinOperations implements PinsApi {
  readonly #parts: PinOperationsComponents
  readonly #pinBatchSlots = new Semaphore(MAX_BATCHES)

  constructor(components: PinOperationsComponents) {
    this.#parts = components
  }

  async pin(cid: CidString, options: PinOptions, call: AbortOptions = {}): Promise<Pin> {
    this.#parts.refuseFollower()
    try {
      return await this.#parts.pins.pin(cid, options, call)
    } catch (error) {
      throw this.#parts.advised(error)
    }
  }

  async *pinMany(
    lines: AsyncIterable<readonly PinLine[]>,
    call: AbortOptions = {}
  ): AsyncIterable<readonly PinAnswer[]> {
    this.#parts.refuseFollower()
    yield* pinLines(lines, (requests) => this.#parts.pins.pinMany(requests, call), this.#pinBatchSlots)
  }

  async pinPath(path: string, options: PinOptions, call: AbortOptions = {}): Promise<Pin> {
    return await this.pin(await resolvePath(this.#parts.connector, path, call), options, call)
  }

  async unpin(cid: CidString, call: RemovalOptions = {}): Promise<Pin> {
    this.#parts.refuseFollower()
    return await this.#parts.pins.unpin(cid, call)
  }

  async unpinPath(path: string, call: RemovalOptions = {}): Promise<Pin> {
    return await this.unpin(await resolvePath(this.#parts.connector, path, call), call)
  }

  async protect(cid: CidString, isProtected: boolean, call: AbortOptions = {}): Promise<Pin> {
    this.#parts.refuseFollower()
    return await this.#parts.pins.protect(cid, isProtected, call)
  }

  async allocation(
    cid: CidString,
    consistency: ReadConsistency,
    call: AbortOptions = {}
  ): Promise<{ pin: Pin; stale: boolean }> {
    const stale = await this.#parts.pins.refresh(consistency, call)
    const pin = await this.#parts.pins.get(cid)
    if (pin === undefined) throw new PinNotFoundError()
    return { pin, stale }
  }

  async claims(cid: CidString, call: AbortOptions = {}): Promise<PinClaims> {
    await this.#parts.pins.refresh('default', call)
    return await this.#parts.pins.claims(cid, call)
  }

  async *allocations(consistency: ReadConsistency, call: AbortOptions = {}): AsyncIterable<Pin> {
    await this.#parts.pins.refresh(consistency, call)
    yield* threadTurns.pace(this.#parts.pins.list(call), PINS_PER_TURN)
  }

  /** Without a status, this reads only the pinset. Otherwise it looks through the copies that have the status. */
  async searchPins(query: PinSearch, call: AbortOptions = {}): Promise<PinPage> {
    const { pins } = this.#parts
    if (query.statuses === undefined) return await pins.search(query, call)
    const matches = matcherOf(query)
    const cids: CidString[] = []
    let bytes = 0
    const endMs = performance.now() + SEARCH_STATUS_MS
    const asked = {
      local: false,
      filter: query.statuses,
      ...(query.after && { after: idOfCid(cidToBytes(query.after)) })
    }
    let next: CidString | undefined
    for await (const page of this.statusAll(asked, call)) {
      for (const { cid, name, metadata } of page) {
        if (!matches.name(name) || matches.metadata?.(metadata) === false) continue
        cids.push(cid)
        bytes += approximateBytes({ name, metadata })
        if (cids.length < query.limit && bytes < SEARCH_RESULT_BYTES) continue
        next = cid
        break
      }
      if (next === undefined && performance.now() > endMs) next = page.at(-1)?.cid
      if (next !== undefined) break
    }
    const found = await Promise.all(cids.map((cid) => pins.get(cid)))
    return { pins: found.filter((pin) => pin !== undefined), next }
  }

  status(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo> {
    return this.#parts.status.one(cid, options, call)
  }

  statusAll(options: StatusQuery, call?: AbortOptions): AsyncIterable<readonly GlobalPinInfo[]> {
    return this.#parts.status.all(options, call)
  }

  statusCount(options: { local: boolean }, call?: AbortOptions): Promise<GlobalStatusCount> {
    return this.#parts.status.count(options, call)
  }

  recover(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo> {
    return this.#parts.status.recover(cid, options, call)
  }

  recoverAll(options: { local: boolean }, call?: AbortOptions): AsyncIterable<GlobalPinInfo> {
    return this.#parts.status.recoverAll(options, call)
  }
}
