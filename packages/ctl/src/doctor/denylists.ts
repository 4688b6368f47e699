/** Reports denylist files that cannot be read or have wrong lines. Their content may still be served. */

import type { Facts } from './facts.ts'
import { type Finding, problem } from './finding.ts'

/** Only the workers of the peer that is asked name the file and line, because those are for admins. */
export function denylists({ agent, workers, checks = [] }: Facts): Finding[] {
  const own = (workers ?? []).flatMap(({ name, state, detail, lastError }) =>
    name.startsWith('denylist ') && state === 'failing'
      ? problem(
          'denylists',
          `${agent.name}: ${lastError?.message} (${detail})`,
          'correct the file, or take it out of cluster.denylist_files and run quorate-ctl reload'
        )
      : []
  )
  const others = checks.flatMap(({ id, name, hasFaultyDenylist }) =>
    hasFaultyDenylist === true && (id !== agent.id || own.length === 0)
      ? problem(
          'denylists',
          `${name}: a denylist file cannot be read, or has a wrong line`,
          'see which, and why: quorate-ctl workers there'
        )
      : []
  )
  return [...own, ...others]
}
