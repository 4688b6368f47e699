/**
 * The list of members on a client. It comes from the server's stream (`follower.ts`), or from the file saved by the
 * previous run until that stream delivers it. All parts of a client read it, and it decides which peers may call this
 * client.
 */

import type { MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { Member, Members } from '@quorate/ports'
import type { Rights, RightsSource } from '../cluster/access/trust.ts'

/** A member, together with the addresses of its IPFS node. */
export interface FollowedMember extends Member {
  readonly ipfsAddresses: readonly MultiaddrString[]
  /** The entries of `ipfsAddresses` that belong to IPFS nodes in other datacenters. */
  readonly farAddresses?: readonly MultiaddrString[] | undefined
  /** The IPFS nodes of other datacenters that may read from this cluster. At most one member carries this list. */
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

  /** Replaces the whole list of members. */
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
