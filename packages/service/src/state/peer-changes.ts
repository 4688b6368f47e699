/** Defines how a command changes the record of a peer. No command gives a storing member other rights: it must be removed first. Called by `pin-batch.ts`. */

import type { Refused } from './ops.ts'
import type { PeerRecord } from './peer-record.ts'

/** @param index - of the command, which names the session of a client */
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
  // A peer writes its own record, which does not contain the `draining` mark. The mark of the stored record is kept.
  return {
    peerId,
    peername,
    addresses,
    ...(before?.draining === true && { draining: true }),
    ...(kind === 'client-join' && { session: index }),
    ...(holdsPins === false && { holdsPins }),
    ...(storing !== undefined && { storing }),
    // A server needs its admission until it is in the configuration, because its join may fail after this command.
    ...(kind === 'peer-record' && given.admitted === true && before?.admitted === true && { admitted: true })
  }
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
