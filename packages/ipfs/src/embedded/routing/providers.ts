/**
 * Finds the nodes of the public network that have a block, and reaches them: it connects to a node, so that bitswap can request the block from it,
 * or requests the block from its HTTP gateway (https://specs.ipfs.tech/http-gateways/trustless-gateway/). All fetches (`provider-fetch.ts`) share it and
 * its limits. Not used in a private network.
 */

import type { Connection, Libp2p, PeerInfo } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { Deadline, Semaphore } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { MAX_BLOCK_BYTES, matchesCid } from '../../dag/cids.ts'
import type { Trust } from '../transport/address-guard.ts'
import { BadAnswerError, type GuardedHttp, readBody } from '../transport/guarded-http.ts'
import type { WebAddress } from '../transport/web-address.ts'
import type { DhtServers } from './dht-servers.ts'
import type { Router } from './routers.ts'

/** In the DHT. Each one dials dozens of nodes. */
const CONCURRENT_LOOKUPS = 8
/** Further lookups are skipped. Their fetches try again later. */
const MAX_WAITING_LOOKUPS = 256
const LOOKUP_TIMEOUT_MS = 30_000
const DIAL_TIMEOUT_MS = 10_000
/** For each router, and for the DHT. */
const MAX_PROVIDERS = 100
/** Below the length of libp2p's queue of dials, which members need too. */
const CONCURRENT_DIALS = 64
/** Each can hold one block in memory. */
const CONCURRENT_REQUESTS = 32
const BLOCK_TIMEOUT_MS = 60_000

export interface ProvidersInit {
  readonly libp2p: Libp2p
  readonly http: GuardedHttp
  readonly routers: readonly Router[]
  readonly servers: Pick<DhtServers, 'findProviders'>
}

export interface LookupEvents {
  onProvider(provider: PeerInfo): void
  onRouterFailed(name: string, error: unknown): void
  /** All routers have answered or failed. */
  onRoutersEnded?(): void
}

export class Providers {
  readonly #init: ProvidersInit
  readonly #lookups = new Semaphore(CONCURRENT_LOOKUPS)
  readonly #dials = new Semaphore(CONCURRENT_DIALS)
  readonly #requests = new Semaphore(CONCURRENT_REQUESTS)
  #waitingLookups = 0

  constructor(init: ProvidersInit) {
    this.#init = init
  }

  /** Asks the DHT and all routers at the same time. Resolves when the DHT has answered, so a router may name providers later. Never rejects. */
  async find(cid: CID, events: LookupEvents, signal: AbortSignal): Promise<void> {
    const { libp2p, routers, servers } = this.#init
    // A record with wrong addresses must not hide another one of the same node.
    const seen = new Set<string>()
    /** Returns a function that takes the providers of one source, and tells whether it takes more. */
    const taker = () => {
      let count = 0
      return (provider: PeerInfo): boolean => {
        const key = `${provider.id} ${provider.multiaddrs.map(String).sort()}`
        if (count < MAX_PROVIDERS && !seen.has(key) && !provider.id.equals(libp2p.peerId)) {
          seen.add(key)
          count++
          events.onProvider(provider)
        }
        return count < MAX_PROVIDERS
      }
    }
    const ask = async (router: Router): Promise<void> => {
      const take = taker()
      for await (const provider of router.providers(cid, signal)) if (!take(provider)) return
    }
    const asked = routers.map((router) => ask(router).catch((error) => events.onRouterFailed(router.name, error)))
    void Promise.all(asked).then(() => events.onRoutersEnded?.())
    if (this.#waitingLookups >= MAX_WAITING_LOOKUPS) return
    this.#waitingLookups++
    await limited(this.#lookups, LOOKUP_TIMEOUT_MS, signal, (lookup) =>
      servers.findProviders(cid.multihash.bytes, taker(), lookup)
    ).catch(() => undefined)
    this.#waitingLookups--
  }

  /** Connects to a provider, or to the address of an origin. */
  async connect(target: PeerInfo | Multiaddr, signal: AbortSignal): Promise<Connection> {
    const { libp2p } = this.#init
    const open = 'id' in target ? libp2p.getConnections(target.id).find(({ status }) => status === 'open') : undefined
    if (open !== undefined) return open
    return await limited(this.#dials, DIAL_TIMEOUT_MS, signal, async (dial) => {
      if (!('id' in target)) return await libp2p.dial(target, { signal: dial })
      if (target.multiaddrs.length > 0) await libp2p.peerStore.merge(target.id, { multiaddrs: target.multiaddrs })
      return await libp2p.dial(target.id, { signal: dial })
    })
  }

  /** Returns the verified block. */
  getBlock(gateway: WebAddress, trust: Trust, cid: CID, signal: AbortSignal): Promise<Uint8Array> {
    return limited(this.#requests, BLOCK_TIMEOUT_MS, signal, async (request) => {
      const response = await this.#init.http.send({
        ...gateway,
        url: new URL(`/ipfs/${cid.toV1()}?format=raw`, gateway.url),
        headers: { accept: 'application/vnd.ipld.raw' },
        trust,
        signal: request
      })
      if (response === undefined) throw new BadAnswerError('does not have the block')
      const bytes = await readBody(response, MAX_BLOCK_BYTES)
      if (!matchesCid(cid, bytes)) throw new BadAnswerError('sent bytes that do not match the CID')
      return bytes
    })
  }
}

/** Runs a task in one of the slots. Its time begins when it has the slot. */
function limited<T>(
  slots: Semaphore,
  timeoutMs: number,
  signal: AbortSignal,
  task: (signal: AbortSignal) => Promise<T>
): Promise<T> {
  return slots.run(async () => {
    signal.throwIfAborted()
    using deadline = new Deadline(timeoutMs, signal, () => new BadAnswerError('did not answer in time'))
    return await task(deadline.signal).catch((error: unknown) => {
      throw deadline.signal.aborted && !signal.aborted ? deadline.signal.reason : error
    })
  })
}
