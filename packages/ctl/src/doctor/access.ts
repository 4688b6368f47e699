/** Warns of APIs that need no credentials. The cluster works all the same, so `doctor` does not fail. */

import type { Facts } from './facts.ts'
import type { Finding } from './finding.ts'

export const warning = (message: string, advice: string): Finding => ({
  check: 'access',
  ok: true,
  warning: true,
  message,
  advice
})

/** For a cluster with owners. @param apis - the sections of the peer's configuration */
export const openToAll = (peer: string, apis: readonly string[] = []): Finding[] =>
  apis.length === 0
    ? []
    : [
        warning(
          `${peer} answers callers without a token in ${apis.join(', ')}, so an owner who reaches them gets past its limits, or sees what others have`,
          'make a token with `quorate-ctl token create --role admin`, set "anonymous_role": "none" in these sections, and restart the peer'
        )
      ]

export function openApis({ agent, checks = [], hasOwners }: Facts): Finding[] {
  const found =
    agent.openApis === undefined ? [] : [warning(`${agent.name}: ${agent.openApis.message}`, agent.openApis.advice)]
  if (hasOwners !== true) return found
  const nodes = [agent, ...checks.filter(({ id }) => id !== agent.id)]
  return [...found, ...nodes.flatMap(({ name, anonymousApis }) => openToAll(name, anonymousApis))]
}
