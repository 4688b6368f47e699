/**
 * Defines the metric through which the leader reports the progress of the mirrors to all servers. `mirrors.ts` writes
 * it.
 */

import { orUndefined } from '@quorate/base'
import type { MirrorStatus, PeerIdString } from '@quorate/client/api'
import type { PeerMonitor } from '@quorate/ports'
import type { Problem } from '../../../cluster/monitor/alerts.ts'

export const MIRRORS_METRIC = 'mirrors'

export interface MirrorReport {
  readonly status: MirrorStatus
  readonly position?: MirrorPosition
  /** The mirror's rules as JSON. The position is valid only for a mirror with the same rules. */
  readonly rules: string
}

/**
 * Parses the value of the metric. It is not validated, because members are trusted to write it as `mirrors.ts` does.
 */
export function readMirrors(value = '[]'): readonly MirrorReport[] {
  return orUndefined(() => JSON.parse(value) as readonly MirrorReport[]) ?? []
}

/** Returns the status of the mirrors from the newest metric. During a change of leader, two servers may have one. */
export function mirrorsIn(
  metrics: readonly { readonly value: string; readonly receivedAtMs: number }[]
): readonly MirrorStatus[] {
  const [latest] = [...metrics].sort((a, b) => b.receivedAtMs - a.receivedAtMs)
  return readMirrors(latest?.value).map(({ status }) => status)
}

/**
 * Returns the alert text about orphaned copies (see `source-record.ts`). It is empty if there are none, or if the
 * operator has decided what to do with them.
 */
export function orphanAlert(status: Pick<MirrorStatus, 'from' | 'orphaned' | 'decision'>): string {
  const { from, orphaned = 0, decision } = status
  if (orphaned === 0 || decision !== undefined) return ''
  const which = orphaned === 1 ? '1 pin' : `${orphaned} pins`
  return `datacenter ${from} was rebuilt or recovered, and has lost ${which} that this datacenter still keeps. Restore the pins in ${from}, or run quorate-ctl mirrors with --keep ${from} or --release ${from}`
}

/** Reports the mirrors that need a decision of the operator, according to the metric of the leader. */
export function mirrorProblems(monitor: Pick<PeerMonitor, 'unexpired'>, leader: PeerIdString | undefined): Problem[] {
  if (leader === undefined) return []
  const alerts = readMirrors(monitor.unexpired(MIRRORS_METRIC, leader)?.value).flatMap(
    ({ status }) => orphanAlert(status) || []
  )
  return alerts.length === 0 ? [] : [{ name: 'mirror', peer: leader, reason: alerts.join('; ') }]
}

/** The position from which the mirror of the next leader resumes. */
export interface MirrorPosition {
  /** The `SourceRecord` as JSON. Any change of the record requires a new comparison. */
  readonly source: string
  /** All changes up to this index of the source's log have been copied. */
  readonly index: number
  /** The mirror has handled all changes up to this index of this datacenter's own log. */
  readonly ownIndex: number
}
