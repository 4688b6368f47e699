/**
 * The `doctor` check for whether the public IPFS network can find the cluster's content. The cluster works without
 * that, so this check gives at most a warning.
 */

import { publicDetailsIn, publicReachIn } from '@quorate/client'
import { type Facts, nameOf } from './facts.ts'
import { type Finding, fine, listNames } from './finding.ts'

/** Returns the findings about public reachability. Peers with a private IPFS node or with Kubo produce none. */
export function publicNetwork(facts: Facts): Finding[] {
  const found = [...publicReachIn(facts.publicReach ?? []), ...publicDetailsIn(facts.publicDetails ?? [])]
  return found.map(({ peers, text, advice, isUnknown }) => ({
    ...fine(
      'public',
      `${peers.length > 1 ? 'each of ' : ''}${listNames(peers.map((id) => nameOf(facts, id)))} ${text}`
    ),
    ...(isUnknown && { unknown: true }),
    ...(advice !== '' && { warning: true, advice })
  }))
}
