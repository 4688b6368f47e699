/**
 * The members as a server knows them. The list of members is replicated: the servers are in the Raft configuration, the clients in the state, which also has
 * the names and addresses of both. Gossip and the connections of this node tell how they are. One that hangs keeps its connection, but gossip gives it up.
 */

import type { GroupMember, PeerIdString } from '@quorate/client/api'
import { DEFAULT_DATACENTER } from '@quorate/config'
import type { Member, Members } from '@quorate/ports'
import type { PeerRecord } from '../../state/peer-record.ts'

export interface RaftMembersComponents {
  /** Peer IDs in the Raft configuration, sorted. The same array until the configuration changes. */
  readonly consensus: { peers(): readonly PeerIdString[] }
  /** The same array until a record changes. */
  readonly records: () => readonly PeerRecord[]
  /** Members that this node has a connection to, itself included. */
  readonly connected: () => ReadonlySet<PeerIdString>
  /** The nodes that this one knows by gossip. */
  readonly gossiped: () => readonly GroupMember[]
}

/** The members, until the servers or the records change. */
interface KnownMembers {
  readonly servers: readonly PeerIdString[]
  readonly records: readonly PeerRecord[]
  /** All members, and those that get new pins; both sorted. */
  readonly ids: readonly PeerIdString[]
  readonly holders: readonly PeerIdString[]
}

export class RaftMembers implements Members {
  readonly #parts: RaftMembersComponents
  readonly #self: { readonly id: PeerIdString; readonly peername: string }
  /** Each write asks for the members, so their IDs are kept. */
  #known: KnownMembers | undefined

  /** @param self - this node; its name may have changed since it was written to the state */
  constructor(components: RaftMembersComponents, self: { readonly id: PeerIdString; readonly peername: string }) {
    this.#parts = components
    this.#self = self
  }

  ids(): readonly PeerIdString[] {
    return this.#current().ids
  }

  /** The members that get new pins, sorted by peer ID. */
  holders(): readonly PeerIdString[] {
    return this.#current().holders
  }

  servers(): readonly PeerIdString[] {
    return this.#parts.consensus.peers()
  }

  list(): readonly Member[] {
    const records = new Map(this.#parts.records().map((record) => [record.peerId, record]))
    const connected = this.#parts.connected()
    const servers = new Set(this.servers())
    const gossiped = new Map(this.#parts.gossiped().map((member) => [member.id, member]))
    return this.ids().map((id) => {
      const record = records.get(id)
      const self = id === this.#self.id
      const storing = record?.storing
      // A storing member takes no part in gossip, which may still list it from an earlier membership.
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
        ...(storing && { storing })
      }
    })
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

/** Gossip learns late that a member which left is back, but soon that one which failed is. */
function statusOf(gossiped: GroupMember['status'] | undefined, isConnected: boolean): Member['status'] {
  if (isConnected && gossiped !== 'failed') return 'alive'
  return gossiped === 'left' ? 'left' : 'failed'
}
