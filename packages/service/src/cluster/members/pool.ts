/**
 * The pool is the set of nodes that have found each other by gossip. It contains servers and clients, whether or not
 * they have a cluster yet. `agent/open-node.ts` opens the pool right after the network, and closes both together.
 *
 * Each node tells the others which cluster it is in. Nodes of different clusters refuse each other, because their
 * pinsets cannot be merged.
 */

import { join } from 'node:path'
import { type AbortOptions, type Logger, Wakeup } from '@quorate/base'
import type { GroupMember, JoinOutcome, PeerIdString } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { type Gossip, type Member as GossipMember, openGossip } from '@quorate/gossip'
import { notInvited } from '../access/trust.ts'
import { type PeerAddresses, withPeerId } from '../network/address-book.ts'
import type { Network } from '../network/network.ts'
import { knowNames } from '../peer-names.ts'
import { hostAndPort, withBestAddressFirst } from './best-address.ts'
import { ClusterFilter } from './cluster-filter.ts'
import { JoinErrors } from './join-errors.ts'
import { type JoinReport, joinGroups } from './join-groups.ts'
import { type KnownServer, knownServer, serverTags } from './server-tags.ts'

/** Version of the gossip protocol, shown by `members`. */
const PROTOCOL_VERSION = '1'

export interface PoolInit {
  readonly config: ServiceConfig
  readonly network: Network
  readonly role: 'server' | 'client'
  /** The name by which the others know this node. It must be unique. */
  readonly name: string
  /**
   * The name that this node switches to if another node already uses `name`. Without an alternative name, the other
   * nodes refuse this node in that case.
   */
  readonly alternativeName?: string
  readonly version: string
  /**
   * The port that is used for a join address without a port.
   *
   * @default 9096
   */
  readonly joinPort?: number | undefined
  /** The value of `--bootstrap-expect`, or 0 if the option is not given. */
  readonly expect: number
  /**
   * The addresses at which the other servers of this datacenter can reach this node's wide-area host. Empty if the node
   * has no such host.
   */
  readonly wideAreaAddresses: readonly string[]
  readonly logger: (component: string) => Logger
}

export type ServerAddresses = PeerAddresses

export class Pool {
  readonly id: PeerIdString
  readonly gossip: Gossip
  #init: PoolInit
  readonly #filter: ClusterFilter
  readonly #joinErrors: JoinErrors
  readonly #forgetNames: () => void
  #members: { readonly source: unknown; readonly list: readonly GroupMember[] } | undefined
  #isFormer = false
  #hasLeft = false
  #waitingFor = ''

  private constructor(init: PoolInit, gossip: Gossip, filter: ClusterFilter) {
    this.id = init.network.id
    this.gossip = gossip
    this.#init = init
    this.#filter = filter
    this.#joinErrors = new JoinErrors(init.config.cluster.retryJoin)
    this.#forgetNames = knowNames(() => gossip.members().map(({ peerId, name }) => ({ id: peerId, name })))
  }

  static async open(init: PoolInit): Promise<Pool> {
    const { config, network, logger } = init
    const log = logger('gossip')
    const filter = new ClusterFilter(config.cluster.datacenter, logger('cluster'))
    const addresses = (): string[] => network.libp2p.getMultiaddrs().map(String).slice(0, 16)
    const gossip = await openGossip({
      // The cast is needed because `@quorate/gossip` does not know the types of this host's libp2p services.
      libp2p: network.libp2p as unknown as Parameters<typeof openGossip>[0]['libp2p'],
      privateKey: network.privateKey,
      isOwnAddress: network.isOwnAddress,
      currentAddresses: addresses,
      self: {
        name: init.name,
        role: init.role,
        datacenter: config.cluster.datacenter,
        addresses: addresses(),
        tags: tagsOf(init, undefined, false)
      },
      ...(init.alternativeName === undefined ? {} : { alternativeName: init.alternativeName }),
      folder: join(config.folder, 'gossip'),
      log,
      refuse: (member) => filter.refusal(member),
      refuseLink: (peer) => {
        const limit = network.trust.limitOf(peer)
        if (limit === 'storing')
          return `${peer} only stores, and takes no part in gossip. Set its cluster.role to "storing"`
        return limit === undefined ? undefined : notInvited(peer)
      }
    })
    filter.members = () => gossip.members().filter(({ peerId }) => peerId !== network.id)
    const pool = new Pool(init, gossip, filter)
    pool.#logChanges(logger('cluster'))
    return pool
  }

  /**
   * Tells the other nodes which cluster this node is in. `isFormer` means that the node used to be in a cluster but no
   * longer has its data.
   */
  async setCluster(clusterId: string | undefined, { isFormer = false } = {}): Promise<void> {
    this.#filter.clusterId = clusterId
    this.#isFormer = isFormer
    if (clusterId !== undefined) this.#waitingFor = ''
    await this.gossip.setTags(tagsOf(this.#init, clusterId, isFormer))
  }

  /** Tells the other nodes the role in which the cluster has accepted this node, unless they know it already. */
  async setRole(role: PoolInit['role']): Promise<void> {
    if (role !== this.gossip.self.role) await this.gossip.setRole(role)
  }

  /** Tells the other nodes the addresses on which this server has started to listen for other datacenters. */
  async setWideAreaAddresses(wideAreaAddresses: readonly string[]): Promise<void> {
    this.#init = { ...this.#init, wideAreaAddresses }
    await this.gossip.setTags(tagsOf(this.#init, this.#filter.clusterId, this.#isFormer))
  }

  clusterId(): string | undefined {
    return this.#filter.clusterId
  }

  /**
   * Returns a message that says what this node is waiting for before it can have a cluster. Empty if it is not waiting.
   */
  waitingFor(): string {
    return this.#waitingFor
  }

  setWaitingFor(reason: string): void {
    this.#waitingFor = reason
  }

  /** The name of a node, or its ID if it is not known. */
  readonly nameOf = (peer: PeerIdString): string =>
    this.gossip.members().find(({ peerId }) => peerId === peer)?.name ?? peer

  /** Returns the same array until a member changes. */
  members(): readonly GroupMember[] {
    const source = this.gossip.members()
    if (this.#members?.source !== source) this.#members = { source, list: asGroupMembers(source) }
    return this.#members.list
  }

  /** Returns true if no other node is alive. */
  isAlone(): boolean {
    return !this.gossip.members().some(({ peerId, status }) => peerId !== this.id && status === 'alive')
  }

  isAlive(peer: PeerIdString): boolean {
    return this.gossip.members().some(({ peerId, status }) => peerId === peer && status === 'alive')
  }

  /** Removes a node from the gossip list on all nodes, unless the node is alive and connected. */
  forget(peer: PeerIdString): void {
    const answers = peer === this.id || (this.isAlive(peer) && this.#init.network.connected().has(peer))
    if (!answers) this.gossip.forceLeave(peer, { prune: true })
  }

  ownServer(): KnownServer {
    const { network, name, expect } = this.#init
    return { id: network.id, name, expect, clusterId: this.#filter.clusterId, isFormer: this.#isFormer }
  }

  /** The other servers that are alive. */
  otherServers(): readonly KnownServer[] {
    return this.gossip
      .members()
      .filter(({ peerId, role, status }) => peerId !== this.id && role === 'server' && status === 'alive')
      .map(knownServer)
  }

  /** Returns the other live servers that belong to the given cluster. */
  serversIn(clusterId: string): readonly ServerAddresses[] {
    return this.otherServers()
      .filter((server) => server.clusterId === clusterId)
      .map(({ id }) => ({ id, addresses: this.addressesOf(id) }))
  }

  /** Addresses of a member, each with its peer ID at the end. */
  addressesOf(peer: PeerIdString): readonly string[] {
    const member = this.gossip.members().find(({ peerId }) => peerId === peer)
    return (member?.addresses ?? []).map((address) => withPeerId(address, peer))
  }

  /**
   * Merges this node's gossip group with the groups of the nodes at the given addresses.
   *
   * @param addresses - host names, IP addresses or multiaddresses
   */
  async join(addresses: readonly string[], options: AbortOptions = {}): Promise<JoinReport> {
    const outcome = await joinGroups(this.gossip, addresses, { ...options, defaultPort: this.#init.joinPort })
    return this.#joinErrors.note(addresses, outcome)
  }

  /** Remembers the outcome of a lookup of `retry_join` for {@link joinErrors}. */
  noteLookup(label: string, outcome: JoinReport): void {
    this.#joinErrors.note([label], outcome)
  }

  /**
   * Returns why the addresses in `retry_join` could not be joined. The list is empty unless this node is alone or has
   * no cluster.
   */
  joinErrors(): JoinOutcome['errors'] {
    const isWaiting = this.clusterId() === undefined
    return isWaiting || this.isAlone() ? this.#joinErrors.list(isWaiting) : []
  }

  /**
   * Tells the other nodes that this node is stopping, so that they list it as `left` instead of `failed`.
   *
   * @param options - `permanent` means that the node does not intend to return
   */
  async leave(options: AbortOptions & { readonly permanent?: boolean } = {}): Promise<void> {
    if (this.#hasLeft) return
    this.#hasLeft = true
    await this.gossip.leave(options)
  }

  /** Stops gossiping. Unless `leave` was called first, the other nodes will list this node as `failed`. */
  async close(): Promise<void> {
    this.#forgetNames()
    await this.gossip.close()
  }

  /** Resolves when a node in the pool changes, or after `timeoutMs`. Rejects when the signal aborts. */
  async changed(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const changed = new Wakeup()
    const unfollow = this.gossip.follow(() => changed.wake())
    await changed.wait(timeoutMs, signal)
    unfollow()
    signal.throwIfAborted()
  }

  #logChanges(logger: Logger): void {
    const known = new Map<PeerIdString, string>()
    this.gossip.follow((peer, member) => {
      if (peer === this.id) return
      const before = known.get(peer)
      if (member === undefined) known.delete(peer)
      else if (member.status !== 'suspect') known.set(peer, member.status)
      if (member === undefined || member.status === 'suspect' || member.status === before) return
      const where = `${member.name} (Addr: ${hostAndPort(member.addresses)}) (DC: ${member.datacenter})`
      if (member.status === 'alive') logger.info(`adding ${member.role} ${where}`)
      else logger.info(`${member.role} ${where} has ${member.status}`)
    })
  }
}

export const asGroupMembers = (members: readonly GossipMember[]): GroupMember[] =>
  withBestAddressFirst(members).map(asGroupMember)

const asGroupMember = (member: GossipMember): GroupMember => ({
  name: member.name,
  id: member.peerId,
  address: hostAndPort(member.addresses),
  addresses: member.addresses,
  // A suspected node is reported as alive, because it usually responds again.
  status: member.status === 'suspect' ? 'alive' : member.status,
  role: member.role,
  build: member.tags.build ?? '',
  protocol: PROTOCOL_VERSION,
  datacenter: member.datacenter,
  tags: member.tags
})

const tagsOf = (
  { config, version, expect, wideAreaAddresses }: PoolInit,
  clusterId: string | undefined,
  isFormer: boolean
): Record<string, string> => ({
  build: version,
  // For 0.26.0: it makes unencrypted download URLs while a member lacks this tag.
  urls: '2',
  ...serverTags({ clusterId, expect, isFormer }),
  ...(config.cluster.wan.advertise === '' ? {} : { wan_address: config.cluster.wan.advertise }),
  ...(wideAreaAddresses.length === 0 ? {} : { wan: wideAreaAddresses.slice(0, 4).join() })
})
