/**
 * The members as a client knows them, from the stream of its server (`follower.ts`), and before that from the file of its last run. Used by all parts
 * of a client, and to decide which peers may call it.
 */

import type { MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { Member, Members } from '@quorate/ports'
import type { Rights, RightsSource } from '../cluster/access/trust.ts'

/** A member, and the addresses of its IPFS node. */
export interface FollowedMember extends Member {
  readonly ipfsAddresses: readonly MultiaddrString[]
  /** Those of the addresses that belong to other datacenters. */
  readonly farAddresses?: readonly MultiaddrString[] | undefined
  /** The IPFS nodes of the datacenters that may read here. At most one member has them. */
  readonly farReaders?: readonly PeerIdString[] | undefined
}

export class ClientMembers implements Members, RightsSource {
  readonly #self: Member
  #members = new Map<PeerIdString, FollowedMember>()
  #servers: readonly PeerIdString[] = []
  #list: readonly Member[] = []
  #isInviteOnly = false

  constructor(self: Pick<Member, 'id' | 'peername' | 'datacenter' | 'holdsPins'>) {
    this.#self = { ...self, tags: {}, addresses: [], role: 'client', status: 'alive', draining: false }
    this.set([])
  }

  /** Replaces all members. */
  set(members: readonly FollowedMember[]): void {
    this.#members = new Map(members.map((member) => [member.id, member]))
    this.#servers = members.filter(({ role }) => role === 'server').map(({ id }) => id)
    const { id, peername } = this.#self
    const own = this.#members.get(id)
    const others = members.filter((member) => member.id !== id)
    this.#list = [...others, { ...this.#self, ...own, peername, status: 'alive' as const }].sort((a, b) =>
      a.id < b.id ? -1 : 1
    )
  }

  ids(): readonly PeerIdString[] {
    return this.#list.map(({ id }) => id)
  }

  list(): readonly Member[] {
    return this.#list
  }

  servers(): readonly PeerIdString[] {
    return this.#servers
  }

  setInviteOnly(): void {
    this.#isInviteOnly = true
  }

  isInviteOnly(): boolean {
    return this.#isInviteOnly
  }

  rightsOf(peer: PeerIdString): Rights | undefined {
    const member = this.#members.get(peer)
    return member && (member.storing ?? 'full')
  }

  invitedMembers(): readonly PeerIdString[] | undefined {
    return this.#isInviteOnly ? this.#list.flatMap(({ id, storing }) => (storing === undefined ? [id] : [])) : undefined
  }

  has(peer: PeerIdString): boolean {
    return this.#members.has(peer)
  }
}
