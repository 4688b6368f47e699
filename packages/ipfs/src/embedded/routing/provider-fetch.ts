/**
 * Fetches the blocks of one pin or read from the public network, when the cluster's own nodes lack them. Each block is
 * requested by bitswap (`exchange/bitswap-client.ts`), from any HTTP gateways among the pin's origins, and from the
 * gateway that sent the most recent block. `lookup-pace.ts` decides when to look up providers, and each provider that
 * is found is tried.
 */

import type { PeerInfo } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { Semaphore } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { blockKey } from '../../dag/cids.ts'
import { type BitswapClient, Session } from '../exchange/bitswap-client.ts'
import type { Trust } from '../transport/address-guard.ts'
import { type WebAddress, webAddress } from '../transport/web-address.ts'
import { type Lookup, LookupPace } from './lookup-pace.ts'
import { ProviderReport, reasonOf } from './provider-report.ts'
import type { Providers } from './providers.ts'

const TICK_MS = 125
/**
 * The pause before the gateways are asked again for the same block. It starts at the first value and doubles up to the
 * second.
 */
const FIRST_PAUSE_MS = 5000
const LONGEST_PAUSE_MS = 60_000
/** A gateway is considered to have stopped sending if no complete block has arrived from it for this long. */
const GATEWAY_SILENCE_MS = 5000
/**
 * If a block has not arrived this long after a provider lookup began for it, all connected nodes are asked whether they
 * have it.
 */
const ASK_ALL_MS = 4000
/**
 * Maximum number of concurrent attempts to reach the providers of one fetch, and also of concurrent requests to each of
 * its gateways. It is low enough that two fetches with unresponsive providers cannot occupy all slots of the shared
 * `Providers`.
 */
const CONCURRENT_ATTEMPTS = 12
const GATEWAYS_OF_A_PROVIDER = 3
const REPORT_INTERVAL_MS = 100

export interface ProviderFetchInit {
  readonly providers: Pick<Providers, 'find' | 'connect' | 'getBlock'>
  readonly bitswap: Pick<BitswapClient, 'want' | 'addProvider' | 'askAll' | 'outlookOf'>
  /** The root of the DAG. If it is omitted, the first requested block is treated as the root. */
  readonly root?: CID | undefined
  readonly origins: readonly Multiaddr[]
  /** The trust level for the addresses of HTTP gateways among the origins. @default 'origin' */
  readonly originTrust?: Trust
  /** Called for each block that a gateway has sent. The bytes are verified against the CID. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
  /** Called with the text of the `ProviderReport` shortly after the report has changed. */
  readonly onReport?: ((text: string) => void) | undefined
}

interface Gateway {
  /** The name under which this provider or origin appears in the report. */
  readonly name: string
  readonly address: WebAddress
  readonly trust: Trust
  readonly slots: Semaphore
}

interface Want {
  readonly cid: CID
  readonly signal: AbortSignal
  /**
   * The gateways that were asked for this block since the last retry pause. `requests` counts the gateway requests that
   * are still pending.
   */
  readonly asked: Set<Gateway>
  requests: number
  pauseMs: number
  againAtMs: number
  /** When the last provider lookup for this block began. 0 if there has been none. */
  lookedUpAtMs: number
  isLookedUp: boolean
  askAllAtMs: number
}

export class ProviderFetch {
  readonly #init: ProviderFetchInit
  readonly #report = new ProviderReport()
  readonly #slots = new Semaphore(CONCURRENT_ATTEMPTS)
  readonly #session = new Session()
  readonly #pace = new LookupPace(performance.now())
  readonly #wants = new Set<Want>()
  readonly #originGateways: readonly Gateway[]
  #root: CID | undefined
  /** The gateway that sent the most recent block. */
  #gateway: Gateway | undefined
  #gatewayAtMs = Number.NEGATIVE_INFINITY
  #gatewayBytes = 0
  /**
   * The tick timer, and the controller that is aborted when the fetch becomes idle. Undefined while no blocks are
   * wanted.
   */
  #active: { readonly timer: NodeJS.Timeout; readonly ended: AbortController } | undefined
  #reporting: NodeJS.Timeout | undefined

  constructor(init: ProviderFetchInit) {
    this.#init = init
    this.#root = init.root
    this.#originGateways = init.origins.flatMap((origin) => {
      const address = webAddress(origin, 'http')
      return address === undefined ? [] : gatewayOf(address.url.host, address, init.originTrust ?? 'origin')
    })
  }

  /** Connects to the origins that are not gateways. Never rejects. */
  async connectToOrigins(signal: AbortSignal): Promise<void> {
    const nodes = this.#init.origins.filter((origin) => webAddress(origin, 'http') === undefined)
    await Promise.all(nodes.map((origin) => this.#connect(nameOf(origin), origin, signal)))
  }

  /** Requests a block until the signal aborts. Never rejects. */
  ask(cid: CID, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve()
    const nowMs = performance.now()
    this.#root ??= cid
    const want: Want = {
      cid,
      signal,
      asked: new Set(),
      requests: 0,
      pauseMs: FIRST_PAUSE_MS,
      againAtMs: nowMs + FIRST_PAUSE_MS,
      lookedUpAtMs: 0,
      isLookedUp: false,
      askAllAtMs: Number.POSITIVE_INFINITY
    }
    this.#wants.add(want)
    if (this.#active === undefined) {
      this.#active = { timer: setInterval(() => this.#tick(), TICK_MS).unref(), ended: new AbortController() }
      this.#pace.resume(nowMs, this.#bytes)
    }
    this.#init.bitswap.want(this.#session, cid, signal)
    this.#askGateways(want)
    return new Promise((resolve) => {
      signal.addEventListener('abort', () => {
        this.#wants.delete(want)
        // The signal aborts when the block has arrived or the whole fetch is ending. Both cases can be treated as an
        // arrival.
        this.#pace.onBlock(performance.now(), want.lookedUpAtMs > 0 && !this.#isRoot(want))
        resolve()
      })
    })
  }

  get #bytes(): number {
    return this.#session.bytes + this.#gatewayBytes
  }

  #isRoot({ cid }: Want): boolean {
    return blockKey(cid) === blockKey(this.#root!)
  }

  #tick(): void {
    const { timer, ended } = this.#active!
    if (this.#wants.size === 0) {
      clearInterval(timer)
      ended.abort()
      this.#active = undefined
      return
    }
    const { bitswap, origins, root } = this.#init
    const nowMs = performance.now()
    const starved: Want[] = []
    let isAnswerExpected = origins.length > 0 || root === undefined
    for (const want of this.#wants) {
      if (want.requests === 0 && nowMs >= want.againAtMs) {
        want.asked.clear()
        want.pauseMs = Math.min(2 * want.pauseMs, LONGEST_PAUSE_MS)
        want.againAtMs = nowMs + want.pauseMs
      }
      this.#askGateways(want)
      if (nowMs >= want.askAllAtMs) {
        want.askAllAtMs = Number.POSITIVE_INFINITY
        bitswap.askAll(want.cid)
      }
      const outlook = bitswap.outlookOf(want.cid)
      const isDownloading = want.requests > 0 && nowMs - this.#gatewayAtMs < GATEWAY_SILENCE_MS
      if (this.#pace.isStalled || !(isDownloading || outlook === 'coming' || outlook === 'slow')) starved.push(want)
      isAnswerExpected ||= outlook === 'unanswered'
    }
    starved.sort((a, b) => a.lookedUpAtMs - b.lookedUpAtMs)
    const other = starved.find((want) => !want.isLookedUp && !this.#isRoot(want))
    const state = { bytes: this.#bytes, isStarved: starved.length > 0, hasOtherBlock: other !== undefined }
    const lookup = this.#pace.next(nowMs, { ...state, isAnswerExpected })
    if (lookup === 'block') void this.#lookUp(lookup, other!.cid, other!, other!.signal)
    else if (lookup === 'root') void this.#lookUp(lookup, this.#root!, starved[0]!, starved[0]!.signal)
    else if (lookup === 'faster') void this.#lookUp(lookup, this.#root!, undefined, ended.signal)
  }

  /**
   * Looks up the providers of `cid` and tries each one. Never rejects.
   *
   * @param want - the block to request from the providers. If it is undefined, each provider is asked for the most
   *   recently wanted block
   */
  async #lookUp(lookup: Lookup, cid: CID, want: Want | undefined, signal: AbortSignal): Promise<void> {
    const { providers, bitswap } = this.#init
    const target = (): Want | undefined => want ?? [...this.#wants].at(-1)
    if (want !== undefined) {
      want.askAllAtMs = Math.min(want.askAllAtMs, performance.now() + ASK_ALL_MS)
      if (lookup === 'block') Object.assign(want, { lookedUpAtMs: performance.now(), isLookedUp: true })
    }
    // The origins are dialled again, because an origin may have restarted or closed its connection.
    if (lookup !== 'block') void this.connectToOrigins(signal)
    let isFound = false
    const onProvider = (provider: PeerInfo): void => {
      isFound = true
      this.#try(provider, target(), signal)
    }
    const onRouterFailed = (name: string, error: unknown): void => {
      if (signal.aborted) return
      this.#report.noteRouter(name, reasonOf(error))
      this.#reportSoon()
    }
    await providers.find(cid, { onProvider, onRouterFailed }, signal)
    this.#pace.onEnded(performance.now(), lookup)
    if (want !== undefined && lookup === 'block') want.isLookedUp = false
    const last = target()
    if (!signal.aborted && last !== undefined && (!isFound || want === undefined)) bitswap.askAll(last.cid)
  }

  #try({ id, multiaddrs }: PeerInfo, want: Want | undefined, signal: AbortSignal): void {
    const name = id.toString()
    const gateways = multiaddrs.flatMap((address) => webAddress(address, 'http') ?? [])
    const others = multiaddrs.filter((address) => webAddress(address, 'http') === undefined)
    if (want !== undefined)
      for (const address of gateways.slice(0, GATEWAYS_OF_A_PROVIDER))
        void this.#request(gatewayOf(name, address, 'stranger'), want, this.#slots)
    if (gateways.length === 0 || others.length > 0) void this.#connect(name, { id, multiaddrs: others }, signal)
  }

  #connect(name: string, target: PeerInfo | Multiaddr, signal: AbortSignal): Promise<void> {
    return this.#attempt(name, this.#slots, signal, async () => {
      this.#init.bitswap.addProvider(this.#session, await this.#init.providers.connect(target, signal))
      return 'is connected, but did not send the missing block'
    })
  }

  /**
   * Requests a block from the gateway that sent the most recent block. The gateways among the origins are asked if
   * there is no such gateway, or if it fails or is silent.
   */
  #askGateways(want: Want): void {
    const latest = this.#gateway
    if (latest === undefined && this.#originGateways.length === 0) return
    if (this.#init.bitswap.outlookOf(want.cid) === 'coming') return
    if (latest !== undefined && !want.asked.has(latest)) void this.#request(latest, want)
    if (latest !== undefined && want.requests > 0 && performance.now() - this.#gatewayAtMs < GATEWAY_SILENCE_MS) return
    for (const origin of this.#originGateways) if (!want.asked.has(origin)) void this.#request(origin, want)
  }

  async #request(gateway: Gateway, want: Want, slots = gateway.slots): Promise<void> {
    const { cid, signal } = want
    want.asked.add(gateway)
    want.requests++
    await this.#attempt(gateway.name, slots, signal, async () => {
      const bytes = await this.#init.providers.getBlock(gateway.address, gateway.trust, cid, signal)
      this.#gateway = gateway
      this.#gatewayAtMs = performance.now()
      this.#gatewayBytes += bytes.length
      this.#init.onBlock(cid, bytes)
      return 'sent other blocks'
    })
    want.requests--
  }

  /**
   * Runs one attempt to use a provider when a slot is free, and records the outcome in the report. Never rejects.
   *
   * @param task - makes the attempt, and resolves to the text for the report
   */
  async #attempt(name: string, slots: Semaphore, signal: AbortSignal, task: () => Promise<string>): Promise<void> {
    this.#report.note(name, 'has not answered yet', true)
    this.#reportSoon()
    const release = await slots.acquire()
    try {
      if (!signal.aborted) this.#report.note(name, await task())
    } catch (error) {
      if (!signal.aborted) this.#report.note(name, reasonOf(error))
    } finally {
      release()
      this.#reportSoon()
    }
  }

  #reportSoon(): void {
    const { onReport } = this.#init
    if (onReport === undefined) return
    this.#reporting ??= setTimeout(() => {
      this.#reporting = undefined
      onReport(this.#report.toString())
    }, REPORT_INTERVAL_MS).unref()
  }
}

const gatewayOf = (name: string, address: WebAddress, trust: Trust): Gateway => ({
  name,
  address,
  trust,
  slots: new Semaphore(CONCURRENT_ATTEMPTS)
})

const nameOf = (origin: Multiaddr): string => origin.toString().replace(/^.*\/p2p\//, '')
