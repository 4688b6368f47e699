/**
 * Keeps the IPFS nodes of all members connected, so that they fetch content from each other without a public network. The `ping` metric of
 * each member contains the addresses of its node (`cluster/monitor/exchange.ts`). The nodes of other datacenters are connected too.
 *
 * A private node serves only the nodes that this class names. So they are stored (`known-nodes.ts`), and do not depend on a leader.
 */

import { errorMessage, type Logger } from '@quorate/base'
import type { IpfsId, MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { IpfsConnector, SwarmRoles } from '@quorate/ipfs'
import type { Members } from '@quorate/ports'
import { KnownNodesFile } from './known-nodes.ts'

/** The least time between two changes of the connections, because many addresses change together when a cluster starts. */
const SETTLE_MS = 50
/** How often the own node is asked for its ID: until the first answer, and afterwards. */
const ASK_FIRST_MS = 200
const ASK_INTERVAL_MS = 15_000
const ASK_TIMEOUT_MS = 10_000
/** How often a warning is logged while the own node does not answer. */
const REPORT_INTERVAL_MS = 10_000
/** How long the start of the peer waits for the ID of its node. */
const FIRST_ANSWER_MS = 1_000
/** How often the nodes are compared with the members. */
const MEMBERS_INTERVAL_MS = 500

/** The ID at the end of an address. */
export const nodeIn = (address: MultiaddrString): PeerIdString => address.slice(address.lastIndexOf('/') + 1)

export interface SwarmMembership {
  /** The ID of this peer. */
  readonly id: PeerIdString
  readonly members: Members
  /** Without a leader, some members may be missing, because the peer may not have applied its log since its start. */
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
  /** Those of the members that only store. Their nodes give and read blocks, and are not trusted. They are not stored. */
  readonly #storing = new Map<PeerIdString, readonly MultiaddrString[]>()
  #far: readonly MultiaddrString[] = []
  /** Undefined while no leader has told them. A leader of an older release never does. */
  #readers: readonly PeerIdString[] | undefined
  /** The members that only the file has named so far. */
  readonly #remembered = new Set<PeerIdString>()
  #membership: SwarmMembership | undefined
  /** The members at the last comparison, and the servers among them. */
  #ids: readonly PeerIdString[] = []
  #servers: readonly PeerIdString[] = []
  #isComplete = false
  /** Undefined until it was read. */
  #file: KnownNodesFile | undefined
  #comparing: NodeJS.Timeout | undefined
  readonly #stopping = new AbortController()
  #lastId: IpfsId | undefined
  #lastFailure: string | undefined
  #reportedMs = 0
  /** Called when the ID or the addresses of the own node have changed. */
  #onId: () => void = () => undefined
  #connecting: NodeJS.Timeout | undefined
  #asking: NodeJS.Timeout | undefined
  #startedMs = 0
  #connectedMs = Number.NEGATIVE_INFINITY

  /** @param firstDelayMs - `connect_swarms_delay`: how long after the start the first connections are made */
  constructor(components: SwarmPeeringComponents, firstDelayMs: number) {
    this.#parts = components
    this.#firstDelayMs = firstDelayMs
  }

  /** The last known ID and addresses of the own IPFS node. */
  id(): IpfsId | undefined {
    return this.#lastId
  }

  /** Why the own IPFS node does not answer. Undefined if it answered the last request. */
  failure(): string | undefined {
    return this.#lastFailure
  }

  /**
   * Asks the own node for its ID and addresses, and repeats this until `stop`.
   * @param onId - called when the answer has changed
   */
  async start(onId: () => void): Promise<void> {
    this.#startedMs = performance.now()
    this.#reportedMs = this.#startedMs
    await this.#ask(FIRST_ANSWER_MS)
    this.#onId = onId
  }

  /** Reads the nodes of the last run, and from then on keeps only the nodes of members. Never rejects. */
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
    this.#comparing = setInterval(() => this.#compare(membership), MEMBERS_INTERVAL_MS).unref()
    this.#compare(membership)
    this.#connectSoon()
  }

  /** Resolves when the file is written. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    clearInterval(this.#comparing)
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

  /** The IDs of the IPFS nodes of all full members, and of this one. */
  memberNodes(): readonly PeerIdString[] {
    return [this.#lastId?.id ?? [], ...[...this.#addresses.keys()].map((peer) => this.nodeOf(peer) ?? [])].flat()
  }

  /** The IDs of the IPFS nodes in the datacenters that may read here. */
  readers(): readonly PeerIdString[] {
    return this.#readers ?? this.#remoteNodes()
  }

  /** Sets the addresses of a member's IPFS node. The known ones stay while the member, or the server that tells of it, knows none. */
  setPeer(peer: PeerIdString, addresses: readonly MultiaddrString[], { isStoring = false } = {}): void {
    if (peer === this.#membership?.id || addresses.length === 0) return
    const [known, other] = isStoring ? [this.#storing, this.#addresses] : [this.#addresses, this.#storing]
    if (this.#stopping.signal.aborted || known.get(peer)?.join() === addresses.join()) return
    other.delete(peer)
    known.set(peer, addresses)
    this.#connectSoon()
  }

  /** Sets the addresses of the IPFS nodes in other datacenters. A new leader does not know them at first. */
  setFar(addresses: readonly MultiaddrString[]): void {
    if (addresses.length === 0 || this.#stopping.signal.aborted || this.#far.join() === addresses.join()) return
    this.#far = addresses
    this.#connectSoon()
  }

  /** Sets the IDs of the IPFS nodes in the datacenters that may read here. */
  setReaders(nodes: readonly PeerIdString[]): void {
    if (this.#readers?.join() === nodes.join()) return
    this.#readers = nodes
    this.#connectSoon()
  }

  /** Removes the nodes of former members. The own node no longer treats them as nodes of the cluster. */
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
    const isChanged = removed.length > 0 || isComplete !== this.#isComplete || servers.join() !== this.#servers.join()
    this.#ids = ids
    this.#servers = servers
    this.#isComplete = isComplete
    if (isChanged) this.#connectSoon()
  }

  #remoteNodes(): readonly PeerIdString[] {
    const members = new Set(this.memberNodes())
    return [...new Set(this.#far.map(nodeIn)).difference(members)]
  }

  /** Without addresses that name the node of a full member, which would lose its rights. */
  #storingAddresses(): readonly MultiaddrString[] {
    const taken = new Set([...this.memberNodes(), ...this.#far.map(nodeIn)])
    return [...this.#storing.values()].flat().filter((address) => !taken.has(nodeIn(address)))
  }

  #roles(): SwarmRoles {
    const storing = new Set(this.#storingAddresses().map(nodeIn))
    const servers = this.#servers.flatMap((peer) => this.nodeOf(peer) ?? [])
    return {
      relays: servers,
      remotes: [...this.#remoteNodes(), ...storing],
      readers: [...this.readers(), ...storing],
      ...(storing.size > 0 && { unfilteredReaders: [...storing] }),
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
    void this.#file?.write({ members: Object.fromEntries(this.#addresses), readers: this.#readers })
    try {
      const addresses = [...[...this.#addresses.values()].flat(), ...this.#storingAddresses(), ...this.#far]
      await this.#parts.connector.connectSwarm(addresses, { signal: this.#stopping.signal, roles: this.#roles() })
    } catch (error) {
      if (!this.#stopping.signal.aborted) {
        this.#parts.logger.debug({ error: String(error) }, 'cannot connect the IPFS nodes of the members yet')
        // An address change may have set the timer meanwhile, so it is replaced.
        this.#connectAfter(ASK_INTERVAL_MS)
      }
    }
  }

  async #ask(timeoutMs: number): Promise<void> {
    const signal = AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(timeoutMs)])
    try {
      const before = this.#lastId
      this.#lastId = await this.#parts.connector.id({ signal })
      // An attempt to connect has failed if the node was still starting.
      if (before?.id !== this.#lastId.id && (this.#addresses.size > 0 || this.#file !== undefined)) this.#connectSoon()
      if (before?.id !== this.#lastId.id || before?.addresses.join() !== this.#lastId.addresses.join()) this.#onId()
      this.#report(this.#lastId.id === undefined ? this.#lastId.error || 'it is starting' : undefined)
    } catch (error) {
      if (!this.#stopping.signal.aborted) this.#report(errorMessage(error))
    }
    if (this.#stopping.signal.aborted) return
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
