/**
 * The pinset on a client, which sends every read and write to a server. Most of these calls are not relayed as they
 * are, because their answers depend on who asks (`answer-clients.ts`).
 */

import { type AbortOptions, fallbackOn, pauseOrThrow } from '@quorate/base'
import type { CidString, Pin, PinOptions, PinPage, PinSearch, Replacement } from '@quorate/client/api'
import type {
  ClaimOptions,
  Fences,
  KeptLookUp,
  PageOptions,
  PinAttempt,
  PinCall,
  PinRecord,
  PinRecordReader,
  Pins,
  PinsetListener,
  PinsetRequest,
  ReadConsistency,
  RemovalOptions
} from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { MAX_PINS_AT_ONCE } from '../cluster/rpc/schemas.ts'
import type { ChangeFeed } from '../state/pins/change-feed.ts'
import { UPLOAD } from '../state/pins/claims.ts'
import { decodePin, readPinKey } from '../state/pins/pin-codec.ts'
import { inBatches, inPages, relay } from './relay.ts'
import { isRefusal, type ServerCalls, unknownOutcome } from './server-calls.ts'
import { asApiError } from './server-link.ts'

const methods = rpcMethods.pins

/**
 * How often `allFollowed` checks the progress of the stream. The server sends changes within 50 ms, and its log index
 * every second.
 */
const FOLLOWED_INTERVAL_MS = 100

export class RemotePins implements Pins {
  readonly claims: Pins['claims']
  readonly protect: Pins['protect']
  readonly switchShards: Pins['switchShards']
  readonly fences: Fences
  /** The fence from the last plan of an upload. An earlier fence is safe, because the cluster only passes it sooner. */
  #fence: number | undefined
  readonly #parts: ServerCalls
  readonly #changes: Pick<ChangeFeed, 'follow'>

  /** @param changes - the changes of the pins that this client holds */
  constructor(calls: ServerCalls, changes: Pick<ChangeFeed, 'follow'>) {
    this.#parts = calls
    this.#changes = changes
    const relayed = relay(rpcMethods.claims, calls)
    this.claims = relayed.claims
    this.protect = relayed.protect
    this.switchShards = relayed.switchShards
    this.fences = { ...relay(rpcMethods.fences, calls), next: async () => this.#fence }
  }

  async get(cid: CidString, call: AbortOptions = {}): Promise<Pin | undefined> {
    const { pin } = await this.#read(cid, call)
    return pin && decodePin(pin).pin
  }

  async mayReveal(cid: CidString, call: AbortOptions = {}): Promise<boolean> {
    const { link, rpc, seen } = this.#parts
    const method = rpcMethods.claims.mayReveal
    const { may } = await link.ask(method.what, call, (server, signal) =>
      // For 0.26.0: it lacks this call, and gives strangers all that it has.
      rpc
        .call(server, method, { cid, after: seen.index }, { signal })
        .catch(fallbackOn('unknown-method', { may: true }))
    )
    return may
  }

  async listed(cid: CidString): Promise<Pin | undefined> {
    const { pin, isHidden, listed = pin } = await this.#read(cid, {})
    return listed === undefined || isHidden === true ? undefined : decodePin(listed).pin
  }

  async isHidden(cid: CidString): Promise<boolean> {
    return (await this.#read(cid, {})).isHidden === true
  }

  readonly lookUp: KeptLookUp = async (cid, { lineage, ...call } = {}) => {
    const { pin, kept, latest, versionAtMs } = await this.#read(cid, call, lineage)
    return {
      pin: pin && decodePin(pin).pin,
      kept,
      ...(latest && { latest: decodePin(latest).pin }),
      ...(lineage && { versionAtMs })
    }
  }

  #read(cid: CidString, call: AbortOptions, lineage?: string) {
    const { link, seen } = this.#parts
    return link.call('read a pin', methods.get, () => ({ cid, after: seen.index, ...(lineage && { lineage }) }), call)
  }

  /**
   * Lists the pins that are being replaced. It asks only the current server and does not retry, because every listing
   * of pins waits for this call.
   */
  async *replacements(call: AbortOptions = {}): AsyncGenerator<readonly Replacement[]> {
    const { link, rpc, seen } = this.#parts
    yield await link.ask('list the replacements', { ...call, findMs: 0 }, (server, signal) =>
      Array.fromAsync(rpc.stream(server, methods.replacements, { after: seen.index }, { signal }))
    )
  }

  list(options: AbortOptions = {}): AsyncIterable<Pin> {
    return decoded(this.#records(false, options))
  }

  /** Returns a reader for the tracker, whose lists contain only the pins that this client holds. */
  own(): PinRecordReader {
    return {
      get: (cid) => this.get(cid),
      list: (options = {}) => decoded(this.#records(true, options)),
      pages: (options = {}) => inPages(this.#records(true, options), ({ record }) => record.length),
      count: () => this.count()
    }
  }

  /** Streams the encoded pins. If the server fails, the next server continues. */
  async *#records(own: boolean, { after, ...options }: PageOptions): AsyncGenerator<PinRecord> {
    const { link, seen } = this.#parts
    let last = after ?? ''
    const rows = link.stream('list the pins', methods.list, () => ({ after: seen.index, own, last }), options)
    for await (const record of rows) {
      last = readPinKey(record)
      yield { id: last, record }
    }
  }

  count(): number {
    return this.#parts.seen.pinCount
  }

  async pin(
    cid: CidString,
    options: PinOptions,
    { replaces, stated, upload, warn, ...call }: PinCall = {}
  ): Promise<Pin> {
    const { rpc, seen } = this.#parts
    const { pin, warnings } = await this.#parts.retryWrite('pin', call, async (server, stamp, again, limits) => {
      try {
        const request = { cid, options, stamp, again, after: seen.index, replaces, by: call.by, stated, upload }
        return await rpc.call(server, methods.pin, request, limits)
      } catch (error) {
        // A server validates the request before it checks for a duplicate. So if it refuses a retry, the earlier
        // attempt may still have been applied.
        throw again && isRefusal(error) ? unknownOutcome(error) : error
      }
    })
    for (const warning of warnings) warn?.(...warning)
    return decodePin(pin).pin
  }

  async pinMany(requests: readonly PinsetRequest[], call: ClaimOptions = {}): Promise<readonly (Error | undefined)[]> {
    const isUpload = call.claimant === UPLOAD
    return await inBatches(requests, MAX_PINS_AT_ONCE, async (some) => {
      const { refusals, warnings } = await this.#parts.write(
        'pin',
        methods.pinMany,
        { requests: some, isUpload, upload: call.upload },
        call
      )
      for (const warning of warnings) call.warn?.(...warning)
      const errors = new Map(refusals.map(({ at, code, message }) => [at, asApiError(code, message)]))
      return some.map((_, at) => errors.get(at))
    })
  }

  async attempt(attempt: PinAttempt, call: AbortOptions = {}): Promise<boolean> {
    // For 0.26.0: it lacks this call.
    const answer = await this.#parts.write('pin', methods.attempt, attempt, call).catch(fallbackOn('unknown-method'))
    return answer?.isMade === true
  }

  async scan({ statuses: _statuses, ...query }: PinSearch, call: AbortOptions = {}): Promise<PinPage> {
    const { link, seen } = this.#parts
    const { pins, next } = await link.call('search the pins', methods.scan, () => ({ query, after: seen.index }), call)
    return { pins: pins.map((record) => decodePin(record).pin), next }
  }

  async plan(options: PinOptions, call: AbortOptions = {}): Promise<Pin> {
    const { link, seen } = this.#parts
    const { fence, ...planned } = await link.call(
      'plan a pin',
      methods.plan,
      () => ({ options, after: seen.index }),
      call
    )
    this.#fence = fence
    return {
      ...options,
      ...planned,
      cid: '',
      type: 'pin',
      maxDepth: -1,
      reference: undefined,
      timestampMs: clusterClock.now()
    }
  }

  async unpin(cid: CidString, call: RemovalOptions & ClaimOptions = {}): Promise<Pin> {
    const isUpload = call.claimant === UPLOAD
    const { pin } = await this.#parts.write('unpin', methods.unpin, { cid, by: call.by, isUpload }, call)
    return decodePin(pin).pin
  }

  async refresh(consistency: ReadConsistency, call: AbortOptions = {}): Promise<boolean> {
    if (consistency === 'local') return false
    const { link, seen } = this.#parts
    const request = () => ({ consistency, after: seen.index })
    const { stale, index } = await link.call('read the latest pins', methods.refresh, request, call)
    seen.through(index)
    return stale
  }

  async allFollowed(call: AbortOptions = {}): Promise<void> {
    await this.refresh('linearizable', call)
    const { seen } = this.#parts
    const { index } = seen
    while (seen.followedIndex < index) await pauseOrThrow(FOLLOWED_INTERVAL_MS, call.signal)
  }

  /** Reports only the changes of pins that this client holds, or held before the change. */
  follow(listener: PinsetListener, after?: number): () => void {
    return this.#changes.follow(listener, after)
  }
}

async function* decoded(records: AsyncIterable<PinRecord>): AsyncGenerator<Pin> {
  for await (const { record } of records) yield decodePin(record).pin
}
