/**
 * Looks things up in a loaded log, before there is a core. Used by `log-reader.ts`, `driver/startup.ts` and
 * `driver/healing.ts`.
 */

import { decodeConfig } from '../core/members.ts'
import { payloadOf } from '../core/record.ts'
import { type ClusterConfig, EntryKind, type Index, type LogBase } from '../core/types.ts'
import type { LinkedEntry, LoadedLog } from '../ports.ts'

export type Log = Pick<LoadedLog, 'hardState' | 'base' | 'entries'>

/** The configuration in the last config entry. */
export function configInForce({ base, entries }: Pick<Log, 'base' | 'entries'>): ClusterConfig {
  const last = entries.findLast((entry) => entry.kind === EntryKind.config)
  return (last === undefined ? undefined : decodeConfig(payloadOf(last))) ?? base.config
}

/** Whether the log continues from `base`: it begins there, or contains exactly that entry. */
export function logHolds(log: Log, base: LogBase): boolean {
  if (base.index === log.base.index) return base.term === log.base.term && base.chain === log.base.chain
  const entry = log.entries[base.index - log.base.index - 1]
  return entry !== undefined && entry.term === base.term && entry.chain === base.chain
}

/** Finds an entry by index and chain. The result includes the chain of the entry before it. */
export function findIn(log: Log): (index: Index, chain: number) => LinkedEntry | undefined {
  return (index, chain) => {
    const at = index - log.base.index - 1
    const entry = log.entries[at]
    if (entry === undefined || entry.chain !== chain) return undefined
    return { entry, previousChain: at === 0 ? log.base.chain : log.entries[at - 1]!.chain }
  }
}
