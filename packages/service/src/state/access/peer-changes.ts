/**
 * Defines how a command changes the record of a peer. No command can give a storing member more rights, so such a
 * member must be removed before it can join in another role. Called by `pin-batch.ts`.
 */

import type { Refused } from '../log/ops.ts'
import type { PeerRecord } from './peer-record.ts'

/**
 * Returns the record of a peer after a command, or the refusal of the command.
 *
 * @param index - the log index of the command. For `client-join`, it becomes the ID of the client's session
 */
export function nextPeerRecord(
  kind: 'peer-record' | 'client-join' | 'peer-admit',
  given: PeerRecord,
  before: PeerRecord | undefined,
  index: number
): PeerRecord | Refused {
  const { peerId, peername, addresses, holdsPins } = given
  if (kind === 'peer-admit') return admitted(given, before)
  if (kind === 'peer-record' && before?.storing !== undefined) return hasRole(before)
  if (kind === 'client-join' && given.admitted === true && before === undefined)
    return { code: 'PEER_NOT_FOUND', message: `${peerId} was removed from the cluster` }
  const storing = before?.storing ?? given.storing
  // A peer proposes its own record without the `draining` flag, so the flag is taken from the stored record.
  return {
    peerId,
    peername,
    addresses,
    ...(before?.draining === true && { draining: true }),
    ...(kind === 'client-join' && { session: index }),
    ...(holdsPins === false && { holdsPins }),
    ...(storing !== undefined && { storing }),
    ...(before?.node !== undefined && { node: before.node }),
    ...(before?.allowsPrivate === true && { allowsPrivate: true }),
    // A joining server stays `admitted` until it is in the Raft configuration, because its join may still fail after
    // this command.
    ...(kind === 'peer-record' && given.admitted === true && before?.admitted === true && { admitted: true })
  }
}

/** Returns the record after `peer-allow-private`, or the refusal of that command. */
export function withPrivateAllowed(before: PeerRecord, isAllowed: boolean): PeerRecord | Refused {
  const { allowsPrivate: _before, ...rest } = before
  if (before.storing === undefined)
    return { code: 'PEER_HAS_ROLE', message: `${before.peerId} is no storing member, so it needs no permission` }
  return isAllowed ? { ...rest, allowsPrivate: true } : rest
}

function admitted({ peerId, storing }: PeerRecord, before: PeerRecord | undefined): PeerRecord | Refused {
  const role = storing === undefined ? {} : { storing }
  if (before?.session === undefined) return { peerId, peername: '', addresses: [], admitted: true, ...role }
  return (before.storing === undefined) === (storing === undefined) ? { ...before, ...role } : hasRole(before)
}

const hasRole = ({ peerId, storing }: PeerRecord): Refused => ({
  code: 'PEER_HAS_ROLE',
  message: `${peerId} is ${storing === undefined ? 'a client' : 'a member that only stores'}. To give it another role, remove it first: quorate-ctl peers rm`
})
