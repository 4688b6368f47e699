/** Warns about a number of servers that tolerates no failure, or no more failures than a smaller number. */

import type { ServiceConfig } from '@quorate/config'
import type { StartMode } from './start-mode.ts'

/** The number of servers with which this one would form a cluster; 0 if its options do not say, because it may get them by `--bootstrap`. */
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
