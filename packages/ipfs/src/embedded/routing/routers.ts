/**
 * A client for a delegated router (https://specs.ipfs.tech/routing/http-routing-v1/), an HTTP service that looks up
 * providers and IPNS records. Routers also know large providers that are not in the DHT.
 *
 * A probe request tests whether the router answers. It is sent at the start, after a failed request, and periodically.
 * While a router is unresponsive or is rate-limiting this node, only probes are sent to it, and all other requests fail
 * immediately.
 */

import type { IncomingMessage } from 'node:http'
import type { PeerInfo } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { Backoff, orUndefined, Semaphore } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { BadAnswerError, type GuardedHttp, readBody } from '../transport/guarded-http.ts'
import { INDEXER_URL } from '../transport/public-network.ts'
import { reasonOf } from './provider-report.ts'

/** Maximum size of a list of providers. The rest of a longer response is ignored. */
const MAX_ANSWER_BYTES = 1024 * 1024
const MAX_ADDRESSES = 32
/**
 * The maximum size of an IPNS record.
 *
 * @see https://specs.ipfs.tech/ipns/ipns-record/#record-size-limit
 */
const MAX_RECORD_BYTES = 10 * 1024
const RECORD_TYPE = 'application/vnd.ipfs.ipns-record'
const PROVIDER_TYPES = 'application/x-ndjson, application/json;q=0.5'
/**
 * Limits on the provider lookups at one router. Up to `CONCURRENT_LOOKUPS` run at a time, and further lookups are
 * queued. A new lookup fails if `MAX_LOOKUPS` are already running or queued.
 */
const CONCURRENT_LOOKUPS = 16
const MAX_LOOKUPS = 256
const LOOKUP_TIMEOUT_MS = 30_000
/**
 * The probe asks for the providers of the empty folder. Many nodes provide that CID, so even a router that has to look
 * it up in the DHT answers quickly.
 */
const PROBE_PATH = 'providers/bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354'
const PROBE_TIMEOUT_MS = 5000
const PROBE_INTERVAL_MS = 10 * 60_000
/**
 * The pause before the probe that follows a failure. It doubles with each failure, and is reset when a normal request
 * succeeds.
 */
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
/** A router that fails faster than this still gets normal requests, because its failures cause no noticeable delay. */
const QUICK_FAILURE_MS = 1000

const isRateLimited = (error: unknown): boolean => error instanceof BadAnswerError && error.status === 429

export class Router {
  /** The router's host, for messages. It omits any credentials that the URL contains. */
  readonly name: string
  /** Whether the router handles IPNS records. False for a router that only looks up providers. */
  readonly hasNames: boolean
  readonly #base: string
  readonly #http: GuardedHttp
  readonly #slots = new Semaphore(CONCURRENT_LOOKUPS)
  readonly #stopped = new AbortController()
  #lookups = 0
  #problem: string | undefined
  /**
   * Controls whether normal requests are allowed. It is aborted, with the failure as the reason, while only probes are
   * sent to the router.
   */
  #usable = new AbortController()
  readonly #backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
  /** When the next probe is due. -Infinity while a probe is running. */
  #probeAtMs = Number.POSITIVE_INFINITY
  #timer: NodeJS.Timeout | undefined

  constructor(url: string, http: GuardedHttp) {
    this.name = new URL(url).host
    this.#base = url.replace(/(?:\/routing\/v1)?\/*$/, '')
    this.hasNames = this.#base !== INDEXER_URL
    this.#http = http
  }

  /**
   * Why the router is failing, such as "refused the connection". Undefined if the router answers, and before the first
   * probe has finished.
   */
  get problem(): string | undefined {
    return this.#problem
  }

  start(): void {
    void this.#probe()
  }

  stop(): void {
    this.#stopped.abort()
    clearTimeout(this.#timer)
  }

  async *providers(cid: CID, signal: AbortSignal): AsyncGenerator<PeerInfo> {
    if (this.#lookups >= MAX_LOOKUPS) throw new BadAnswerError('has too many open requests')
    this.#lookups++
    const release = await this.#slots.acquire()
    const timeout = new AbortController()
    const timer = setTimeout(() => timeout.abort(), LOOKUP_TIMEOUT_MS)
    try {
      yield* this.#providers(cid, AbortSignal.any([signal, timeout.signal]))
    } finally {
      clearTimeout(timer)
      release()
      this.#lookups--
    }
  }

  async *#providers(cid: CID, signal: AbortSignal): AsyncGenerator<PeerInfo> {
    const response = await this.#send(`providers/${cid.toV1()}`, { accept: PROVIDER_TYPES }, signal)
    if (response === undefined) return
    const isOneObject = response.headers['content-type']?.startsWith('application/json') === true
    let text = ''
    let bytes = 0
    for await (const chunk of response.setEncoding('latin1') as AsyncIterable<string>) {
      bytes += chunk.length
      if (bytes > MAX_ANSWER_BYTES) return
      text += chunk
      if (isOneObject || !chunk.includes('\n')) continue
      const lines = text.split('\n')
      text = lines.pop() ?? ''
      for (const line of lines) yield* parseProviders(line)
    }
    yield* parseProviders(text)
  }

  /**
   * Requests the IPNS record of a name. Returns undefined if the router has none. The caller must validate the record.
   */
  async getRecord(name: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const response = await this.#send(`ipns/${name}`, { accept: RECORD_TYPE }, signal)
    // The content type is checked, because a router that lacks the record may still answer with status 200 and another
    // type.
    if (response?.headers['content-type']?.startsWith(RECORD_TYPE)) return await readBody(response, MAX_RECORD_BYTES)
    response?.destroy()
    return undefined
  }

  async putRecord(name: CID, record: Uint8Array, signal: AbortSignal): Promise<void> {
    const response = await this.#send(`ipns/${name}`, { 'content-type': RECORD_TYPE }, signal, record)
    if (response === undefined) throw new Error(`the router ${this.name} takes no IPNS records`)
    response.destroy()
  }

  async #send(
    path: string,
    headers: Record<string, string>,
    signal: AbortSignal,
    body?: Uint8Array
  ): Promise<IncomingMessage | undefined> {
    const usable = this.#usable.signal
    usable.throwIfAborted()
    const startMs = performance.now()
    try {
      const response = await this.#request(path, headers, AbortSignal.any([signal, usable]), body)
      this.#backoff.reset()
      if (this.#problem !== undefined) this.#probeIn(FIRST_PAUSE_MS)
      return response
    } catch (error) {
      usable.throwIfAborted()
      if (isRateLimited(error)) this.#fail(error, true)
      // The failure may be specific to this request, so a probe decides whether the router is failing.
      else if (this.#problem === undefined && (!signal.aborted || performance.now() - startMs > QUICK_FAILURE_MS))
        this.#probeIn(FIRST_PAUSE_MS)
      throw error
    }
  }

  async #probe(): Promise<void> {
    this.#probeAtMs = Number.NEGATIVE_INFINITY
    const startMs = performance.now()
    const timeout = AbortSignal.timeout(PROBE_TIMEOUT_MS)
    const [result] = await Promise.allSettled([
      this.#request(PROBE_PATH, { accept: PROVIDER_TYPES }, AbortSignal.any([this.#stopped.signal, timeout]))
    ])
    this.#probeAtMs = Number.POSITIVE_INFINITY
    if (result.status === 'rejected') {
      const isSlow = timeout.aborted || performance.now() - startMs > QUICK_FAILURE_MS
      this.#fail(result.reason, isSlow || isRateLimited(result.reason))
      return
    }
    result.value?.destroy()
    this.#problem = undefined
    if (this.#usable.signal.aborted) this.#usable = new AbortController()
    this.#probeIn(PROBE_INTERVAL_MS)
  }

  #fail(error: unknown, isResting: boolean): void {
    this.#problem = reasonOf(error)
    if (isResting) this.#usable.abort(new BadAnswerError(this.#problem))
    else if (this.#usable.signal.aborted) this.#usable = new AbortController()
    this.#probeIn(this.#backoff.next())
  }

  /** Schedules a probe, unless one is running or is already scheduled for an earlier time. */
  #probeIn(ms: number): void {
    if (this.#stopped.signal.aborted || performance.now() + ms >= this.#probeAtMs) return
    this.#probeAtMs = performance.now() + ms
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => void this.#probe(), ms).unref()
  }

  #request(path: string, headers: Record<string, string>, signal: AbortSignal, body?: Uint8Array) {
    const url = new URL(`${this.#base}/routing/v1/${path}`)
    return this.#http.send({ url, trust: 'operator', headers, signal, ...(body && { body }) })
  }
}

/**
 * Parses JSON that is either one provider record or an object with a list of records. Invalid records and invalid
 * addresses are skipped.
 */
function parseProviders(text: string): PeerInfo[] {
  const answer = orUndefined(() => JSON.parse(text) as { Providers?: unknown } | null)
  const records = (Array.isArray(answer?.Providers) ? answer.Providers : [answer]) as { ID: string; Addrs?: string[] }[]
  const addressesOf = (texts: readonly string[]) =>
    texts.slice(0, MAX_ADDRESSES).flatMap((address) => orUndefined(() => multiaddr(String(address))) ?? [])
  return records.flatMap(
    (record) =>
      orUndefined(() => ({ id: peerIdFromString(record.ID), multiaddrs: addressesOf(record.Addrs ?? []) })) ?? []
  )
}
