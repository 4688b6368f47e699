/**
 * The routing functions that only a public node has: looking up providers, looking up and publishing IPNS records, and
 * remembering DHT peers across restarts. Loaded and created by `network.ts`.
 */

import { join } from 'node:path'
import type { Libp2p, PeerInfo } from '@libp2p/interface'
import { pause, Tasks } from '@quorate/base'
import { withoutPeerId } from '@quorate/wire/hosts'
import type { CID } from 'multiformats/cid'
import type { NodeAddresses } from '../../network-features.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import type { AddressGuard } from '../transport/address-guard.ts'
import { GuardedHttp } from '../transport/guarded-http.ts'
import { AMINO_DHT_PROTOCOL, BOOTSTRAP_MULTIADDRS, ROUTER_URLS } from '../transport/public-network.ts'
import { DhtServers } from './dht-servers.ts'
import { KnownPeers } from './known-peers.ts'
import { getNameRecords, type NameRouting, putNameRecord } from './name-records.ts'
import { NameSender } from './name-sender.ts'
import { ProviderFetch, type ProviderFetchInit } from './provider-fetch.ts'
import { Providers } from './providers.ts'
import { Router } from './routers.ts'

const FIND_TIMEOUT_MS = 35_000
const FIRST_SAVE_MS = 10_000
const SAVE_INTERVAL_MS = 5 * 60_000

export class PublicRouting {
  readonly bootstrapMultiaddrs: readonly string[]
  readonly #libp2p: Libp2p
  readonly #http: GuardedHttp
  readonly #routers: readonly Router[]
  readonly #providers: Providers
  readonly #names: NameRouting
  readonly #known: KnownPeers
  readonly #tasks = new Tasks()
  /** The IDs of the connected peers that are DHT servers. */
  readonly #dhtPeers = new Set<string>()

  constructor(libp2p: Libp2p, guard: AddressGuard, init: EmbeddedNodeInit) {
    this.bootstrapMultiaddrs = init.bootstrapMultiaddrs ?? BOOTSTRAP_MULTIADDRS
    this.#libp2p = libp2p
    this.#http = new GuardedHttp(guard)
    const routers = (init.routers ?? ROUTER_URLS).map((url) => new Router(url, this.#http))
    this.#routers = routers
    const servers = DhtServers.of(libp2p, AMINO_DHT_PROTOCOL)
    this.#providers = new Providers({ libp2p, http: this.#http, routers, servers })
    const sender = new NameSender(servers, this.#tasks.signal)
    this.#names = { servers, sender, routers: routers.filter((router) => router.hasNames) }
    this.#known = new KnownPeers(join(init.folder, 'dht-peers.json'), this.bootstrapMultiaddrs)
    libp2p.addEventListener('peer:identify', ({ detail: { peerId, protocols, connection } }) => {
      if (protocols.includes(AMINO_DHT_PROTOCOL) && connection.status === 'open') this.#dhtPeers.add(peerId.toString())
    })
    libp2p.addEventListener('peer:disconnect', ({ detail }) => this.#dhtPeers.delete(detail.toString()))
  }

  get dhtPeerCount(): number {
    return this.#dhtPeers.size
  }

  /** The delegated routers that are currently failing, each formatted as "host (reason)". */
  get silentRouters(): readonly string[] {
    return this.#routers.flatMap(({ name, problem }) => (problem === undefined ? [] : `${name} (${problem})`))
  }

  /** Connects to the remembered peers of the DHT, in the background. */
  redial(): void {
    for (const address of this.#known.addresses)
      this.#providers.connect(address, this.#tasks.signal).catch(() => undefined)
  }

  async start(): Promise<void> {
    for (const router of this.#routers) router.start()
    await this.#known.load()
    this.redial()
    this.#tasks.run(async (signal) => {
      for (let ms = FIRST_SAVE_MS; await pause(ms, signal); ms = SAVE_INTERVAL_MS) void this.#savePeers()
    })
  }

  async stop(): Promise<void> {
    await this.#tasks.stop()
    for (const router of this.#routers) router.stop()
    this.#http.close()
    await this.#savePeers()
  }

  providerFetch(init: Omit<ProviderFetchInit, 'providers'>): ProviderFetch {
    return new ProviderFetch({ ...init, providers: this.#providers })
  }

  /**
   * Looks up at most `count` other nodes that provide a block. The providers are returned as the DHT and the routers
   * report them, without being dialled.
   */
  async findProviders(cid: CID, count: number, signal: AbortSignal): Promise<NodeAddresses[]> {
    if (count === 0) return []
    const found = new Map<string, NodeAddresses>()
    const [enough, routers] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const onProvider = (provider: PeerInfo): void => {
      const id = provider.id.toString()
      if (found.size < count && !found.get(id)?.addresses.length)
        found.set(id, { id, addresses: provider.multiaddrs.map(withoutPeerId) })
      if (found.size === count) enough.resolve()
    }
    const ended = new AbortController()
    const lookup = AbortSignal.any([signal, ended.signal])
    const events = { onProvider, onRouterFailed: () => undefined, onRoutersEnded: routers.resolve }
    const all = Promise.all([this.#providers.find(cid, events, lookup), routers.promise])
    await Promise.race([all, enough.promise, pause(FIND_TIMEOUT_MS, lookup)])
    ended.abort()
    signal.throwIfAborted()
    return [...found.values()]
  }

  getNameRecords(name: string, signal: AbortSignal): Promise<Uint8Array[]> {
    return getNameRecords(this.#names, name, signal)
  }

  putNameRecord(name: string, record: Uint8Array, signal: AbortSignal): Promise<void> {
    return putNameRecord(this.#names, name, record, signal)
  }

  /**
   * Saves the connected DHT servers to a file. Only outbound connections are used, because only an address that this
   * node has dialled is known to work.
   */
  #savePeers(): Promise<void> {
    const dialled = this.#libp2p
      .getConnections()
      .filter(({ direction, remotePeer }) => direction === 'outbound' && this.#dhtPeers.has(remotePeer.toString()))
    return this.#known.save(
      dialled.map(({ remoteAddr, remotePeer }) => `${withoutPeerId(remoteAddr)}/p2p/${remotePeer}`)
    )
  }
}
