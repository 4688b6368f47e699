/** Finds members that have the same name. This happens when a peer loses its folder and joins again with a new ID. */

import type { GroupMember, PeerInfo } from '@quorate/client'

export interface NamedMember {
  readonly id: string
  /** As configured on the peer. Empty if it is unknown. */
  readonly name: string
  /** Empty if gossip does not list the member. */
  readonly role: GroupMember['role'] | 'storing member' | ''
  /** `silent`: it did not answer, but gossip has not given it up, so it may only be busy. */
  readonly state: 'alive' | 'silent' | 'down'
}

/** Combines the members of the cluster with what gossip knows about them. */
export function namedMembers(peers: readonly PeerInfo[], gossiped: readonly GroupMember[]): NamedMember[] {
  return peers.map(({ id, peername, error }) => {
    const node = gossiped.find((member) => member.id === id)
    // Earlier releases do not name a member that is down. Gossip adds the end of its ID once another node has taken its name.
    const name = peername || (node?.name.replace(`~${id.slice(-6)}`, '') ?? '')
    const role = node?.storing === undefined ? (node?.role ?? '') : 'storing member'
    return { id, name, role, state: error === '' ? 'alive' : node?.status === 'alive' ? 'silent' : 'down' }
  })
}

/** Like gossip, this ignores case. */
export const hasName = (member: NamedMember, name: string): boolean =>
  name !== '' && member.name.toLowerCase() === name.toLowerCase()

export const describeMember = ({ id, role, state }: NamedMember): string =>
  `${id} (${role === '' ? '' : `${role}, `}${state === 'silent' ? 'does not answer' : state})`
