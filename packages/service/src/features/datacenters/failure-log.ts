/** Logs once when a server of the wide-area pool fails, and once when it is back. Used by `wide-area.ts`. */

import type { Logger } from '@quorate/base'
import type { Member } from '@quorate/gossip'

/**
 * Creates the listener that writes these log lines.
 *
 * @param placeOf - returns the host and port of a server
 * @returns a listener for changes of the pool's members
 */
export function logFailures(
  log: Logger,
  placeOf: (member: Member) => string
): (peer: string, member: Member | undefined) => void {
  const failed = new Set<string>()
  return (peer, member) => {
    if (member?.status !== 'failed') {
      if (failed.delete(peer) && member?.status === 'alive') log.info(`server ${member.name} answers again`)
    } else if (!failed.has(peer)) {
      failed.add(peer)
      log.warn(
        `server ${member.name} at ${placeOf(member)} does not answer the gossip of the wide-area pool. It is down, or that TCP port is out of reach`
      )
    }
  }
}
