/**
 * Identifies members that have the same name. This happens when a peer loses its data folder and joins again with a new
 * ID.
 */

import type { GroupMember, PeerInfo } from '@quorate/client'

export interface NamedMember {
  readonly id: string
  /** The name configured on the peer. Empty if it is unknown. */
  readonly name: string
  /** The member's role. Empty if gossip does not list the member. */
  readonly role: GroupMember['role'] | 'storing member' | ''
  /** `silent` means that the member did not respond but gossip still considers it alive, so it may just be busy. */
  readonly state: 'alive' | 'silent' | 'down'
}

/** Combines the members of the cluster with what gossip knows about them. */
export function namedMembers(peers: readonly PeerInfo[], gossiped: readonly GroupMember[]): NamedMember[] {
  return peers.map(({ id, peername, error }) => {
    const node = gossiped.find((member) => member.id === id)
    // A member that is down has no name if the peer never learnt it, so fall back to its name in gossip. Remove the ID
    // suffix that gossip appends when another node has taken the name.
    const name = peername || (node?.name.replace(`~${id.slice(-6)}`, '') ?? '')
    const role = node?.storing === undefined ? (node?.role ?? '') : 'storing member'
    return { id, name, role, state: error === '' ? 'alive' : node?.status === 'alive' ? 'silent' : 'down' }
  })
}

/** Compares a member's name case-insensitively, as gossip does. */
export const hasName = (member: NamedMember, name: string): boolean =>
  name !== '' && member.name.toLowerCase() === name.toLowerCase()

export const describeMember = ({ id, role, state }: NamedMember): string =>
  `${id} (${role === '' ? '' : `${role}, `}${state === 'silent' ? 'does not answer' : state})`
