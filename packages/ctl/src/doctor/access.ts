/**
 * The `doctor` check for APIs that accept callers without credentials. The cluster still works, so these findings are
 * warnings and do not make `doctor` fail.
 */

import type { Facts } from './facts.ts'
import { type Finding, warning } from './finding.ts'

/**
 * Warns that a peer accepts anonymous callers, which lets owners bypass their limits. Call it only for a cluster that
 * has owners.
 *
 * @param apis - the configuration sections of the peer's APIs that accept anonymous callers
 */
export const openToAll = (peer: string, apis: readonly string[] = []): Finding[] =>
  apis.length === 0
    ? []
    : [
        warning(
          'access',
          `${peer} accepts requests without a token in ${apis.join(', ')}, so an owner who can reach these APIs can bypass its limits or see the content of others`,
          'remove "anonymous_role" from these sections of the configuration, and restart the peer'
        )
      ]

export function openApis({ agent, checks = [], hasOwners }: Facts): Finding[] {
  const found =
    agent.openApis === undefined
      ? []
      : [warning('access', `${agent.name}: ${agent.openApis.message}`, agent.openApis.advice)]
  if (hasOwners !== true) return found
  const nodes = [agent, ...checks.filter(({ id }) => id !== agent.id)]
  return [...found, ...nodes.flatMap(({ name, anonymousApis }) => openToAll(name, anonymousApis))]
}
