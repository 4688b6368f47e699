/**
 * Resolves an operand that identifies a member. Messages refer to peers by name, so commands accept names as well as
 * peer IDs.
 */

import { parsePeerId } from '@quorate/client'
import { parseOption } from './arguments.ts'
import type { Context } from './context.ts'
import { CtlError } from './io.ts'
import { describeMember, hasName, type NamedMember, namedMembers } from './namesakes.ts'

type Found = NamedMember & { readonly isOnlyGossiped?: true }

/**
 * Returns the peer ID of the member that `text` identifies.
 *
 * @param text - a peer ID, or the name of a member
 * @param meant - which member to choose if a lost member and its replacement share the name. Without it, an ambiguous
 *   name is rejected
 * @throws {CtlError} if the text identifies no member or is ambiguous, or if `meant` is `lost` and only the replacement
 *   is left
 */
export async function findPeer(context: Context, text: string, meant?: 'lost' | 'replacement'): Promise<string> {
  try {
    return parseOption('peer ID', text, parsePeerId)
  } catch (error) {
    const named = await membersNamed(context, text).catch(() => Promise.reject(error))
    const found = named.length === 1 ? named[0] : meant && replacementIn(named)?.[meant]
    if (found !== undefined) {
      if (meant === 'lost' && found.state !== 'down') await refuseReplacement(context, found, text)
      return found.id
    }
    if (named.length > 1)
      throw new CtlError(
        `${named.length} members are named ${JSON.stringify(text)}. Give one of their IDs: ${named.map(describeMember).join(', ')}`
      )
    if (error instanceof Error) error.message += '. No member has this name either'
    throw error
  }
}

/**
 * Recognises two members with the same name as a lost member and its replacement. Both must have the same role.
 * Otherwise a client could take a stopped server's name, and a command to remove that client would remove the server
 * instead.
 */
function replacementIn(named: readonly NamedMember[]): Record<'lost' | 'replacement', NamedMember> | undefined {
  const lost = named.find(({ state }) => state === 'down')
  const replacement = named.find(({ state }) => state === 'alive')
  if (named.length !== 2 || lost === undefined || replacement === undefined) return undefined
  return lost.role === replacement.role ? { lost, replacement } : undefined
}

/**
 * Refuses a running member that has, or may have, taken over the name of a lost peer. A replacement reports the metric
 * `replaces`, with an empty value once the lost peer has been removed. Gossip may also still list the lost peer.
 */
async function refuseReplacement(context: Context, member: Found, text: string): Promise<void> {
  const { client, signal } = context
  const quoted = JSON.stringify(text)
  const advice = 'Nothing was removed. To remove the running peer, give its ID'
  // Servers keep metrics only in memory. Until a member's `ping` has arrived, a missing `replaces` proves nothing.
  const isUnknown = member.isOnlyGossiped !== true && !(await reports(context, member, 'ping'))
  const isListed = (await Array.fromAsync(client.members({ signal }))).some(
    ({ id, name, status }) =>
      id !== member.id && status === 'failed' && hasName(member, name.replace(`~${id.slice(-6)}`, ''))
  )
  if (isListed || (await reports(context, member, 'replaces')))
    throw new CtlError(
      `the lost peer named ${quoted} is not a member any more, and the running peer ${member.id} has replaced it. ${advice}`
    )
  if (isUnknown)
    throw new CtlError(
      `the running peer ${member.id} has not reported yet whether it has replaced a lost peer named ${quoted}. ${advice}, or try again`
    )
}

/** Returns whether a member currently reports a metric. */
const reports = async ({ client, signal }: Context, member: NamedMember, name: string): Promise<boolean> =>
  (await client.metrics(name, { signal })).some(({ peer }) => peer === member.id)

async function membersNamed({ client, signal }: Context, text: string): Promise<readonly Found[]> {
  const peers = await Array.fromAsync(client.peers({ signal }))
  const gossiped = await Array.fromAsync(client.members({ signal }))
  const listed = gossiped.filter(({ name }) => name === text)
  const named = namedMembers(peers, gossiped).filter(
    (member) => hasName(member, text) || listed.some(({ id }) => id === member.id)
  )
  if (named.length > 1 && named.some(({ role }) => role === '')) {
    // After a restart, gossip does not list members that are down, so get their role from consensus.
    const servers = new Set(await Array.fromAsync(client.peersRaft({ signal }), ({ id }) => id))
    return named.map((member) => ({ ...member, role: member.role || (servers.has(member.id) ? 'server' : 'client') }))
  }
  if (named.length > 0) return named
  // Fall back to nodes that only gossip knows. Such a node is not a member, but can still be removed from the gossip
  // list.
  return listed.map(({ id, name, role, status }) => ({
    id,
    name,
    role,
    state: status === 'alive' ? 'alive' : 'down',
    isOnlyGossiped: true
  }))
}
