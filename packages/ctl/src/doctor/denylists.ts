/**
 * The `doctor` check for denylist files that cannot be read or have invalid lines. The content that such a file should
 * block may still be served.
 */

import type { Facts } from './facts.ts'
import { type Finding, problem } from './finding.ts'

/**
 * Returns the findings about faulty denylist files. The file and line are shown only for the queried peer. They come
 * from its list of workers, because only admins may see these details.
 */
export function denylists({ agent, workers, checks = [] }: Facts): Finding[] {
  const own = (workers ?? []).flatMap(({ name, state, detail, lastError }) =>
    name.startsWith('denylist ') && state === 'failing'
      ? problem(
          'denylists',
          `${agent.name}: ${lastError?.message} (${detail})`,
          'correct the file, or remove it from cluster.denylist_files and run quorate-ctl reload'
        )
      : []
  )
  const others = checks.flatMap(({ id, name, hasFaultyDenylist }) =>
    hasFaultyDenylist === true && (id !== agent.id || own.length === 0)
      ? problem(
          'denylists',
          `${name}: a denylist file cannot be read, or has an invalid line`,
          'run quorate-ctl workers on that peer to see the file and the error'
        )
      : []
  )
  return [...own, ...others]
}
