/**
 * Checks that `cluster.secret` gives no access to other datacenters. Storing members know that secret but are not
 * trusted. It must not admit them to the wide-area pool, or to the cluster of another datacenter whose servers have
 * rights in this one.
 */

import { createHmac } from 'node:crypto'
import type { GroupMember } from '@quorate/client/api'
import type { ClusterSection } from '@quorate/config'

type Secrets = Pick<ClusterSection, 'secret' | 'previousSecret' | 'datacenter'> & {
  readonly wan: Pick<ClusterSection['wan'], 'secret'>
}

export const WAN_SECRET_ADVICE = 'Set cluster.wan.secret to another key on all servers of all datacenters'

/**
 * Returns whether the wide-area pool has its own secret, which differs from the cluster secret and is known only to
 * servers.
 */
export const hasOwnWanSecret = ({ secret, previousSecret, wan }: Secrets): boolean =>
  wan.secret !== undefined && ![secret, previousSecret].some((key) => key && Buffer.compare(key, wan.secret!) === 0)

const markOf = (secret: Uint8Array): string =>
  createHmac('sha256', secret).update('quorate secret mark').digest('hex').slice(0, 16)

/**
 * Returns the gossip tag by which two datacenters can detect that they use the same `cluster.secret`. The tag does not
 * reveal the secret.
 */
export const secretTag = (cluster: Secrets): Record<string, string> =>
  hasOwnWanSecret(cluster) && cluster.secret !== undefined ? { secret_mark: markOf(cluster.secret) } : {}

/**
 * Checks whether knowing `cluster.secret` gives rights in another datacenter.
 *
 * @param servers - the servers of the wide-area pool
 * @returns the reason why it does, or undefined if it does not
 */
export function sharedSecretProblem(
  cluster: Secrets,
  servers: readonly Pick<GroupMember, 'datacenter' | 'status' | 'tags'>[]
): string | undefined {
  const others = servers.filter(({ datacenter, status }) => datacenter !== cluster.datacenter && status !== 'left')
  if (others.length === 0) return undefined
  if (!hasOwnWanSecret(cluster)) return `that is also the key of the wide-area pool. ${WAN_SECRET_ADVICE}`
  const own = secretTag(cluster).secret_mark
  const same = others.find(({ tags }) => own !== undefined && tags.secret_mark === own)
  return same && `datacenter '${same.datacenter}' has the same. Change the secret of one of them`
}
