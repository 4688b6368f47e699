/** Warns if the number of servers tolerates no failure, or no more failures than a smaller number would. */

import type { ServiceConfig } from '@quorate/config'
import type { StartMode } from './start-mode.ts'

/**
 * Returns the number of servers in the cluster that this server would form. Returns 0 if the options do not determine
 * the number, because more servers may join with `--bootstrap`.
 */
export function firstServerCount({ consensus }: ServiceConfig, mode: StartMode, self: string): number {
  const { bootstrapExpect, initPeerset } = consensus.raft
  if (mode === 'single') return 1
  return bootstrapExpect || (initPeerset.length > 0 ? new Set([...initPeerset, self]).size : 0)
}

export function serverCountWarning(count: number): string | undefined {
  if (count === 1)
    return 'a single server has no fault tolerance: if its disk fails, the list of pins is lost. Run 3 or 5 servers'
  if (count === 2)
    return '2 servers have no fault tolerance: if either fails, the cluster accepts no changes. Run 3 or 5 servers'
  if (count === 0 || count % 2 === 1) return undefined
  return `${count} is an even number of servers, which tolerates no more failures than ${count - 1}. Run an odd number, such as 3 or 5`
}
