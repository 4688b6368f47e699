/**
 * Provides the list of members on a server. The list is replicated: the servers come from the Raft configuration, and
 * the clients from the state. The state also has the names and addresses of both.
 *
 * The status of each member comes from gossip and from this node's connections. Both are needed, because a member that
 * hangs keeps its connection, but gossip marks it as failed.
 */

import type { GroupMember, PeerIdString } from '@quorate/client/api'
import { DEFAULT_DATACENTER } from '@quorate/config'
import type { Member, Members, NodeKind } from '@quorate/ports'
import type { PeerRecord } from '../../state/access/peer-record.ts'
import { withPrivateRights } from './private-rights.ts'

export interface RaftMembersComponents {
  /**
   * Provides the sorted peer IDs in the Raft configuration. The same array instance is returned until the configuration
   * changes.
   */
  readonly consensus: { peers(): readonly PeerIdString[] }
  /** Returns the peer records in the state. The same array instance is returned until a record changes. */
  readonly records: () => readonly PeerRecord[]
  /** Returns the peers that this node is connected to, including itself. A change gives a new set. */
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Returns the nodes that gossip knows. A change gives a new array. */
  readonly gossiped: () => readonly GroupMember[]
  /** Whether the cluster tells private content from public content. @default false */
  readonly hasPrivacy?: () => boolean
}

/** The cached member IDs. They are valid until the servers or the records change. */
interface KnownMembers {
  readonly servers: readonly PeerIdString[]
  readonly records: readonly PeerRecord[]
  /** `ids` lists all members, and `holders` the members to which new pins may be allocated. Both lists are sorted. */
  readonly ids: readonly PeerIdString[]
  readonly holders: readonly PeerIdString[]
}

export class RaftMembers implements Members {
  readonly #parts: RaftMembersComponents
  readonly #self: Pick<Member, 'id' | 'peername' | 'node'>
  /** The IPFS nodes according to the latest pings, which are newer than the records. */
  readonly #nodes = new Map<PeerIdString, NodeKind>()
  /** The IDs are cached, because every write needs them. */
  #known: KnownMembers | undefined
  /** The list is cached with the objects from which it was made, because many periodic checks read it. */
  #listed: { readonly sources: readonly unknown[]; readonly members: readonly Member[] } | undefined

  /** @param self - this node. Its current name may differ from the name in the replicated state */
  constructor(components: RaftMembersComponents, self: Pick<Member, 'id' | 'peername' | 'node'>) {
    this.#parts = components
    this.#self = self
  }

  ids(): readonly PeerIdString[] {
    return this.#current().ids
  }

  /** Returns the members to which new pins may be allocated, sorted by peer ID. */
  holders(): readonly PeerIdString[] {
    return this.#current().holders
  }

  servers(): readonly PeerIdString[] {
    return this.#parts.consensus.peers()
  }

  list(): readonly Member[] {
    const sources = [this.#current(), this.#parts.connected(), this.#parts.gossiped(), this.#parts.hasPrivacy?.()]
    if (this.#listed?.sources.every((source, at) => source === sources[at]) !== true)
      this.#listed = { sources, members: this.#makeList() }
    return this.#listed.members
  }

  /** Records which IPFS node a member has, according to its `ping` metric. Release 0.26.0 does not say. */
  noteNode(peer: PeerIdString, node: NodeKind = 'old-release'): void {
    if (this.#nodes.get(peer) === node || !this.ids().includes(peer)) return
    this.#nodes.set(peer, node)
    this.#listed = undefined
  }

  #makeList(): readonly Member[] {
    const records = new Map(this.#parts.records().map((record) => [record.peerId, record]))
    const connected = this.#parts.connected()
    const servers = new Set(this.servers())
    const gossiped = new Map(this.#parts.gossiped().map((member) => [member.id, member]))
    for (const id of this.#nodes.keys()) if (!this.ids().includes(id)) this.#nodes.delete(id)
    const members = this.ids().map((id): Member => {
      const record = records.get(id)
      const self = id === this.#self.id
      const storing = record?.storing
      const node = self ? this.#self.node : (this.#nodes.get(id) ?? record?.node)
      // Gossip is ignored for a storing member. Such a member does not gossip, but may still be listed from an earlier
      // membership.
      const known = storing === undefined ? gossiped.get(id) : undefined
      return {
        id,
        peername: self ? this.#self.peername : (record?.peername ?? ''),
        addresses: record?.addresses ?? [],
        role: servers.has(id) ? 'server' : 'client',
        datacenter: (known ?? (storing && gossiped.get(this.#self.id)))?.datacenter ?? DEFAULT_DATACENTER,
        tags: known?.tags ?? {},
        status: self ? 'alive' : statusOf(known?.status, connected.has(id)),
        draining: record?.draining === true,
        holdsPins: record?.holdsPins !== false,
        ...(storing && { storing }),
        ...(node && { node })
      }
    })
    return this.#parts.hasPrivacy?.() === true ? withPrivateRights(members, records) : members
  }

  #current(): KnownMembers {
    const servers = this.#parts.consensus.peers()
    const records = this.#parts.records()
    if (this.#known?.servers === servers && this.#known.records === records) return this.#known
    const clients = records.filter(({ peerId, session }) => session !== undefined && !servers.includes(peerId))
    const ids = [...servers, ...clients.map(({ peerId }) => peerId)].sort()
    const others = new Set(
      records.filter(({ draining, holdsPins }) => draining === true || holdsPins === false).map(({ peerId }) => peerId)
    )
    this.#known = { servers, records, ids, holders: ids.filter((id) => !others.has(id)) }
    return this.#known
  }
}

/**
 * Combines the gossip status with the state of the connection. A connection overrides `left`, because gossip is slow to
 * notice that such a member is back. It does not override `failed`, because gossip notices the return of a failed
 * member quickly.
 */
function statusOf(gossiped: GroupMember['status'] | undefined, isConnected: boolean): Member['status'] {
  if (isConnected && gossiped !== 'failed') return 'alive'
  return gossiped === 'left' ? 'left' : 'failed'
}
