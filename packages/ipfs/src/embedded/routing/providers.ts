/**
 * Finds the providers of a block in the public network, and contacts them. It either connects to a provider so that
 * bitswap can request the block, or requests the block from the provider's HTTP gateway
 * (https://specs.ipfs.tech/http-gateways/trustless-gateway/). All fetches (`provider-fetch.ts`) share one instance and
 * its concurrency limits. Not used in a private network.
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

/** Maximum number of concurrent DHT lookups. Each lookup dials dozens of nodes. */
const CONCURRENT_LOOKUPS = 8
/**
 * Maximum number of DHT lookups that are running or queued. Further lookups are skipped, and their fetches try again
 * later.
 */
const MAX_WAITING_LOOKUPS = 256
const LOOKUP_TIMEOUT_MS = 30_000
const DIAL_TIMEOUT_MS = 10_000
/** Maximum number of providers that one lookup accepts from each router, and from the DHT. */
const MAX_PROVIDERS = 100
/**
 * Maximum number of concurrent dials to providers. It is below the capacity of libp2p's dial queue, because dials to
 * members use that queue too.
 */
const CONCURRENT_DIALS = 64
/** Maximum number of concurrent requests to gateways. Each request can buffer one block in memory. */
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
  /** Called when every router has either answered or failed. */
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

  /**
   * Looks up the providers of a block in the DHT and at all delegated routers at the same time. Resolves when the DHT
   * lookup has finished, so a router may still report providers afterwards. Never rejects.
   */
  async find(cid: CID, events: LookupEvents, signal: AbortSignal): Promise<void> {
    const { libp2p, routers, servers } = this.#init
    // Duplicates are detected by ID and addresses together, so that a record with wrong addresses does not hide a
    // correct record of the same node.
    const seen = new Set<string>()
    /**
     * Creates the callback for the results of one router or of the DHT. The callback reports each new provider, and
     * returns false once it has reached `MAX_PROVIDERS`.
     */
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

  /** Requests a block from an HTTP gateway, and verifies it against its CID. */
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

/** Runs a task when a slot is free. The timeout starts only when the task gets its slot. */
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
