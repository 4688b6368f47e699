/**
 * The search of one pin in the public network, for the blocks that the sources lack. It runs beside bitswap, which asks every connected node.
 * A gateway that has sent a block is asked first for the next one. Otherwise it tries the origins, and then every provider of the block.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { PeerInfo } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { Semaphore } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { Trust } from '../transport/address-guard.ts'
import { type WebAddress, webAddress } from '../transport/web-address.ts'
import type { Providers } from './providers.ts'
import { reasonOf, SearchReport } from './search-report.ts'

/** The connected nodes have this time to send a block, before providers are looked up. */
const STARVED_MS = 1000
const FIRST_PAUSE_MS = 5000
const LONGEST_PAUSE_MS = 60_000
/** The attempts of one search. Two searches whose providers hang do not take all the slots of `Providers`. */
const CONCURRENT_ATTEMPTS = 12
const GATEWAYS_OF_A_PROVIDER = 3
const REPORT_INTERVAL_MS = 100

export interface SearchInit {
  readonly providers: Pick<Providers, 'find' | 'connect' | 'getBlock'>
  readonly origins: readonly Multiaddr[]
  /** The bytes match the CID. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
  /** Gets the text of `SearchReport` soon after it has changed. */
  readonly onReport?: ((text: string) => void) | undefined
}

interface Gateway {
  /** The provider or origin in the report. */
  readonly name: string
  readonly address: WebAddress
  readonly trust: Trust
}

export class Search {
  readonly #init: SearchInit
  readonly #report = new SearchReport()
  readonly #slots = new Semaphore(CONCURRENT_ATTEMPTS)
  /** It has sent the latest block. */
  #gateway: Gateway | undefined
  #reporting: NodeJS.Timeout | undefined

  constructor(init: SearchInit) {
    this.#init = init
  }

  /** Connects to the origins that are not gateways. Never rejects. */
  async connectToOrigins(signal: AbortSignal): Promise<void> {
    const nodes = this.#init.origins.filter((origin) => webAddress(origin, 'http') === undefined)
    await Promise.all(nodes.map((origin) => this.#connect(nameOf(origin), origin, signal)))
  }

  /** Searches until the signal aborts. Never rejects. */
  async ask(cid: CID, signal: AbortSignal): Promise<void> {
    try {
      for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
        if (this.#gateway !== undefined) await this.#request(this.#gateway, cid, signal)
        signal.throwIfAborted()
        await this.#askAll(cid, signal)
        await delay(pauseMs, undefined, { signal })
      }
    } catch {
      // The block has arrived, or is not wanted any more.
    }
  }

  async #askAll(cid: CID, signal: AbortSignal): Promise<void> {
    const attempts = this.#init.origins.flatMap((origin) => {
      const address = webAddress(origin, 'http')
      return address === undefined
        ? []
        : this.#request({ name: address.url.host, address, trust: 'origin' }, cid, signal)
    })
    await delay(STARVED_MS, undefined, { signal })
    // A record with wrong addresses must not hide another one of the same node.
    const seen = new Set<string>()
    const onProvider = (provider: PeerInfo): void => {
      const key = `${provider.id} ${provider.multiaddrs}`
      if (!seen.has(key)) attempts.push(this.#try(provider, cid, signal))
      seen.add(key)
    }
    const onRouterFailed = (name: string, error: unknown): void => {
      if (signal.aborted) return
      this.#report.noteRouter(name, reasonOf(error))
      this.#reportSoon()
    }
    await this.#init.providers.find(cid, { onProvider, onRouterFailed }, signal)
    await Promise.all(attempts)
  }

  async #try({ id, multiaddrs }: PeerInfo, cid: CID, signal: AbortSignal): Promise<void> {
    const name = id.toString()
    const gateways = multiaddrs.flatMap((address) => webAddress(address, 'http') ?? [])
    const others = multiaddrs.filter((address) => webAddress(address, 'http') === undefined)
    await Promise.all([
      ...gateways
        .slice(0, GATEWAYS_OF_A_PROVIDER)
        .map((address) => this.#request({ name, address, trust: 'stranger' }, cid, signal)),
      gateways.length > 0 && others.length === 0 ? undefined : this.#connect(name, { id, multiaddrs: others }, signal)
    ])
  }

  #connect(name: string, target: PeerInfo | Multiaddr, signal: AbortSignal): Promise<void> {
    return this.#attempt(name, signal, async () => {
      await this.#init.providers.connect(target, signal)
      return 'is connected, but did not send the missing block'
    })
  }

  #request(gateway: Gateway, cid: CID, signal: AbortSignal): Promise<void> {
    return this.#attempt(gateway.name, signal, async () => {
      try {
        const bytes = await this.#init.providers.getBlock(gateway.address, gateway.trust, cid, signal)
        this.#gateway = gateway
        this.#init.onBlock(cid, bytes)
        return 'sent other blocks'
      } catch (error) {
        if (this.#gateway === gateway && !signal.aborted) this.#gateway = undefined
        throw error
      }
    })
  }

  /** Never rejects. @param task - resolves to the outcome */
  async #attempt(name: string, signal: AbortSignal, task: () => Promise<string>): Promise<void> {
    this.#report.note(name, 'has not answered yet', true)
    this.#reportSoon()
    const release = await this.#slots.acquire()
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

const nameOf = (origin: Multiaddr): string => origin.toString().replace(/^.*\/p2p\//, '')
