/**
 * The calls between this node and peers that have no full rights, in a cluster that admits by invitation only. A method that is not listed here is
 * refused, whatever `methods.ts` says of it. Used by `peer-rpc.ts`.
 */

import type { RpcMethod } from './method.ts'
import { rpcMethods } from './methods.ts'

/** `storing`: a member that only stores. `uninvited`: any other peer that knows the secret. */
export type PeerLimit = 'storing' | 'uninvited'

const { peer, cluster, pins, tracker, monitor, health, ipfs } = rpcMethods

/** The calls of features are listed here too, by their names, so that this one file shows all that such a peer can reach. */
const erasures = { listed: { name: 'Erasures.listed' }, progress: { name: 'Erasures.progress' } }

const names = (...methods: readonly Pick<RpcMethod, 'name'>[]): ReadonlySet<string> =>
  new Set(methods.map(({ name }) => name))

/** What they may call. The handlers of the joins check the admission, so that they can say what is missing. */
export const CALLS_FROM: Readonly<Record<PeerLimit, ReadonlySet<string>>> = {
  uninvited: names(peer.duplicates, cluster.membership, cluster.join, cluster.joinClient),
  storing: names(
    peer.info,
    peer.duplicates,
    cluster.membership,
    cluster.joinClient,
    cluster.follow,
    pins.get,
    pins.list,
    pins.replacements,
    pins.scan,
    pins.changes,
    pins.refresh,
    tracker.status,
    tracker.check,
    monitor.push,
    erasures.listed
  )
}

/** What they are asked: only about themselves. A false answer to other calls would stop a node, or make it give up its data. */
export const CALLS_TO: Readonly<Record<PeerLimit, ReadonlySet<string>>> = {
  uninvited: names(peer.info),
  storing: names(
    peer.info,
    health.links,
    health.check,
    erasures.progress,
    ...Object.values(tracker),
    ...Object.values(ipfs)
  )
}
