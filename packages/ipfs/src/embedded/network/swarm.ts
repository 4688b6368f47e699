/**
 * Keeps the embedded node connected to its sources (the known nodes that it fetches blocks from), and in a public
 * network also to the bootstrap nodes. It also records the role of each node. `network.ts` explains the roles.
 *
 * libp2p's own reconnection is not used, because it gives up after five attempts. For each node, a loop dials, waits
 * until the connection closes, and dials again. The pause between failed attempts grows.
 */

import type { Libp2p, PeerId } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { backoffMs, errorMessage, type Logger, untilAborted, Wakeup } from '@quorate/base'
import { hostOf } from '@quorate/wire/hosts'
import type { SwarmRoles } from '../../connector.ts'
import { peerOf } from '../transport/ip-network.ts'

const FIRST_PAUSE_MS = 250
const LONGEST_PAUSE_MS = 30_000
/**
 * The longest pause between attempts to dial a relay. It is short because a relay that has restarted cannot reconnect
 * to a node behind a NAT router. That node has to dial the relay itself.
 */
const LONGEST_RELAY_PAUSE_MS = 2000
const DIAL_TIMEOUT_MS = 10_000

const PLAIN_TCP = /^\/ip[46]\/([^/]+)\/tcp\/(\d+)(?:\/p2p\/[^/]+)?$/

const ONLY_TRUSTED: SwarmRoles = { relays: [], remotes: [], readers: [], isComplete: false }

interface Link {
  readonly id: PeerId
  addresses: readonly Multiaddr[]
  readonly stop: AbortController
  /** Interrupts the pause of the reconnection loop. */
  readonly wakeup: Wakeup
  /** Whether the last dial has failed. */
  isSilent: boolean
  /** Resolves after the first attempt to connect, even if that attempt failed. */
  readonly firstAttempt: PromiseWithResolvers<void>
}

export class Swarm {
  readonly #libp2p: Libp2p
  readonly #logger: Logger
  /** The nodes to stay connected to, by peer ID. */
  readonly #links = new Map<string, Link>()
  #sources: ReadonlySet<string> = new Set()
  #remotes: ReadonlySet<string> = new Set()
  #readers: ReadonlySet<string> = new Set()
  #onlyPublic: ReadonlySet<string> = new Set()
  #roles = ONLY_TRUSTED

  constructor(libp2p: Libp2p, logger: Logger) {
    this.#libp2p = libp2p
    this.#logger = logger
    libp2p.addEventListener('peer:disconnect', (event) => this.#links.get(event.detail.toString())?.wakeup.wake())
  }

  /**
   * Whether a node is a source, which means that it is asked for blocks. The sources are the trusted nodes and the
   * remote nodes.
   */
  isSource(peer: string): boolean {
    return this.#sources.has(peer)
  }

  /**
   * Whether a node is trusted. A trusted node is a source that may also push the blocks of uploads to this node and use
   * this node as a relay.
   */
  isTrusted(peer: string): boolean {
    return this.#sources.has(peer) && !this.#remotes.has(peer)
  }

  /**
   * Returns the host and port at which a connected node accepts plain TCP connections, or undefined if none is known.
   * For an outbound connection, this is the address that was dialled. For an inbound connection, it is a known address
   * of that node with the same host as the connection.
   */
  tcpAddressOf(peer: string): { readonly host: string; readonly port: number } | undefined {
    const link = this.#links.get(peer)
    const addresses = (link === undefined ? [] : this.#libp2p.getConnections(link.id)).flatMap(
      ({ direction, remoteAddr }) =>
        direction === 'outbound' ? remoteAddr : link!.addresses.filter((one) => hostOf(one) === hostOf(remoteAddr))
    )
    const [, host, port] = addresses.flatMap((one) => [PLAIN_TCP.exec(String(one))]).find(Boolean) ?? []
    return host === undefined ? undefined : { host, port: Number(port) }
  }

  /** Whether a node may read blocks from this node. That is true for the trusted nodes and the readers. */
  mayRead(peer: string): boolean {
    return this.isTrusted(peer) || this.#readers.has(peer)
  }

  /**
   * Whether a node may also read blocks that are on the deny list. That is true for the trusted nodes and the
   * unfiltered readers.
   */
  getsDeniedBlocks(peer: string): boolean {
    return this.isTrusted(peer) || this.#roles.unfilteredReaders?.includes(peer) === true
  }

  /** Whether a node that may read blocks also gets the private ones. */
  getsPrivate(peer: string): boolean {
    return !this.#onlyPublic.has(peer)
  }

  /** Whether a node is a source, a reader or a bootstrap node. */
  isKnown(peer: string): boolean {
    return this.#links.has(peer) || this.#readers.has(peer)
  }

  /** Returns one address for each bootstrap node that does not answer. */
  silentBootstrapNodes(): string[] {
    return [...this.#links]
      .filter(([peer, { isSilent }]) => isSilent && !this.isSource(peer) && !this.isConnected(peer))
      .map(([, { addresses }]) => String(addresses[0]))
  }

  isConnected(peer: string): boolean {
    const id = this.#links.get(peer)?.id
    return id !== undefined && this.#libp2p.getConnections(id).length > 0
  }

  connectedSources(): string[] {
    return [...this.#sources].filter((peer) => this.isConnected(peer))
  }

  connectedRelays(): string[] {
    return this.#roles.relays.filter((peer) => this.isConnected(peer))
  }

  /** Returns the trusted nodes that are not connected. */
  unreachedTrusted(): string[] {
    return [...this.#sources].filter((peer) => !this.#remotes.has(peer) && !this.isConnected(peer))
  }

  /** Whether every trusted node is known, and all remote nodes are connected. */
  isComplete(): boolean {
    return this.#roles.isComplete && this.#roles.remotes.every((peer) => this.isConnected(peer))
  }

  /**
   * Replaces the set of nodes to stay connected to. Resolves after one attempt to dial each new node, and keeps
   * retrying in the background. The new roles take effect immediately, before the promise resolves.
   *
   * @param sources - addresses of the trusted nodes and the remote nodes
   * @param others - addresses of further nodes, such as bootstrap nodes
   */
  async set(
    sources: readonly string[],
    others: readonly string[],
    signal: AbortSignal,
    roles = ONLY_TRUSTED
  ): Promise<void> {
    this.#roles = roles
    this.#remotes = new Set(roles.remotes)
    this.#readers = new Set(roles.readers)
    this.#onlyPublic = new Set(roles.onlyPublic)
    const wanted = new Map<string, Multiaddr[]>()
    addByPeer(wanted, sources, this.#libp2p.peerId.toString(), this.#logger)
    this.#sources = new Set(wanted.keys())
    addByPeer(wanted, others, this.#libp2p.peerId.toString(), this.#logger)
    for (const [name, link] of this.#links) {
      if (wanted.has(name)) continue
      this.#links.delete(name)
      link.stop.abort()
    }
    const attempts: Promise<void>[] = []
    for (const [name, peerAddresses] of wanted) {
      const known = this.#links.get(name)
      if (known !== undefined) {
        known.addresses = peerAddresses
        known.wakeup.wake()
        attempts.push(known.firstAttempt.promise)
      } else attempts.push(this.#add(name, peerAddresses))
    }
    await untilAborted(Promise.all(attempts), signal)
  }

  stop(): void {
    for (const link of this.#links.values()) link.stop.abort()
    this.#links.clear()
  }

  #add(name: string, addresses: readonly Multiaddr[]): Promise<void> {
    const link: Link = {
      id: peerIdFromString(name),
      addresses,
      stop: new AbortController(),
      wakeup: new Wakeup(),
      isSilent: false,
      firstAttempt: Promise.withResolvers()
    }
    this.#links.set(name, link)
    void this.#keepConnected(name, link)
    return link.firstAttempt.promise
  }

  async #keepConnected(name: string, link: Link): Promise<void> {
    const stopped = link.stop.signal
    const isConnected = (): boolean => this.#libp2p.getConnections(link.id).length > 0
    for (let failures = 0; !stopped.aborted; ) {
      if (!isConnected()) await this.#dial(name, link)
      link.firstAttempt.resolve()
      let pauseMs = LONGEST_PAUSE_MS
      // While the node is connected, the loop sleeps until `peer:disconnect` wakes it. The long pause is a fallback in
      // case that event is missed.
      if (isConnected()) failures = 0
      else {
        const longestMs = this.#roles.relays.includes(name) ? LONGEST_RELAY_PAUSE_MS : LONGEST_PAUSE_MS
        pauseMs = backoffMs(FIRST_PAUSE_MS, longestMs, failures++) * (0.75 + Math.random() / 2)
      }
      await link.wakeup.wait(pauseMs, stopped)
    }
  }

  /** Makes one attempt to connect, and logs only the first of consecutive failures. Never rejects. */
  async #dial(name: string, link: Link): Promise<void> {
    try {
      const signal = AbortSignal.any([link.stop.signal, AbortSignal.timeout(DIAL_TIMEOUT_MS)])
      await this.#libp2p.dial([...link.addresses], { signal })
      this.#logger.debug({ peer: name }, 'connected to an IPFS node')
      link.isSilent = false
    } catch (error) {
      if (link.stop.signal.aborted || link.isSilent) return
      const what = this.isSource(name) ? 'a known IPFS node' : 'an IPFS bootstrap node'
      const facts = { peer: name, addresses: link.addresses.map(String), error: errorMessage(error) }
      this.#logger.info(facts, `cannot reach ${what} yet`)
      link.isSilent = true
    }
  }
}

function addByPeer(peers: Map<string, Multiaddr[]>, addresses: readonly string[], self: string, logger: Logger): void {
  for (const text of addresses) {
    try {
      const address = multiaddr(text)
      const peer = peerOf(address)
      if (peer === undefined) throw new Error('it does not end in /p2p/<peer ID>')
      if (peer === self) continue
      const name = peerIdFromString(peer).toString()
      peers.getOrInsertComputed(name, () => []).push(address)
    } catch (error) {
      logger.warn({ address: text, error: (error as Error).message }, 'ignored an address of an IPFS node')
    }
  }
}
