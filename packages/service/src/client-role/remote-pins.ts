/**
 * The pinset on a client. A client does not store the pinset, so every read and write is sent to a server
 * (`answer-clients.ts`). There are two guarantees:
 *
 * - A read never returns an older state than this client has already seen.
 * - A write is applied only once, even if its server fails and the write is retried at another one. Each write has a
 *   number in this client's session, and retries reuse that number (see `SessionTable` in `@quorate/raft`).
 */

import { type AbortOptions, errorCode, errorMessage, pauseOrThrow } from '@quorate/base'
import {
  type CidString,
  ConsensusUnavailableError,
  type PeerIdString,
  type Pin,
  type PinClaims,
  type PinOptions,
  type PinPage,
  type PinSearch,
  pinClaimsCodec,
  type Replacement
} from '@quorate/client/api'
import type {
  ClaimOptions,
  PageOptions,
  PinCall,
  PinRecord,
  PinRecordReader,
  Pins,
  PinsetListener,
  PinsetRequest,
  ReadConsistency,
  RemovalOptions
} from '@quorate/ports'
import type { SessionCommand, SessionStamp } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import type { WriteSession } from '../cluster/consensus/write-session.ts'
import type { RpcRequest, RpcResponse, UnaryMethod } from '../cluster/rpc/methods.ts'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import { MAX_PINS_AT_ONCE } from '../cluster/rpc/schemas.ts'
import type { ChangeFeed } from '../state/pins/change-feed.ts'
import { UPLOAD } from '../state/pins/claims.ts'
import { decodePin, readPinKey } from '../state/pins/pin-codec.ts'
import { asApiError, type CallPolicy, isOfServer, mayHaveArrived, type ServerLink } from './server-link.ts'

const methods = rpcMethods.pins

/**
 * How often `allFollowed` checks the progress of the stream. The server sends changes within 50 ms, and its log index
 * every second.
 */
const FOLLOWED_INTERVAL_MS = 100
/** A page of the client's own pins ends at this number of pins or of bytes. */
const PAGE_PINS = 256
const PAGE_BYTES = 64 * 1024

/** Records how much of the replicated state a client has seen. */
export class Seen {
  /** The highest log index seen in any response or in the stream of changes. */
  index = 0
  /** The log index up to which the stream of changes has been received. */
  followedIndex = 0
  /** The number of pins in the cluster, as last reported by the stream. */
  pinCount = 0
  leader: PeerIdString | undefined = undefined

  through(index: number): void {
    this.index = Math.max(this.index, index)
  }
}

export interface RemotePinsComponents {
  readonly rpc: PeerRpc
  readonly link: ServerLink
  readonly seen: Seen
  /** The changes of the pins that this client holds. */
  readonly changes: Pick<ChangeFeed, 'follow'>
  readonly session: WriteSession
  /** Asks a server to open a new write session, and returns the session's number. */
  readonly openSession: (server: PeerIdString, signal: AbortSignal) => Promise<number>
}

export class RemotePins implements Pins {
  readonly #parts: RemotePinsComponents
  readonly #writeTimeoutMs: number

  /** @param writeTimeoutMs - the timeout for one attempt of a write at one server */
  constructor(components: RemotePinsComponents, writeTimeoutMs: number) {
    this.#parts = components
    this.#writeTimeoutMs = writeTimeoutMs
  }

  async get(cid: CidString, call: AbortOptions = {}): Promise<Pin | undefined> {
    const { pin } = await this.#read(cid, call)
    return pin && decodePin(pin).pin
  }

  async listed(cid: CidString): Promise<Pin | undefined> {
    const { pin, isHidden, listed = pin } = await this.#read(cid, {})
    return listed === undefined || isHidden === true ? undefined : decodePin(listed).pin
  }

  async isHidden(cid: CidString): Promise<boolean> {
    return (await this.#read(cid, {})).isHidden === true
  }

  #read(cid: CidString, call: AbortOptions) {
    const { link, seen } = this.#parts
    return link.call('read a pin', methods.get, () => ({ cid, after: seen.index }), call)
  }

  /**
   * Lists the pins that are being replaced. It asks only the current server and does not retry, because every listing
   * of pins waits for this call. A server of an older release refuses the call; it has no replacements, so the result
   * is then empty.
   */
  async *replacements(call: AbortOptions = {}): AsyncGenerator<readonly Replacement[]> {
    const { link, rpc, seen } = this.#parts
    yield await link.ask('list the replacements', { ...call, findMs: 0 }, (server, signal) =>
      Array.fromAsync(rpc.stream(server, methods.replacements, { after: seen.index }, { signal })).catch(
        (error: unknown) => (errorCode(error) === 'forbidden' ? [] : Promise.reject(error))
      )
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
      pages: async function* (this: RemotePins, options: PageOptions = {}) {
        const page: PinRecord[] = []
        let bytes = 0
        for await (const pin of this.#records(true, options)) {
          bytes += pin.record.length
          if (page.push(pin) < PAGE_PINS && bytes < PAGE_BYTES) continue
          yield page.splice(0)
          bytes = 0
        }
        if (page.length > 0) yield page
      }.bind(this),
      count: () => this.count()
    }
  }

  /**
   * Streams the encoded pins. If the server fails, the next server continues. A server of an older release starts at
   * the first pin instead, so pins that were already yielded are skipped.
   */
  async *#records(own: boolean, { after, ...options }: PageOptions): AsyncGenerator<PinRecord> {
    const { link, seen } = this.#parts
    let last = after ?? ''
    const rows = link.stream('list the pins', methods.list, () => ({ after: seen.index, own, last }), options)
    for await (const record of rows) {
      const id = readPinKey(record)
      if (id <= last) continue
      last = id
      yield { id, record }
    }
  }

  count(): number {
    return this.#parts.seen.pinCount
  }

  async pin(cid: CidString, options: PinOptions, { replaces, warn, ...call }: PinCall = {}): Promise<Pin> {
    const { rpc, seen } = this.#parts
    const {
      pin,
      hasReplaced,
      warnings = []
    } = await this.#send('pin', call, async (server, stamp, again, limits) => {
      try {
        const request = { cid, options, stamp, again, after: seen.index, replaces, by: call.by }
        return await rpc.call(server, methods.pin, request, limits)
      } catch (error) {
        // A server validates the request before it checks for a duplicate. So if it refuses a retry, the earlier
        // attempt may still have been applied.
        throw again && isRefusal(error) ? unknownOutcome(error) : error
      }
    })
    if (replaces !== undefined && hasReplaced !== true) await this.unpin(replaces, call)
    for (const warning of warnings) warn?.(...warning)
    return decodePin(pin).pin
  }

  async pinMany(requests: readonly PinsetRequest[], call: ClaimOptions = {}): Promise<readonly (Error | undefined)[]> {
    const isUpload = call.claimant === UPLOAD
    const results: (Error | undefined)[] = []
    // Send the batches one after another, because a later request may be about the same CID.
    for (let from = 0; from < requests.length; from += MAX_PINS_AT_ONCE) {
      const some = requests.slice(from, from + MAX_PINS_AT_ONCE)
      const { refusals, warnings = [] } = await this.write('pin', methods.pinMany, { requests: some, isUpload }, call)
      for (const warning of warnings) call.warn?.(...warning)
      const errors = new Map(refusals.map(({ at, code, message }) => [at, asApiError(code, message)]))
      results.push(...some.map((_, at) => errors.get(at)))
    }
    return results
  }

  async scan({ statuses: _statuses, ...query }: PinSearch, call: AbortOptions = {}): Promise<PinPage> {
    const { link, seen } = this.#parts
    const { pins, next } = await link.call('search the pins', methods.scan, () => ({ query, after: seen.index }), call)
    return { pins: pins.map((record) => decodePin(record).pin), next }
  }

  async plan(options: PinOptions, call: AbortOptions = {}): Promise<Pin> {
    const { link, seen } = this.#parts
    const planned = await link.call('plan a pin', methods.plan, () => ({ options, after: seen.index }), call)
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

  async claims(cid: CidString, call: AbortOptions = {}): Promise<PinClaims> {
    const { link, seen } = this.#parts
    const { json } = await link.call('read the claims', methods.claims, () => ({ cid, after: seen.index }), call)
    return pinClaimsCodec.decode(JSON.parse(json))
  }

  async unpin(cid: CidString, call: RemovalOptions & ClaimOptions = {}): Promise<Pin> {
    const isUpload = call.claimant === UPLOAD
    const { pin } = await this.write('unpin', methods.unpin, { cid, by: call.by, isUpload }, call)
    return decodePin(pin).pin
  }

  async protect(cid: CidString, isProtected: boolean, call: AbortOptions = {}): Promise<Pin> {
    const { pin } = await this.write('protect', methods.protect, { cid, protected: isProtected }, call)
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

  /** Joins again, which sends this client's current settings to the servers. The first write would do the same. */
  async joinAgain(call: AbortOptions = {}): Promise<void> {
    const { link, session, openSession } = this.#parts
    await link.ask('tell the settings of this client', call, async (server, signal) => {
      const command = await session.begin(() => openSession(server, signal), signal)
      command.end()
    })
  }

  async allFollowed(call: AbortOptions = {}): Promise<void> {
    await this.refresh('linearizable', call)
    const { seen } = this.#parts
    const { index } = seen
    while (seen.followedIndex < index) await pauseOrThrow(FOLLOWED_INTERVAL_MS, call.signal)
  }

  /** Reports only the changes of pins that this client holds, or held before the change. */
  follow(listener: PinsetListener, after?: number): () => void {
    return this.#parts.changes.follow(listener, after)
  }

  /**
   * Calls a method that changes the replicated state, and adds `stamp` and `after` to its request. The response must
   * have an `index`.
   *
   * @param what - the action, for error messages, such as `create an owner`
   */
  write<M extends UnaryMethod>(
    what: string,
    method: M,
    request: Omit<RpcRequest<M>, 'stamp' | 'after'>,
    call: AbortOptions & Pick<CallPolicy, 'ifOff'>
  ): Promise<RpcResponse<M>> {
    const { rpc, seen } = this.#parts
    return this.#send(what, call, async (server, stamp, _again, limits) => {
      const answer = await rpc.call(server, method, { ...request, stamp, after: seen.index } as RpcRequest<M>, limits)
      return answer as RpcResponse<M> & { readonly index: number }
    })
  }

  /** Retries a write until a server answers. All attempts use the same number in the session. */
  async #send<T extends { readonly index: number }>(
    what: string,
    call: AbortOptions & Pick<CallPolicy, 'ifOff'>,
    send: (
      server: PeerIdString,
      stamp: SessionStamp,
      again: boolean,
      limits: { signal: AbortSignal; timeoutMs: number }
    ) => Promise<T>
  ): Promise<T> {
    const { link, seen, session, openSession } = this.#parts
    let command: SessionCommand | undefined
    /** Whether an earlier attempt may have been applied. */
    let uncertain = false
    try {
      // Allow two timeouts, so that a second server can still be tried if the first one used up its whole timeout.
      const options = { ...call, findMs: 2 * this.#writeTimeoutMs }
      const answer = await link.ask(what, options, async (server, signal) => {
        for (;;) {
          command ??= await session.begin(() => openSession(server, signal), signal)
          const stamp = command.stamp()
          try {
            return await send(server, stamp, uncertain, { signal, timeoutMs: this.#writeTimeoutMs })
          } catch (error) {
            if (!isExpiry(error)) {
              if (mayHaveArrived(error)) uncertain = true
              throw error
            }
            session.expired(stamp.session)
            if (uncertain) throw unknownOutcome(error)
            command.end()
            command = undefined
          }
        }
      })
      seen.through(answer.index)
      return answer
    } finally {
      command?.end()
    }
  }
}

async function* decoded(records: AsyncIterable<PinRecord>): AsyncGenerator<Pin> {
  for await (const { record } of records) yield decodePin(record).pin
}

const isExpiry = (error: unknown): boolean => errorCode(error) === 'session-expired'

/** Whether the server has answered with a definite refusal of the write. */
const isRefusal = (error: unknown): boolean =>
  (error as { name?: unknown }).name === 'RpcRemoteError' && !isOfServer(error) && !isExpiry(error)

const unknownOutcome = (cause: unknown): ConsensusUnavailableError =>
  new ConsensusUnavailableError(
    `it is unknown whether the operation was applied: a server failed before it had answered, and the next one refuses it: ${errorMessage(cause)}`,
    { cause }
  )
