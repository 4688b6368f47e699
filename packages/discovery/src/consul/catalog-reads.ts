/**
 * Implements the query parameters that all routes for reading the catalog share. `stale` and `consistent` choose the
 * consistency. `index` and `wait` make a blocking query, which waits until the result changes.
 *
 * @see https://developer.hashicorp.com/consul/api-docs/features/blocking
 */

import { hash } from 'node:crypto'
import { orUndefined } from '@quorate/base'
import { ApiError, parseDuration } from '@quorate/client/api'
import type { Revisions } from '../catalog/revisions.ts'
import { type CatalogSnapshot, seenFromOutside } from '../catalog/snapshot.ts'
import type { ConsulApiComponents, ConsulCall } from './context.ts'

/**
 * Maximum number of blocking queries that wait at the same time. It is below the connection limit, so that other
 * requests can still be answered.
 */
const MAX_WAITING = 400
const DEFAULT_WAIT_MS = 5 * 60_000
const MAX_WAIT_MS = 10 * 60_000

/** The dependencies that all routes of Consul's API receive. */
export interface ConsulContext extends ConsulApiComponents {
  readonly revisions: Revisions
  readonly reads: CatalogReads
}

export class CatalogReads {
  readonly #parts: ConsulApiComponents & { readonly revisions: Revisions }
  /** The last time at which a read found that this node knew a leader. */
  #leaderSeenMs = performance.now()

  constructor(parts: ConsulApiComponents & { readonly revisions: Revisions }) {
    this.#parts = parts
  }

  /**
   * Answers a read of the catalog, and sets Consul's response headers. A blocking query first waits for its result to
   * change.
   *
   * @param select - computes the response body from a snapshot of the catalog
   * @throws {ApiError} if a parameter is invalid, or if the read needs a leader and there is none
   */
  async read(call: ConsulCall, select: (catalog: CatalogSnapshot) => unknown): Promise<unknown> {
    const { query, signal } = call
    const waiting = waitOf(query)
    if (query.has('filter')) throw badRequest('filter is not supported')
    await this.#checkConsistency(query, signal)

    const { catalog, revisions } = this.#parts
    await catalog.refresh()
    // The index and the value must come from the same snapshot. Otherwise the value could already include a change that
    // the index does not, and the query would keep waiting for a change that has already happened.
    const result = (): { index: number; value: unknown } => {
      const snapshot = catalog.read()
      const index = revisions.index(snapshot)
      return { index, value: select(call.isFromOutside ? seenFromOutside(snapshot) : snapshot) }
    }
    let { index, value } = result()
    if (waiting !== undefined && waiting.index >= index) {
      if (revisions.waitingCount() >= MAX_WAITING)
        throw new ApiError('response-timeout', `${MAX_WAITING} requests wait already`, { status: 429 })
      const seen = digest(value)
      const end = AbortSignal.any([signal, AbortSignal.timeout(waiting.waitMs)])
      while (!end.aborted && digest(value) === seen) {
        await revisions.changed(end)
        ;({ index, value } = result())
      }
      signal.throwIfAborted()
    }
    call.setHeader('X-Consul-Index', String(index))
    this.#describeLeader(call)
    return value
  }

  async #checkConsistency(query: URLSearchParams, signal: AbortSignal): Promise<void> {
    const isStale = query.has('stale')
    const isConsistent = query.has('consistent')
    if (isStale && isConsistent) throw badRequest('Cannot specify ?stale with ?consistent, conflicting semantics.')
    if (isStale) return
    if (this.#parts.leader() === undefined) throw noLeader()
    if (!isConsistent) return
    try {
      await this.#parts.pins.refresh('linearizable', { signal })
    } catch (error) {
      signal.throwIfAborted()
      throw noLeader(error)
    }
  }

  #describeLeader(call: ConsulCall): void {
    const nowMs = performance.now()
    const isKnown = this.#parts.leader() !== undefined
    if (isKnown) this.#leaderSeenMs = nowMs
    call.setHeader('X-Consul-KnownLeader', String(isKnown))
    call.setHeader('X-Consul-LastContact', String(Math.round(nowMs - this.#leaderSeenMs)))
  }
}

/** Parses the parameters of a blocking query. Returns undefined if the request is not a blocking query. */
function waitOf(query: URLSearchParams): { readonly index: number; readonly waitMs: number } | undefined {
  const [index, wait] = [query.get('index') ?? '', query.get('wait') ?? '']
  if (!/^\d{0,20}$/.test(index)) throw badRequest('Invalid index')
  const waitMs = wait === '' ? DEFAULT_WAIT_MS : orUndefined(() => Math.min(parseDuration(wait), MAX_WAIT_MS))
  if (waitMs === undefined || waitMs < 0) throw badRequest('Invalid wait time')
  if (Number(index) === 0) return undefined
  // Random jitter of up to a sixteenth keeps the waiting requests from all timing out at the same moment.
  return { index: Number(index), waitMs: Math.ceil(waitMs + (Math.random() * waitMs) / 16) }
}

const digest = (value: unknown): string => hash('sha1', JSON.stringify(value) ?? '', 'base64')

export const badRequest = (message: string): ApiError => new ApiError('bad-request', message)

export const noLeader = (cause?: unknown): ApiError =>
  new ApiError('no-leader', 'No cluster leader', { status: 500, ...(cause === undefined ? {} : { cause }) })
