/** The `doctor` check for peers whose IPFS nodes have the same ID, such as machines cloned from one disk image. */

import type { Facts } from './facts.ts'
import { type Finding, listNames, note, problem } from './finding.ts'

const REMEDY =
  'on each of them but one, stop the peer, run `quorate-service init --new-ipfs-key`, and start it again. It stays a member and keeps its content'

/** Returns whether two different peers report the same IPFS ID. */
export function shareIpfsId({ peers }: Facts, one: string | undefined, other: string): boolean {
  const [first, second] = [one, other].map((id) => peers.find((peer) => peer.id === id)?.ipfs.id)
  return one !== other && Boolean(first) && first === second
}

export function sharedIpfsIds({ peers }: Facts): Finding[] {
  const groups = Map.groupBy(
    peers.filter(({ ipfs }) => Boolean(ipfs.id)),
    ({ ipfs }) => ipfs.id
  )
  return [...groups].flatMap(([id, group]) => {
    if (group.length === 1) return []
    const names = listNames(group.map((peer) => peer.peername || peer.id))
    // Peers that share one Kubo daemon report the same addresses.
    if (new Set(group.map(({ ipfs }) => ipfs.addresses.toSorted().join())).size === 1)
      return note(
        'ipfs',
        `${names} report the same IPFS node (${id}). If they share one Kubo, their copies of a pin are only one copy`,
        `if they are clones with an embedded node each: ${REMEDY}`
      )
    return problem(
      'ipfs',
      `the IPFS nodes of ${names} have the same key (${id}), so they cannot exchange content. Was a machine cloned?`,
      `${REMEDY}. For a cloned Kubo, use \`ipfs key rotate\` instead`
    )
  })
}
