/** Reads an operand that names a member. Messages call peers by their names, so commands take these too. */

import { type GroupMember, type PeerInfo, parsePeerId } from '@quorate/client'
import { parseOption } from './arguments.ts'
import type { Context } from './context.ts'
import { CtlError } from './io.ts'
import { describeMember, hasName, type NamedMember, namedMembers } from './namesakes.ts'

/**
 * @param text - a peer ID, or the name of a member
 * @param meant - which of the two the command means if a lost member and its replacement have the name. Without it, the name is refused
 * @throws {CtlError}
 */
export async function findPeer(context: Context, text: string, meant?: 'lost' | 'replacement'): Promise<string> {
  try {
    return parseOption('peer ID', text, parsePeerId)
  } catch (error) {
    const named = await membersNamed(context, text).catch(() => Promise.reject(error))
    const found = named.length === 1 ? named[0] : meant && replacementIn(named)?.[meant]
    if (found !== undefined) return found.id
    if (named.length > 1)
      throw new CtlError(
        `${named.length} members are named ${JSON.stringify(text)}. Give one of their IDs: ${named.map(describeMember).join(', ')}`
      )
    if (error instanceof Error) error.message += '. No member has this name either'
    throw error
  }
}

/** A member of another role replaces nothing. Otherwise a client could have a stopped server removed in its place, by taking the server's name. */
function replacementIn(named: readonly NamedMember[]): Record<'lost' | 'replacement', NamedMember> | undefined {
  const lost = named.find(({ state }) => state === 'down')
  const replacement = named.find(({ state }) => state === 'alive')
  if (named.length !== 2 || lost === undefined || replacement === undefined) return undefined
  return lost.role === replacement.role ? { lost, replacement } : undefined
}

async function membersNamed({ client, signal }: Context, text: string): Promise<readonly NamedMember[]> {
  const peers: PeerInfo[] = []
  const gossiped: GroupMember[] = []
  for await (const peer of client.peers({ signal })) peers.push(peer)
  for await (const node of client.members({ signal })) gossiped.push(node)
  const listed = gossiped.filter(({ name }) => name === text)
  const named = namedMembers(peers, gossiped).filter(
    (member) => hasName(member, text) || listed.some(({ id }) => id === member.id)
  )
  if (named.length > 1 && named.some(({ role }) => role === '')) {
    // After a restart, gossip does not list the members that are down.
    const servers = new Set<string>()
    for await (const { id } of client.peersRaft({ signal })) servers.add(id)
    return named.map((member) => ({ ...member, role: member.role || (servers.has(member.id) ? 'server' : 'client') }))
  }
  if (named.length > 0) return named
  // A node that is not a member can still be taken off the list of gossip.
  return listed.map(({ id, name, role, status }) => ({ id, name, role, state: status === 'alive' ? 'alive' : 'down' }))
}
