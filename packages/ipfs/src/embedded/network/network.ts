/**
 * The networking of the embedded node: its libp2p host, its permanent connections, and the exchange of blocks. Started
 * by `node.ts`.
 *
 * The node treats other IPFS nodes according to their role:
 *
 * - A *trusted node* belongs to a member of this cluster.
 * - A *remote node* belongs to another datacenter.
 * - The *sources* are the trusted nodes and the remote nodes. They are asked first for every missing block.
 * - A *reader* is not trusted, but may read blocks from this node. An *unfiltered reader* may also read denied blocks.
 * - A *stranger* is a node that the cluster does not know.
 * - An *origin* is a node that a pin names as having its content.
 */

import { randomBytes } from 'node:crypto'
import { access, constants } from 'node:fs/promises'
import type { Libp2p } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { type Logger, orUndefined, pause, type SendLimit } from '@quorate/base'
import { createRpc, type RpcEndpoint } from '@quorate/wire'
import { connectedPeers, TlsIdentity } from '@quorate/wire/hosts'
import { createLibp2p } from 'libp2p'
import type { CID } from 'multiformats/cid'
import type { PublicStatus, ReadPrivacy, SwarmRoles } from '../../connector.ts'
import { returnBlock } from '../../dag/block-buffers.ts'
import { MAX_BLOCK_BYTES } from '../../dag/cids.ts'
import { DenyList } from '../../deny/deny-list.ts'
import { DeniedBlockError, isDenied } from '../../deny/read-guard.ts'
import { IpfsRequestError } from '../../errors.ts'
import { addressInUse } from '../../foreign-errors.ts'
import { BitswapClient } from '../exchange/bitswap-client.ts'
import { BitswapServer, type LocalBlocks } from '../exchange/bitswap-server.ts'
import { BlockClient } from '../exchange/block-client.ts'
import { BlockPusher } from '../exchange/block-pusher.ts'
import { relayBlocks } from '../exchange/block-relay.ts'
import { BlockRequests } from '../exchange/block-requests.ts'
import { type AnswerGet, serveBlocks } from '../exchange/block-server.ts'
import { CALL_BYTES } from '../exchange/block-source.ts'
import { ANNOUNCE, DirectLinks, type DirectLinksComponents } from '../exchange/direct/direct-links.ts'
import { SharedPort } from '../exchange/direct/shared-port.ts'
import { DiscreetReads, type DiscreetReadsComponents } from '../exchange/discreet-reads.ts'
import { type AskStrangers, Exchange } from '../exchange/exchange.ts'
import { sourceAudience, strangerAudience } from '../exchange/private-audiences.ts'
import type { ServedBlocks } from '../exchange/served-blocks.ts'
import { Uplink } from '../exchange/uplink.ts'
import { loadOrCreateIdentity } from '../identity.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { AutoNat } from '../reach/autonat.ts'
import { PublicAddresses } from '../reach/public-addresses.ts'
import { PushedBlocks } from '../receiving/pushed-blocks.ts'
import type { Uploads } from '../receiving/uploads.ts'
import { DhtClient } from '../routing/dht-client.ts'
import type { PublicRouting } from '../routing/public-routing.ts'
import { AddressGuard } from '../transport/address-guard.ts'
import { ConnectionLimits } from '../transport/connection-limits.ts'
import { DialGuard } from '../transport/dial-guard.ts'
import { peerOf } from '../transport/ip-network.ts'
import { AMINO_DHT_PROTOCOL } from '../transport/public-network.ts'
import { TrafficMeter } from '../transport/traffic-meter.ts'
import { type HostInit, hostOptions, strangerOptions } from './network-config.ts'
import { NodeDirectory } from './node-directory.ts'
import { Swarm } from './swarm.ts'

/** Maximum number of a pin's origins that the node connects to. */
const MAX_ORIGINS = 10
const ORIGIN_TIMEOUT_MS = 10_000
/** How often a node that is not connected to any DHT server dials the servers that it remembers. */
const REJOIN_MS = 30_000
/** While a request is waiting for a denied block, how often the node checks whether all sources lack that block. */
const DENIED_LOOK_MS = 1000

/**
 * The block protocol, which transfers blocks between nodes that know each other. `block-frames.ts` defines its
 * messages.
 */
const BLOCKS_PROTOCOL = '/quorate/blocks/1'
/**
 * The limits of the block protocol. They bound the memory that a trusted node can make this node use: one message for
 * each incoming call, and one flow-control window for each outgoing call.
 */
const BLOCKS_LIMITS = {
  // A message contains one block of the maximum size, or several smaller ones.
  maxMessageBytes: MAX_BLOCK_BYTES + 1024,
  maxCalls: 20,
  windowBytes: CALL_BYTES,
  streamWindowBytes: 8 * 1024 * 1024,
  maxQueuedBytes: 8 * 1024 * 1024
}

/** The calls of the block protocol that readers may make. All other calls are reserved for trusted nodes. */
const READING_CALLS = ['get', 'has', ANNOUNCE]

export interface NetworkComponents extends Omit<DiscreetReadsComponents, 'askSources'> {
  readonly blocks: LocalBlocks & { room(): Promise<void> }
  readonly publicBlocks: LocalBlocks
  readonly served: ServedBlocks
  readonly uploads: Uploads
  readonly answerLease: (request: Uint8Array, isPublic: boolean) => Promise<Uint8Array>
  /** Returns the deny list. Blocks on that list are served only to trusted nodes and unfiltered readers. */
  readonly denyList: () => DenyList
  readonly sendLimit: SendLimit
  readonly logger: Logger
}

interface HostParts extends Pick<DirectLinksComponents, 'port' | 'identity'> {
  readonly limits: ConnectionLimits
}

/** The components that only a public node has. */
interface PublicParts {
  readonly routing: PublicRouting
  readonly addresses: AddressGuard
  readonly dials: DialGuard
  readonly hostInit: HostInit
}

/** Requests the blocks of one pin from strangers when the sources lack them. Dispose of it when the pin ends. */
export interface PinSupply extends Disposable {
  readonly ask: AskStrangers
}

export interface PinSupplyInit {
  readonly root?: CID
  readonly origins: readonly string[]
  /**
   * How far the addresses in `origins` are trusted. `stranger` applies the same restrictions as to an address from any
   * unknown node.
   *
   * @default 'origin'
   */
  readonly originTrust?: 'origin' | 'stranger'
  /**
   * True if the content was stored before, here or in another datacenter. A private node then asks no strangers except
   * the origins, so that it does not reveal the CIDs.
   */
  readonly isStoredBefore: boolean
  /** True for private content of this cluster, for which only the sources are asked. */
  readonly isSecret?: boolean
  /** Receives a report that lists the providers that a public node has found, with the result of trying each one. */
  readonly onReport?: (text: string) => void
}

export class Network {
  readonly exchange: Exchange
  readonly directory: NodeDirectory
  readonly traffic = new TrafficMeter()
  readonly #libp2p: Libp2p
  readonly #connected: () => ReadonlySet<string>
  readonly #swarm: Swarm
  readonly #public: PublicParts | undefined
  readonly #rpc: RpcEndpoint
  readonly #direct: DirectLinks
  readonly #uplink: Uplink
  readonly #client: BlockClient
  readonly #bitswap: BitswapClient
  readonly #bitswapServer: BitswapServer
  readonly #pushed: PushedBlocks
  readonly #requests: BlockRequests
  readonly #reads: DiscreetReads
  /** Asks the sources that speak only bitswap, as far as `Exchange` does not do that by itself. */
  readonly #askSources: AskStrangers
  readonly #heldForPeers = { bytes: 0 }
  readonly #components: NetworkComponents
  readonly #limits: ConnectionLimits
  readonly #own: PublicAddresses | undefined
  #rejoining: NodeJS.Timeout | undefined

  private constructor(
    libp2p: Libp2p,
    components: NetworkComponents,
    { limits, ...forDirect }: HostParts,
    publicParts: PublicParts | undefined
  ) {
    const isPublic = publicParts !== undefined
    const { blocks, uploads, logger } = components
    this.#components = components
    this.#libp2p = libp2p
    this.#connected = connectedPeers(libp2p)
    this.#public = publicParts
    this.#limits = limits
    this.#swarm = new Swarm(libp2p, logger)
    const swarm = this.#swarm
    const isSource = (peer: string): boolean => swarm.isSource(peer)
    this.directory = new NodeDirectory({ libp2p, dials: publicParts?.dials, isSource })
    const mayRead = (peer: string): boolean => swarm.mayRead(peer)
    this.#rpc = createRpc({
      libp2p,
      protocol: BLOCKS_PROTOCOL,
      limits: BLOCKS_LIMITS,
      accept: mayRead,
      authorize: (peer, method) => (READING_CALLS.includes(method) ? mayRead(peer) : swarm.isTrusted(peer))
    })
    const deniedTo = (peer: string): DenyList => (swarm.getsDeniedBlocks(peer) ? DenyList.empty : components.denyList())
    const probe = (node: string, signal: AbortSignal): Promise<unknown> =>
      Promise.all([this.#direct.probe(node), this.#rpc.ping(node, signal)])
    this.#uplink = new Uplink(probe, components.sendLimit)
    const getsPrivate = (node: string): boolean => swarm.getsPrivate(node)
    this.#direct = this.#createDirect(
      forDirect,
      serveBlocks(this.#rpc, components.served, deniedTo, this.#uplink, getsPrivate)
    )
    relayBlocks(this.#rpc, (node) => swarm.isTrusted(node) && swarm.isConnected(node), this.#uplink, getsPrivate)
    this.#requests = new BlockRequests(this.#rpc, this.#direct)
    const pull: BlockRequests['getAll'] = (node, ...rest) => this.#requests.getAll(this.#ifSource(node), ...rest)
    this.#pushed = new PushedBlocks(this.#rpc, uploads, (node) => this.#direct.prepare(node), pull)
    this.#rpc.handle('lease', (request) => components.answerLease(request, false))
    this.#rpc.handle('lease-public', (request) => components.answerLease(request, true))
    this.#client = new BlockClient({
      rpc: this.#rpc,
      requests: this.#requests,
      isWanted: (key) => this.exchange.isWanted(key),
      sources: () => swarm.connectedSources(),
      relays: () => swarm.connectedRelays(),
      isTrusted: (node) => swarm.isTrusted(node),
      getsPrivate,
      unreached: () => swarm.unreachedTrusted(),
      peers: () => (isPublic ? this.peers() : swarm.connectedSources()),
      onBlock: (cid, bytes) => this.exchange.received(cid, bytes),
      room: () => blocks.room(),
      logger
    })
    const bitswap = new BitswapClient({
      libp2p,
      isSource,
      isAskedOtherwise: (peer) => this.#client.answers(peer),
      onBlock: this.#onOutsideBlock
    })
    this.#bitswap = bitswap
    this.#bitswapServer = new BitswapServer({
      libp2p,
      blocks: components.publicBlocks,
      client: bitswap,
      mayRead: (peer) => isPublic || mayRead(peer),
      deniedTo,
      isSource,
      limit: components.sendLimit
    })
    const needsBitswap = (peer: string): boolean => isSource(peer) && !this.#client.hasAnswered(peer)
    const askSources: AskStrangers = (cid, signal) => bitswap.wantFrom(sourceAudience(needsBitswap), cid, signal)
    this.#askSources = isPublic ? askSources : () => undefined
    this.#reads = new DiscreetReads({ ...components, askSources: this.#askSources })
    this.exchange = new Exchange({
      askSources: (...request) => this.#client.ask(...request),
      // A public node needs nothing here: it asks the sources that speak only bitswap at the same time as the
      // strangers.
      onMissed: (cid, signal) => {
        if (!isPublic) void askSources(cid, signal)
      },
      onStored: (cid) => this.#bitswapServer.onStored(cid)
    })
    libp2p.addEventListener('peer:connect', ({ detail }) => {
      if (!isSource(detail.toString())) return
      this.#client.onConnected(detail.toString())
      this.exchange.askSourcesNow()
    })
    this.#own = publicParts && this.#watchAddresses(publicParts)
  }

  readonly #onOutsideBlock = (cid: CID, bytes: Uint8Array): void => {
    this.#reads.onBlock(cid)
    this.exchange.received(cid, bytes)
  }

  /** Sends a block that has just become public to the nodes that are waiting for it. */
  onPublished(cid: CID): void {
    this.#bitswapServer.onStored(cid)
  }

  #createDirect(parts: Omit<HostParts, 'limits'>, answerGet: AnswerGet): DirectLinks {
    const swarm = this.#swarm
    const refusal = (node: string): Error => new IpfsRequestError(`node ${node} may not make this call`)
    const direct = new DirectLinks({
      ...parts,
      rpc: this.#rpc,
      addressOf: (node) => swarm.tcpAddressOf(node),
      mayRead: (node) => swarm.mayRead(node),
      answerGet: (node) => (request, signal) => {
        if (!swarm.mayRead(node)) throw refusal(node)
        return answerGet(node, request, signal)
      },
      answerPut: (node) => async (message) => {
        // An empty message only asks whether the earlier ones have arrived (`exchange/uplink.ts`).
        if (message.length === 0) return
        if (!swarm.isTrusted(node)) throw refusal(node)
        await this.#pushed.put(node, message)
        returnBlock(message)
      },
      logger: this.#components.logger
    })
    this.#libp2p.addEventListener('peer:disconnect', ({ detail }) => direct.onDisconnected(detail.toString()))
    return direct
  }

  #watchAddresses({ routing, addresses, hostInit }: PublicParts): PublicAddresses {
    const own = new PublicAddresses(
      {
        libp2p: this.#libp2p,
        guard: addresses,
        isSource: (peer) => this.#swarm.isSource(peer),
        explore: async (signal) => routing.dhtPeerCount > 0 && (await this.dht.closestPeers(randomBytes(32), signal)),
        autoNat: new AutoNat(this.#libp2p, () => this.#limits.arrivals),
        logger: this.#components.logger
      },
      hostInit.announceMultiaddrs ?? []
    )
    let isInDht = false
    const compare = (): void => {
      const wasInDht = isInDht
      isInDht = routing.dhtPeerCount > 0
      if (isInDht && !wasInDht) own.checkSoon()
    }
    this.#libp2p.addEventListener('peer:identify', compare)
    this.#libp2p.addEventListener('peer:disconnect', compare)
    return own
  }

  /**
   * Creates the network, and resolves when the node is listening.
   *
   * @throws if a listen address is already in use
   */
  static async start(components: NetworkComponents, init: EmbeddedNodeInit): Promise<Network> {
    const isPublic = init.network === 'public'
    let network: Network | undefined
    const addresses = new AddressGuard(init.allowedNetworks ?? [])
    const dials = new DialGuard(addresses)
    const limits = new ConnectionLimits({
      isKnown: (peer) => (network === undefined ? false : network.#swarm.isKnown(peer)),
      isNeeded: ({ remoteAddr }) => !isPublic || dials.isOrigin(remoteAddr)
    })
    const privateKey = await loadOrCreateIdentity(init.folder, components.logger)
    const port = new SharedPort()
    const hostInit: HostInit = {
      ...init,
      privateKey,
      port,
      guard: dials,
      limits,
      outerAddress: () => (network === undefined ? undefined : network.#own?.confirmed),
      isSource: (address) => (network === undefined ? false : network.#swarm.isSource(peerOf(address) ?? ''))
    }
    const libp2p = await createLibp2p(await hostOptions(hostInit))
    const routing = isPublic
      ? new (await import('../routing/public-routing.ts')).PublicRouting(libp2p, addresses, init)
      : undefined
    const host = { limits, port, identity: new TlsIdentity(privateKey) }
    const publicParts = routing && { routing, addresses, dials, hostInit }
    network = new Network(libp2p, components, host, publicParts)
    limits.start(libp2p)
    await Promise.resolve(libp2p.start()).catch(async (cause: unknown) => {
      // libp2p's error message is replaced, because it contains stack traces and advice about libp2p's own options.
      const address = addressInUse(cause)
      if (address === undefined) {
        // If a certificate file cannot be read, this throws a short error that names the file.
        for (const file of Object.values(init.certificate ?? {})) await access(file, constants.R_OK)
        throw cause
      }
      const advice = 'If that is Kubo, stop it. Otherwise change listen_multiaddress in ipfs_connector.embedded'
      throw new Error(`another program listens on ${address}. ${advice}`, { cause })
    })
    network.traffic.start()
    await network.#rpc.start()
    await network.#bitswapServer.start()
    if (isPublic) void network.connectSwarm([], new AbortController().signal)
    await routing?.start()
    await network.#own?.start()
    if (routing !== undefined)
      network.#rejoining = setInterval(() => routing.dhtPeerCount === 0 && routing.redial(), REJOIN_MS)
    return network
  }

  async stop(): Promise<void> {
    this.#swarm.stop()
    this.#limits.stop()
    this.traffic.stop()
    clearInterval(this.#rejoining)
    await this.#own?.stop()
    await this.#public?.routing.stop()
    this.#direct.stop()
    this.#client.stop()
    this.#pushed.stop()
    await this.#rpc.stop()
    this.exchange.stop()
    await this.#bitswapServer.stop()
    await this.#libp2p.stop()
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
    const bootstrap = this.#public?.routing.bootstrapMultiaddrs ?? []
    this.#public?.dials.trust(parseAll([...addresses, ...bootstrap]))
    const connecting = this.#swarm.set(addresses, bootstrap, signal, roles)
    this.#bitswapServer.closeOutdated()
    this.exchange.askSourcesNow()
    await connecting
  }

  /** The provider and name lookups of the public network. Undefined on a private node. */
  get routing(): PublicRouting | undefined {
    return this.#public?.routing
  }

  /** Reports whether this node is connected to the DHT and reachable from the internet. Undefined on a private node. */
  publicStatus(): PublicStatus | undefined {
    if (this.#public === undefined || this.#own === undefined) return undefined
    const status = this.#own.status()
    const isRefusing = this.#limits.isRefusing && status.addresses.length > 0
    return {
      ...status,
      state: this.#public.routing.dhtPeerCount === 0 ? 'no-dht' : isRefusing ? 'refusing' : status.state,
      silentBootstrapNodes: this.#swarm.silentBootstrapNodes(),
      silentRouters: this.#public.routing.silentRouters
    }
  }

  /** A client for the DHT of the public network. */
  get dht(): DhtClient {
    return new DhtClient({
      libp2p: this.#libp2p,
      protocol: AMINO_DHT_PROTOCOL,
      addresses: () => this.#own?.announced() ?? []
    })
  }

  /**
   * Starts a second libp2p host that sees the DHT as a stranger would (see `strangerOptions`). Call this only on a
   * public node. The caller must stop the host.
   */
  async startStranger(): Promise<Libp2p> {
    return await createLibp2p(await strangerOptions(this.#public!.hostInit))
  }

  /** How many blocks should be requested at a time to keep a high-latency link busy. See `BlockClient.usefulWants`. */
  get usefulWants(): number {
    return Math.max(this.#client.usefulWants, this.#public === undefined ? 0 : this.#bitswap.usefulWants)
  }

  /** Whether at least one source reports that it has the block. */
  isNear(cid: CID): Promise<boolean> {
    return this.#client.isNear(cid)
  }

  /** Whether all sources are known and have all reported that they lack the block. */
  async #isNowhere(cid: CID): Promise<boolean> {
    return this.#swarm.isComplete() && (await this.#client.isNowhere(cid)) && this.#swarm.isComplete()
  }

  /**
   * Wraps `supply` so that a denied block is not fetched from strangers. Members still copy denied blocks from each
   * other. If no source has the denied block, the request for it fails.
   */
  unlessDenied(supply: AskStrangers | undefined): AskStrangers | undefined {
    const { denyList } = this.#components
    if (denyList().isEmpty) return supply
    // A public node reaches a source that runs Kubo through the same function as the strangers. So `supply` is still
    // needed while such a source is connected.
    const needsSupply = async (): Promise<boolean> =>
      this.#public !== undefined &&
      (await Promise.all(this.#swarm.connectedSources().map((peer) => this.#client.answers(peer)))).includes(false)
    return async (cid, signal) => {
      do {
        if (!isDenied(denyList(), cid) || (await needsSupply())) return await supply?.(cid, signal)
        // The placeholder list of a starting node denies everything, and a pin that fails here is not retried.
        const isLost = !denyList().data.isPending && (await this.#isNowhere(cid)) && isDenied(denyList(), cid)
        if (isLost && !signal.aborted) this.exchange.fail(cid, new DeniedBlockError(cid))
      } while (await pause(DENIED_LOOK_MS, signal))
    }
  }

  /**
   * Implements `EmbeddedFeatures.isOutOfReach`: true if this node is private and knows that no connected node can
   * supply the block.
   */
  async isOutOfReach(cid: CID): Promise<boolean> {
    const isAlone = (): boolean => this.#public === undefined && this.#swarm.isComplete() && !this.#client.hasOthers()
    return isAlone() && (await this.#client.isNowhere(cid)) && isAlone()
  }

  /**
   * Implements `EmbeddedFeatures.readFrom`: reads blocks from one connected source, without verifying or storing them.
   */
  readFrom(
    node: string,
    cids: readonly CID[],
    signal: AbortSignal,
    onlyPublic = false
  ): ReturnType<BlockRequests['read']> {
    return this.#requests.read(this.#ifSource(node), cids, signal, onlyPublic)
  }

  /** Makes the call `lease` to a connected source (`pinning/leasing.ts`). */
  async askLease(
    node: string,
    parts: readonly Uint8Array[],
    signal: AbortSignal,
    isPublic = false
  ): Promise<Uint8Array> {
    await this.#uplink.admit(this.#ifSource(node), parts, signal)
    return await this.#rpc.call(node, isPublic ? 'lease-public' : 'lease', parts, { signal })
  }

  messageBytes(node: string): number {
    return this.#uplink.messageBytes(node)
  }

  roundTripMs(node: string): number {
    return this.#rpc.roundTripMs(node)
  }

  #ifSource(node: string): string {
    if (!this.#swarm.connectedSources().includes(node)) throw new IpfsRequestError(`node ${node} is not connected`)
    return node
  }

  /**
   * Creates the pusher that sends the blocks of an upload to `nodes`. Nodes that are not connected sources are skipped,
   * and so are the nodes that may not get the blocks.
   */
  pushTo(nodes: readonly string[], uploadId: number, usesReserve?: boolean, isPublic?: boolean): BlockPusher {
    const connected = this.#swarm
      .connectedSources()
      .filter((node) => nodes.includes(node) && (isPublic === true || this.#swarm.getsPrivate(node)))
    const parts = { rpc: this.#rpc, direct: this.#direct, uplink: this.#uplink, held: this.#heldForPeers }
    const isTrusted = (node: string): boolean => this.#swarm.isTrusted(node)
    return new BlockPusher({ ...parts, ...this.#components, isTrusted }, uploadId, connected, usesReserve)
  }

  /**
   * Creates the `PinSupply` through which one pin requests blocks from strangers. Also starts connecting to the pin's
   * origins in the background.
   */
  supplyOf(init: PinSupplyInit, signal: AbortSignal): PinSupply {
    if (init.isSecret === true) return { ask: this.#askSources, [Symbol.dispose]: () => undefined }
    const { root, origins: texts, originTrust = 'origin', isStoredBefore, onReport } = init
    const all = parseAll(texts)
    const origins = all.slice(0, MAX_ORIGINS)
    if (this.#public === undefined) {
      // Origins that a stranger has named are not dialled. A private node has no address guard, and a stranger could
      // append a member's ID to any address to make it pass as a source.
      for (const origin of originTrust === 'origin' ? origins : [])
        this.#libp2p
          .dial(origin, { signal: AbortSignal.any([signal, AbortSignal.timeout(ORIGIN_TIMEOUT_MS)]) })
          .catch(() => undefined)
      const pin = {
        origins: new Set(all.flatMap(idOf)),
        mayAskAll: !isStoredBefore,
        isSource: (peer: string) => this.#swarm.isSource(peer)
      }
      const ask: AskStrangers = (cid, asking) =>
        this.#bitswap.wantFrom(strangerAudience({ ...pin, isNowhere: () => this.#isNowhere(cid) }), cid, asking)
      return { ask, [Symbol.dispose]: () => undefined }
    }
    const trusted = this.#public.dials.trustOrigins(originTrust === 'origin' ? origins : [])
    const fetch = this.#public.routing.providerFetch({
      bitswap: this.#bitswap,
      root,
      origins,
      originTrust,
      onReport,
      onBlock: this.#onOutsideBlock
    })
    void fetch.connectToOrigins(signal)
    return { ...trusted, ask: (cid, asking) => fetch.ask(cid, asking) }
  }

  /** Like `supplyOf`, for a DAG that may turn out to be private content of this cluster. */
  supplyOfFetch(init: PinSupplyInit, signal: AbortSignal): PinSupply {
    const supply = this.supplyOf(init, signal)
    return { ...supply, ask: this.#reads.guarded(supply.ask) }
  }

  /**
   * Returns the function that requests a block from strangers for a read, as opposed to a pin. Undefined on a private
   * node, where a read asks only the sources.
   */
  supplyOfReads(privacy?: ReadPrivacy): AskStrangers | undefined {
    const routing = this.#public?.routing
    if (routing === undefined) return undefined
    if (privacy === 'private') return this.#askSources
    const ask: AskStrangers = (cid, signal) =>
      routing.providerFetch({ bitswap: this.#bitswap, origins: [], onBlock: this.#onOutsideBlock }).ask(cid, signal)
    return privacy === 'published' ? ask : this.#reads.guarded(ask)
  }
}

/** Parses multiaddresses, and skips the strings that are not valid. */
const parseAll = (texts: readonly string[]): Multiaddr[] =>
  texts.flatMap((text) => orUndefined(() => multiaddr(text)) ?? [])

const idOf = (origin: Multiaddr): string[] =>
  orUndefined(() => [peerIdFromString(peerOf(origin) ?? '').toString()]) ?? []
