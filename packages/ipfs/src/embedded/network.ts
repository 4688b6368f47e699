/**
 * The network of the embedded node: its libp2p host, its permanent connections, and the block exchange. Called by `node.ts`.
 */

import type { Libp2p } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { isPrivate } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import type { Logger } from '@quorate/base'
import { createRpc, type RpcEndpoint } from '@quorate/wire'
import { connectedPeers } from '@quorate/wire/hosts'
import { createLibp2p } from 'libp2p'
import type { CID } from 'multiformats/cid'
import type { SwarmRoles } from '../connector.ts'
import { MAX_BLOCK_BYTES } from '../dag/cids.ts'
import { IpfsRequestError } from '../errors.ts'
import { BlockClient, CALL_BYTES } from './exchange/block-client.ts'
import { BlockPusher } from './exchange/block-pusher.ts'
import { relayBlocks } from './exchange/block-relay.ts'
import { serveBlocks } from './exchange/block-server.ts'
import { Exchange, type LocalBlocks } from './exchange/exchange.ts'
import { PrivateHost } from './exchange/private-host.ts'
import { type BlockKeeper, PushedBlocks } from './exchange/pushed-blocks.ts'
import { RemoteReader } from './exchange/remote-reader.ts'
import type { ServedBlocks } from './exchange/served-blocks.ts'
import { Suppliers, type Supply } from './exchange/suppliers.ts'
import { loadOrCreateIdentity } from './identity.ts'
import type { EmbeddedNodeInit } from './init.ts'
import { hostOptions } from './network-config.ts'
import { DhtClient } from './routing/dht-client.ts'
import { Providers } from './routing/providers.ts'
import { AMINO_DHT_PROTOCOL, BOOTSTRAP_MULTIADDRS, DELEGATED_ROUTING_URL } from './routing/public-network.ts'
import { peerOf, Swarm } from './swarm.ts'

/** The maximum number of origins of a pin to connect to. */
const MAX_ORIGINS = 10
const ORIGIN_TIMEOUT_MS = 10_000

/** The protocol for blocks between nodes that know each other. `block-frames.ts` defines its messages. */
const BLOCKS_PROTOCOL = '/quorate/blocks/1'
/** A trusted node can make this node buffer one message for each of its calls, and one window for each call of this node. */
const BLOCKS_LIMITS = {
  // A message contains one block of the maximum size, or several smaller ones.
  maxMessageBytes: MAX_BLOCK_BYTES + 1024,
  maxCalls: 16,
  windowBytes: CALL_BYTES,
  streamWindowBytes: 8 * 1024 * 1024,
  maxQueuedBytes: 8 * 1024 * 1024
}

/** The calls that readers may make. */
const READING_CALLS = ['get', 'has']

export interface NetworkComponents {
  readonly blocks: LocalBlocks & { room(): Promise<void> }
  readonly served: ServedBlocks
  readonly keeper: BlockKeeper
  readonly logger: Logger
}

export class Network {
  readonly exchange: Exchange
  readonly #libp2p: Libp2p
  readonly #connected: () => ReadonlySet<string>
  readonly #swarm: Swarm
  readonly #providers: Providers | undefined
  readonly #isPublic: boolean
  readonly #privateHost: PrivateHost | undefined
  readonly #rpc: RpcEndpoint
  readonly #client: BlockClient
  readonly #pushed: PushedBlocks
  readonly #reader: RemoteReader
  readonly #heldForPeers = { bytes: 0 }
  readonly #components: NetworkComponents

  private constructor(libp2p: Libp2p, components: NetworkComponents, isPublic: boolean) {
    const { blocks, keeper, logger } = components
    this.#components = components
    this.#libp2p = libp2p
    this.#connected = connectedPeers(libp2p)
    this.#isPublic = isPublic
    this.#swarm = new Swarm(libp2p, logger)
    this.#providers = isPublic
      ? new Providers({ libp2p, logger, delegatedRoutingUrl: DELEGATED_ROUTING_URL })
      : undefined
    const swarm = this.#swarm
    const isSource = (peer: string): boolean => swarm.isSource(peer)
    const mayRead = (peer: string): boolean => swarm.mayRead(peer)
    this.#rpc = createRpc({
      libp2p,
      protocol: BLOCKS_PROTOCOL,
      limits: BLOCKS_LIMITS,
      accept: mayRead,
      authorize: (peer, method) => (READING_CALLS.includes(method) ? mayRead(peer) : swarm.isTrusted(peer))
    })
    serveBlocks(this.#rpc, components.served)
    relayBlocks(this.#rpc, (node) => swarm.isTrusted(node) && swarm.isConnected(node))
    this.#pushed = new PushedBlocks(this.#rpc, keeper)
    this.#reader = new RemoteReader(this.#rpc)
    this.#client = new BlockClient({
      rpc: this.#rpc,
      sources: () => swarm.connectedSources(),
      relays: () => swarm.connectedRelays(),
      isTrusted: (node) => swarm.isTrusted(node),
      unreached: () => swarm.unreachedTrusted(),
      peers: () => (isPublic ? this.peers() : swarm.connectedSources()),
      onBlock: (cid, bytes) => this.exchange.received(cid, bytes),
      room: () => blocks.room(),
      logger
    })
    const suppliers = new Suppliers({
      strangers: () => libp2p.getConnections().filter(({ remotePeer }) => !isSource(remotePeer.toString())),
      isSource,
      isNowhere: async (cid) => swarm.isComplete() && (await this.#client.isNowhere(cid)) && swarm.isComplete(),
      onBlock: (cid, bytes) => this.exchange.received(cid, bytes)
    })
    this.#privateHost = isPublic
      ? undefined
      : new PrivateHost({ libp2p, mayRead, isSource, onRefused: (stream, peer) => suppliers.accept(stream, peer) })
    this.exchange = new Exchange({
      libp2p: this.#privateHost?.libp2p ?? libp2p,
      blocks,
      onStarved: (cid) => this.#providers?.seek(cid),
      askSources: (cid, signal) => this.#client.ask(cid, signal),
      askStrangers: (cid, supply, signal) => suppliers.ask(cid, supply, signal),
      answersDirectly: (peer) => this.#client.answers(peer.toString()),
      hasOtherPeers: () => this.#client.hasOthers()
    })
    libp2p.addEventListener('peer:connect', ({ detail }) => {
      if (!isSource(detail.toString())) return
      this.#client.onConnected(detail.toString())
      this.exchange.askSourcesNow()
    })
  }

  /** Resolves when the node listens. @throws if the address is in use */
  static async start(components: NetworkComponents, init: EmbeddedNodeInit): Promise<Network> {
    const isPublic = init.network === 'public'
    let network: Network | undefined
    const libp2p = await createLibp2p(
      await hostOptions({
        network: init.network,
        privateKey: await loadOrCreateIdentity(init.folder, components.logger),
        listenMultiaddrs: init.listenMultiaddrs,
        announceMultiaddrs: init.announceMultiaddrs ?? [],
        isSource: (address) => network?.isSource(peerOf(address) ?? '') ?? false
      })
    )
    network = new Network(libp2p, components, isPublic)
    await libp2p.start()
    await network.#rpc.start()
    await network.exchange.start()
    if (isPublic) void network.connectSwarm([], new AbortController().signal)
    return network
  }

  async stop(): Promise<void> {
    this.#swarm.stop()
    this.#providers?.stop()
    this.#client.stop()
    this.#pushed.stop()
    await this.#rpc.stop()
    await this.exchange.stop()
    await this.#libp2p.stop()
  }

  /** True for the trusted nodes and the remote nodes. */
  isSource(peer: string): boolean {
    return this.#swarm.isSource(peer)
  }

  get peerId(): string {
    return this.#libp2p.peerId.toString()
  }

  /** All listen addresses, including loopback, each with the peer ID at the end. */
  addresses(): string[] {
    return this.#libp2p.getMultiaddrs().map(String)
  }

  peers(): string[] {
    return [...this.#connected()]
  }

  async connectSwarm(addresses: readonly string[], signal: AbortSignal, roles?: SwarmRoles): Promise<void> {
    const connecting = this.#swarm.set(addresses, this.#isPublic ? BOOTSTRAP_MULTIADDRS : [], signal, roles)
    this.#privateHost?.update()
    this.exchange.askSourcesNow()
    await connecting
  }

  /** Access to the DHT of the public network. */
  get dht(): DhtClient {
    const addresses = () => this.#libp2p.getMultiaddrs().filter((address) => !isPrivate(address))
    return new DhtClient({ libp2p: this.#libp2p, protocol: AMINO_DHT_PROTOCOL, addresses })
  }

  /** See `BlockClient.usefulWants`. */
  get usefulWants(): number {
    return this.#client.usefulWants
  }

  /** Whether a source says that it has the block. */
  isNear(cid: CID): Promise<boolean> {
    return this.#client.isNear(cid)
  }

  /** See `EmbeddedFeatures.readFrom`. */
  readFrom(node: string, cids: readonly CID[], signal: AbortSignal): ReturnType<RemoteReader['read']> {
    if (!this.#swarm.connectedSources().includes(node)) throw new IpfsRequestError(`node ${node} is not connected`)
    return this.#reader.read(node, cids, signal)
  }

  /** Sends the blocks of an upload to those of the given nodes that are connected sources. */
  pushTo(nodes: readonly string[], uploadId: number): BlockPusher {
    const connected = this.#swarm.connectedSources().filter((node) => nodes.includes(node))
    return new BlockPusher({ rpc: this.#rpc, held: this.#heldForPeers, ...this.#components }, uploadId, connected)
  }

  /** The strangers that may be asked for the blocks of a pin. Undefined on a public node, because it asks all nodes. */
  supplyOf(origins: readonly string[], isStoredBefore: boolean): Supply | undefined {
    if (this.#isPublic) return undefined
    const ids = origins.flatMap((origin) => {
      try {
        return peerIdFromString(peerOf(multiaddr(origin)) ?? '').toString()
      } catch {
        return []
      }
    })
    return { origins: new Set(ids), maySearch: !isStoredBefore }
  }

  /** Connects in the background to nodes that may have the content of a pin. Failures are ignored. */
  connectToOrigins(origins: readonly string[], signal: AbortSignal): void {
    for (const origin of origins.slice(0, MAX_ORIGINS)) {
      const dial = async () => {
        await this.#libp2p.dial(multiaddr(origin), {
          signal: AbortSignal.any([signal, AbortSignal.timeout(ORIGIN_TIMEOUT_MS)])
        })
      }
      dial().catch(() => undefined)
    }
  }
}
