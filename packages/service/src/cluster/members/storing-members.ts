/**
 * Adds the storing members to the list of nodes from gossip, because they do not take part in gossip themselves. Called
 * by `agent/node/local-agent.ts`.
 */

import type { GroupMember, PeerIdString } from '@quorate/client/api'
import type { Member } from '@quorate/ports'
import { hostAndPort } from './best-address.ts'

/**
 * Returns the nodes from gossip together with the storing members. If this node is itself a storing member, it has no
 * gossip, so all members are added.
 */
export function withStoringMembers(
  gossiped: readonly GroupMember[],
  members: readonly Member[],
  self: PeerIdString
): readonly GroupMember[] {
  const storing = members.filter((member) => member.storing !== undefined)
  const added = storing.some(({ id }) => id === self) ? members : storing
  const ids = new Set(added.map(({ id }) => id))
  const byId = new Map(members.map((member) => [member.id, member]))
  return [...gossiped.filter(({ id }) => !ids.has(id)), ...added.map(asGroupMember)].map((member) => {
    const { noPrivate, draining } = byId.get(member.id) ?? {}
    return { ...member, ...(noPrivate && { noPrivate }), ...(draining && { draining }) }
  })
}

function asGroupMember(member: Member): GroupMember {
  const { id, peername, status, role, datacenter, tags, storing } = member
  const addresses = member.addresses.map((address) => address.replace(`/p2p/${id}`, ''))
  const known = { id, name: peername, address: hostAndPort(addresses), addresses, status, role, datacenter, tags }
  return { ...known, build: tags.build ?? '', protocol: '', ...(storing && { storing }) }
}
