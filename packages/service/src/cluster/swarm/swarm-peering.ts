/**
 * Keeps the IPFS nodes of all members connected, so that they can fetch content from each other without a public
 * network. The addresses of each member's IPFS node come from its `ping` metric (`cluster/monitor/exchange.ts`). The
 * IPFS nodes of other datacenters are connected too.
 *
 * A private IPFS node serves only the nodes that this class passes to it. The list is therefore stored on disk
 * (`known-nodes.ts`), so that it is available without a leader.
 */

import { errorMessage, everyBeat, type Logger } from '@quorate/base'
import type { IpfsId, MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { IpfsConnector, SwarmRoles } from '@quorate/ipfs'
import type { Members } from '@quorate/ports'
import { KnownNodesFile } from './known-nodes.ts'
import { ONLY_PUBLIC } from './remote-metrics.ts'

/**
 * The minimum time between two updates of the connections. It batches the many address changes that occur when a
 * cluster starts.
 */
const SETTLE_MS = 50
/**
 * How often the local IPFS node is asked for its ID. The first interval applies until the node has responded, and the
 * second afterwards.
 */
const ASK_FIRST_MS = 200
const ASK_INTERVAL_MS = 15_000
const ASK_TIMEOUT_MS = 10_000
/** How often a warning is logged while the local IPFS node does not respond. */
const REPORT_INTERVAL_MS = 10_000
/** How long a starting peer waits for the ID of its IPFS node. */
const FIRST_ANSWER_MS = 1_000
/** How often the list of IPFS nodes is compared with the list of members. */
const MEMBERS_INTERVAL_MS = 500

/** Returns the peer ID at the end of an address. */
export const nodeIn = (address: MultiaddrString): PeerIdString => address.slice(address.lastIndexOf('/') + 1)

export interface SwarmMembership {
  /** The ID of this peer. */
  readonly id: PeerIdString
  readonly members: Members
  /**
   * Returns the current leader. Without a leader, `members` may be incomplete, because the peer may not have applied
   * its log since it started.
   */
  readonly leader: () => PeerIdString | undefined
  /** The data folder. */
  readonly folder: string
}

export interface SwarmPeeringComponents {
  readonly connector: IpfsConnector
  readonly logger: Logger
}

export class SwarmPeering {
  readonly #parts: SwarmPeeringComponents
  readonly #firstDelayMs: number
  readonly #addresses = new Map<PeerIdString, readonly MultiaddrString[]>()
  /**
   * The IPFS addresses of the storing members. Their nodes may serve and read blocks, but are not trusted. These
   * addresses are not saved to disk.
   */
  readonly #storing = new Map<PeerIdString, readonly MultiaddrString[]>()
  #far: readonly MultiaddrString[] = []
  /** The IPFS nodes of other datacenters that may read content here. Undefined until a leader has published them. */
  #readers: readonly PeerIdString[] | undefined
  /** The members that are known only from `ipfs-nodes.json` so far. */
  readonly #remembered = new Set<PeerIdString>()
  #membership: SwarmMembership | undefined
  /** The IDs of the members and of the servers, as of the last comparison. */
  #ids: readonly PeerIdString[] = []
  #servers: readonly PeerIdString[] = []
  #isComplete = false
  /** The members that get no private content. */
  #barred: readonly PeerIdString[] = []
  /** The file with the known nodes. Undefined until it has been read. */
  #file: KnownNodesFile | undefined
  #comparing: Disposable | undefined
  readonly #stopping = new AbortController()
  #lastId: IpfsId | undefined
  #lastFailure: string | undefined
  #reportedMs = 0
  /** Called when the ID or the addresses of the local IPFS node have changed. */
  #onId: () => void = () => undefined
  #connecting: NodeJS.Timeout | undefined
  #asking: NodeJS.Timeout | undefined
  #startedMs = 0
  #connectedMs = Number.NEGATIVE_INFINITY

  /** @param firstDelayMs - how long after the start the first connections are made (`connect_swarms_delay`) */
  constructor(components: SwarmPeeringComponents, firstDelayMs: number) {
    this.#parts = components
    this.#firstDelayMs = firstDelayMs
  }

  /** Returns the last known ID and addresses of the local IPFS node. */
  id(): IpfsId | undefined {
    return this.#lastId
  }

  /** Returns why the local IPFS node does not respond, or undefined if it responded to the last request. */
  failure(): string | undefined {
    return this.#lastFailure
  }

  /**
   * Asks the local IPFS node for its ID and addresses, and repeats this until `stop` is called.
   *
   * @param onId - called when the ID or the addresses have changed
   */
  async start(onId: () => void): Promise<void> {
    this.#startedMs = performance.now()
    this.#reportedMs = this.#startedMs
    await this.#ask(FIRST_ANSWER_MS)
    this.#onId = onId
  }

  /**
   * Loads the IPFS nodes that the previous run saved, and starts removing nodes whose peers are not members. Never
   * rejects.
   */
  async follow(membership: SwarmMembership): Promise<void> {
    this.#membership = membership
    this.#addresses.delete(membership.id)
    const file = new KnownNodesFile(membership.folder, this.#parts.logger)
    const known = await file.read()
    if (this.#stopping.signal.aborted) return
    this.#file = file
    for (const [peer, addresses] of Object.entries(known?.members ?? {})) {
      if (this.#addresses.has(peer)) continue
      this.#addresses.set(peer, addresses)
      this.#remembered.add(peer)
    }
    this.#readers ??= known?.readers
    this.#barred = known?.barred ?? []
    this.#comparing = everyBeat(MEMBERS_INTERVAL_MS, () => this.#compare(membership))
    this.#compare(membership)
    this.#connectSoon()
  }

  /** Stops all timers, and resolves once any running write of the file has finished. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#comparing?.[Symbol.dispose]()
    clearTimeout(this.#connecting)
    clearTimeout(this.#asking)
    await this.#file?.settled()
  }

  /** The ID of a member's IPFS node; undefined if it is not known. */
  nodeOf(peer: PeerIdString): PeerIdString | undefined {
    return this.addressesOf(peer).map(nodeIn)[0]
  }

  /** The addresses of a member's IPFS node; empty if they are not known. */
  addressesOf(peer: PeerIdString): readonly MultiaddrString[] {
    return this.#addresses.get(peer) ?? this.#storing.get(peer) ?? []
  }

  /** Returns the IDs of the local IPFS node and of the IPFS nodes of all other members, except storing members. */
  memberNodes(): readonly PeerIdString[] {
    return [this.#lastId?.id ?? [], ...[...this.#addresses.keys()].map((peer) => this.nodeOf(peer) ?? [])].flat()
  }

  /** Returns the IDs of the IPFS nodes in other datacenters that may read content from this peer. */
  readers(): readonly PeerIdString[] {
    return this.#readers?.filter((node) => !node.startsWith(ONLY_PUBLIC)) ?? []
  }

  /**
   * Sets the addresses of a member's IPFS node. An empty list is ignored, because the member, or the server that relays
   * its addresses, may not know them at the moment.
   */
  setPeer(peer: PeerIdString, addresses: readonly MultiaddrString[], { isStoring = false } = {}): void {
    if (peer === this.#membership?.id || addresses.length === 0) return
    const [known, other] = isStoring ? [this.#storing, this.#addresses] : [this.#addresses, this.#storing]
    if (this.#stopping.signal.aborted || known.get(peer)?.join() === addresses.join()) return
    other.delete(peer)
    known.set(peer, addresses)
    this.#connectSoon()
  }

  /**
   * Sets the addresses of the IPFS nodes in other datacenters. An empty list is ignored, because a new leader does not
   * know the addresses at first.
   */
  setRemoteNodes(addresses: readonly MultiaddrString[]): void {
    if (addresses.length === 0 || this.#stopping.signal.aborted || this.#far.join() === addresses.join()) return
    this.#far = addresses
    this.#connectSoon()
  }

  /** Sets the IDs of the IPFS nodes in other datacenters that may read content from this peer. */
  setReaders(nodes: readonly PeerIdString[]): void {
    if (this.#readers?.join() === nodes.join()) return
    this.#readers = nodes
    this.#connectSoon()
  }

  /**
   * Removes the IPFS nodes of former members, so that the local IPFS node stops treating them as part of the cluster.
   */
  #compare({ id, members, leader }: SwarmMembership): void {
    const ids = members.ids()
    const hasLeader = leader() !== undefined
    const servers =
      ids === this.#ids ? this.#servers : members.list().flatMap(({ id, role }) => (role === 'server' ? [id] : []))
    const current = new Set(ids)
    for (const peer of this.#remembered) if (hasLeader || current.has(peer)) this.#remembered.delete(peer)
    const removed = [...this.#addresses.keys(), ...this.#storing.keys()].filter(
      (peer) => !current.has(peer) && !this.#remembered.has(peer)
    )
    for (const peer of removed) if (!this.#addresses.delete(peer)) this.#storing.delete(peer)
    const isComplete = hasLeader && ids.every((peer) => peer === id || this.addressesOf(peer).length > 0)
    const isChanged =
      this.#barredNow().join() !== this.#barred.join() ||
      removed.length > 0 ||
      isComplete !== this.#isComplete ||
      servers.join() !== this.#servers.join()
    this.#ids = ids
    this.#servers = servers
    this.#isComplete = isComplete
    if (isChanged) this.#connectSoon()
  }

  /** A client that has not reached a server yet knows the other members only from the previous run. */
  #barredNow(): readonly PeerIdString[] {
    const members = this.#membership?.members.list() ?? []
    const isKnown = (peer: PeerIdString): boolean => members.some(({ id, node }) => id === peer && node !== undefined)
    const remembered = this.#barred.filter((peer) => this.#addresses.has(peer) && !isKnown(peer))
    return [...new Set([...remembered, ...members.flatMap(({ id, noPrivate }) => (noPrivate ? id : []))])].sort()
  }

  /** A storing member could name the node of another member as its own, which must not lose its rights by that. */
  #onlyPublic(storing: ReadonlySet<PeerIdString>): readonly PeerIdString[] {
    const ofMember = (peer: PeerIdString): PeerIdString[] =>
      this.addressesOf(peer)
        .map(nodeIn)
        .filter((node) => this.#addresses.has(peer) || storing.has(node))
    const far = (this.#readers ?? []).flatMap((node) => (node.startsWith(ONLY_PUBLIC) ? node.slice(1) : []))
    return [...new Set([...this.#barred.flatMap(ofMember), ...far])]
  }

  #remoteNodes(): readonly PeerIdString[] {
    const members = new Set(this.memberNodes())
    return [...new Set(this.#far.map(nodeIn)).difference(members)]
  }

  /**
   * Returns the IPFS addresses of the storing members. An address that names the node of a full member or of another
   * datacenter is left out, because that node would otherwise lose its rights.
   */
  #storingAddresses(): readonly MultiaddrString[] {
    const taken = new Set([...this.memberNodes(), ...this.#far.map(nodeIn)])
    return [...this.#storing.values()].flat().filter((address) => !taken.has(nodeIn(address)))
  }

  #roles(): SwarmRoles {
    const storing = new Set(this.#storingAddresses().map(nodeIn))
    const onlyPublic = this.#onlyPublic(storing)
    const servers = this.#servers.flatMap((peer) => this.nodeOf(peer) ?? [])
    return {
      relays: servers,
      remotes: [...this.#remoteNodes(), ...storing],
      readers: [...this.readers(), ...storing],
      ...(storing.size > 0 && { unfilteredReaders: [...storing] }),
      ...(onlyPublic.length > 0 && { onlyPublic }),
      isComplete: this.#isComplete
    }
  }

  #connectSoon(): void {
    if (this.#stopping.signal.aborted) return
    const dueMs = Math.max(this.#connectedMs + SETTLE_MS, this.#startedMs + this.#firstDelayMs)
    this.#connectAfter(Math.max(0, dueMs - performance.now()))
  }

  #connectAfter(waitMs: number): void {
    clearTimeout(this.#connecting)
    this.#connecting = setTimeout(() => void this.connectNow(), waitMs).unref()
  }

  /** Tries immediately to connect to the nodes that are not connected. Never rejects. */
  async connectNow(): Promise<void> {
    if (this.#stopping.signal.aborted) return
    this.#connectedMs = performance.now()
    this.#barred = this.#barredNow()
    const barred = this.#barred.length > 0 ? this.#barred : undefined
    void this.#file?.write({ members: Object.fromEntries(this.#addresses), readers: this.#readers, barred })
    try {
      const addresses = [...[...this.#addresses.values()].flat(), ...this.#storingAddresses(), ...this.#far]
      await this.#parts.connector.connectSwarm(addresses, { signal: this.#stopping.signal, roles: this.#roles() })
    } catch (error) {
      if (!this.#stopping.signal.aborted) {
        this.#parts.logger.debug({ error: String(error) }, 'cannot connect the IPFS nodes of the members yet')
        // This replaces any timer that an address change has set in the meantime.
        this.#connectAfter(ASK_INTERVAL_MS)
      }
    }
  }

  /** Reads the addresses of the IPFS node again at once, because it may have restarted. */
  askSoon(): void {
    if (this.#asking !== undefined && !this.#stopping.signal.aborted) void this.#ask(ASK_TIMEOUT_MS)
  }

  async #ask(timeoutMs: number): Promise<void> {
    const signal = AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(timeoutMs)])
    try {
      const before = this.#lastId
      this.#lastId = await this.#parts.connector.id({ signal })
      // Connect again, because earlier attempts failed if the IPFS node was still starting.
      if (before?.id !== this.#lastId.id && (this.#addresses.size > 0 || this.#file !== undefined)) this.#connectSoon()
      if (before?.id !== this.#lastId.id || before?.addresses.join() !== this.#lastId.addresses.join()) this.#onId()
      this.#report(this.#lastId.id === undefined ? this.#lastId.error || 'it is starting' : undefined)
    } catch (error) {
      if (!this.#stopping.signal.aborted) this.#report(errorMessage(error))
    }
    if (this.#stopping.signal.aborted) return
    clearTimeout(this.#asking)
    this.#asking = setTimeout(
      () => void this.#ask(ASK_TIMEOUT_MS),
      this.#lastId?.id === undefined ? ASK_FIRST_MS : ASK_INTERVAL_MS
    )
    this.#asking.unref()
  }

  #report(failure: string | undefined): void {
    this.#lastFailure = failure
    const nowMs = performance.now()
    if (failure === undefined || nowMs - this.#reportedMs < REPORT_INTERVAL_MS) return
    this.#reportedMs = nowMs
    this.#parts.logger.warn({ reason: failure }, 'the IPFS node does not answer. Pins wait until it does')
  }
}
