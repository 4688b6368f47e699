/**
 * Lists the calls that are allowed between this node and peers without full rights in an invitation-only cluster. A
 * method that is not listed here is refused, whatever trust level `methods.ts` gives it. Used by `peer-rpc.ts`.
 */

import type { RpcMethod } from './method.ts'
import { rpcMethods } from './methods.ts'

/**
 * The kind of a peer without full rights. `storing` is a storing member, and `uninvited` is any other peer that knows
 * the secret.
 */
export type PeerLimit = 'storing' | 'uninvited'

const { peer, cluster, pins, tracker, monitor, health, ipfs } = rpcMethods

/**
 * Calls that belong to features are also listed here, by name, so that this one file shows everything that a limited
 * peer can call.
 */
const erasures = { listed: { name: 'Erasures.listed' }, progress: { name: 'Erasures.progress' } }
const policy = { read: { name: 'Policy.read' }, report: { name: 'Policy.report' } }

const names = (...methods: readonly Pick<RpcMethod, 'name'>[]): ReadonlySet<string> =>
  new Set(methods.map(({ name }) => name))

/**
 * The methods that limited peers may call. The join methods are allowed here because their handlers check the admission
 * themselves, and can then tell the peer what is missing.
 */
export const CALLS_FROM: Readonly<Record<PeerLimit, ReadonlySet<string>>> = {
  uninvited: names(peer.duplicates, cluster.membership, cluster.join, cluster.joinClient),
  storing: names(
    peer.info,
    peer.duplicates,
    cluster.membership,
    cluster.ipfsKeyUser,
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
    ipfs.publish,
    erasures.listed,
    policy.read
  )
}

/**
 * The methods that this node may call on limited peers. They only ask a peer about itself. A false response to other
 * calls could stop this node or make it give up its data.
 */
export const CALLS_TO: Readonly<Record<PeerLimit, ReadonlySet<string>>> = {
  uninvited: names(peer.info),
  storing: names(
    peer.info,
    health.links,
    health.check,
    erasures.progress,
    policy.report,
    ...Object.values(tracker),
    ...Object.values(ipfs)
  )
}
