/**
 * Finds the node to which a `force-leave` command refers. A name alone may be ambiguous, because a lost node and its
 * replacement have the same name. Called by `agent/node/local-agent.ts`.
 */

import { ApiError, type GroupMember } from '@quorate/client/api'
import type { Member } from '@quorate/ports'

type Node = Pick<GroupMember, 'id' | 'name' | 'status' | 'storing'>

/**
 * Returns the node that is down and has the given name or ID.
 *
 * @param text - a node name or a peer ID
 * @param listed - the nodes that `quorate-ctl members` lists
 * @param members - the members of the cluster
 * @throws {ApiError} unless exactly one node with this name is down
 */
export function findFailedNode(
  text: string,
  listed: readonly Node[],
  members: readonly Pick<Member, 'id' | 'peername' | 'status'>[]
): Node {
  // After a restart, gossip does not list the members that are down.
  const unlisted = members
    .filter((member) => !listed.some(({ id }) => id === member.id))
    .map(({ id, peername, status }) => ({ id, name: peername, status }))
  // When another node takes over a name, gossip renames the old node by appending the end of its ID.
  const named = [...listed, ...unlisted].filter(
    ({ id, name }) =>
      id === text || [text, `${text}~${id.slice(-6)}`].some((form) => form.toLowerCase() === name.toLowerCase())
  )
  if (text === '' || named.length === 0) throw new ApiError('member-not-found', `No node found with name '${text}'`)
  const down = named.filter(({ status }) => status !== 'alive')
  // Prefer nodes that are still members, because removed nodes stay listed for some days.
  const remaining = down.filter((node) => members.some(({ id }) => id === node.id))
  const [found, ...others] = remaining.length > 0 ? remaining : down
  if (found === undefined)
    throw new ApiError('bad-request', `node '${text}' is alive: stop it with \`quorate-ctl leave\` there`)
  if (others.length === 0) return found
  const ids = [found, ...others].map(({ id }) => id).join(', ')
  throw new ApiError('bad-request', `several nodes named '${text}' are down. Give one of their IDs: ${ids}`)
}
