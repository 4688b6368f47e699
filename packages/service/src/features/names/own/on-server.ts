/** Creates the cluster's own names on a server, and the worker that republishes them. */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Announcement } from '@quorate/ports'
import { nameMethods } from '../calls.ts'
import type { Peer, Server } from '../needs.ts'
import { nameRoutingOf } from '../resolve/resolving-connector.ts'
import { LocalNames } from './local-names.ts'
import { Republisher } from './republisher.ts'

const LEADER_TIMEOUT_MS = 2_000

export function createOwnNames(
  { id, rpc, policy, connector, loggerFor }: Peer,
  { state, consensus, pins, isLeader }: Server
): { ownNames: LocalNames; republisher: Republisher } {
  const announcements = async (options: AbortOptions): Promise<ReadonlyMap<PeerIdString, Announcement>> => {
    const leader = consensus.leader()
    if (leader === undefined || leader === id) return republisher.announcements()
    const rows = rpc.stream(leader, nameMethods.announcements, null, { ...options, timeoutMs: LEADER_TIMEOUT_MS })
    return new Map(await Array.fromAsync(rows).catch(() => []))
  }
  const ownNames = new LocalNames({
    state,
    consensus,
    get routing() {
      return nameRoutingOf(policy, connector)
    },
    announcements,
    catchUp: (options) =>
      consensus.withLeader('read the names', options, (_leader, signal) => consensus.readBarrier({ signal })),
    refresh: (options) => pins.refresh('default', options)
  })
  const republisher = new Republisher({
    state,
    names: ownNames,
    get routing() {
      return nameRoutingOf(policy, connector)
    },
    isLeader,
    logger: loggerFor('names')
  })
  rpc.handleStream(nameMethods.announcements, async function* () {
    yield* republisher.announcements()
  })
  return { ownNames, republisher }
}
