/**
 * Detects a node whose peer ID or name is already in use, because both must be unique in a group. `gossip.ts` and the
 * simulator run this check for each node that opens a link.
 */

import type { Entry } from './core/table.ts'
import type { MemberRecord } from './core/types.ts'
import type { Names } from './member-view.ts'

const NAME_IN_USE = 'the node name '

/** Whether the reason for a refusal is a name conflict. The refused node receives the reason only as text. */
export const isAboutName = (refusal: string): boolean => refusal.startsWith(NAME_IN_USE)

/**
 * Returns the reason to refuse a node if another live node has the same peer ID or name. Returns undefined if there is
 * no conflict.
 *
 * @param known - the existing member that has the same peer ID as the node, if there is one
 * @param isHeard - whether `known` has an open link to this node. A link can stay open after its process has died, but
 *   it stops causing a conflict as soon as the member becomes suspect
 */
export function conflictOf(
  { peerId, name, processId }: MemberRecord,
  known: Readonly<Entry> | undefined,
  names: Names,
  isHeard: boolean
): string | undefined {
  if (known?.status === 'alive' && known.record.processId !== processId && isHeard) {
    const { name, addresses } = known.record
    return `the peer ID ${peerId} is in use by ${name} at ${addresses.join(', ')}. Was the identity file of a node copied? To make a clone a new peer, run \`quorate-service init --new-identity\` on it`
  }
  const named = names.named(name)
  if (named === undefined || named.record.peerId === peerId) return undefined
  if (named.status !== 'alive' && named.status !== 'suspect') return undefined
  return `${NAME_IN_USE}${name} is used by ${named.record.peerId} at ${named.record.addresses.join(', ')}`
}
