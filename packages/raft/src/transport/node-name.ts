/**
 * The name of a member in a configuration: its libp2p peer ID, or its peer ID, `#`, and the incarnation of its data
 * folder. The core compares names as they are. A peer that lost its folder comes back under another name, so the group
 * treats it as a new member that has promised nothing. A configuration may contain two names of one peer: the voter
 * that it was, and the learner that it is.
 *
 * The first members of a fixed list are named by their peer IDs alone, because they know nothing else of each other.
 */

import type { NodeId } from '../core/types.ts'

const SEPARATOR = '#'
const INCARNATION = /^[0-9a-f]{8,64}$/

/** The peer ID in a name. */
export function peerOf(name: NodeId): string {
  const at = name.indexOf(SEPARATOR)
  return at < 0 ? name : name.slice(0, at)
}

/**
 * The name of a peer with a certain incarnation of its data folder.
 *
 * @param incarnation - 8 to 64 lower-case hex digits, generated at random when the folder is created
 * @throws {RangeError} when it is something else
 */
export function nodeNameOf(peer: string, incarnation: string): NodeId {
  if (!INCARNATION.test(incarnation)) throw new RangeError(`${JSON.stringify(incarnation)} is not an incarnation`)
  return `${peer}${SEPARATOR}${incarnation}`
}

/** Whether a peer may use a name: its own ID, alone or with an incarnation. */
export function isNameOf(name: NodeId, peer: string): boolean {
  return name === peer || (name.startsWith(`${peer}${SEPARATOR}`) && INCARNATION.test(name.slice(peer.length + 1)))
}
