/** The metric in which the leader tells all servers how far the mirrors are. `mirrors.ts` writes it. */

import { orUndefined } from '@quorate/base'
import type { MirrorStatus, PeerIdString } from '@quorate/client/api'
import type { PeerMonitor } from '@quorate/ports'
import type { Problem } from '../../../cluster/monitor/alerts.ts'

export const MIRRORS_METRIC = 'mirrors'

export interface MirrorReport {
  readonly status: MirrorStatus
  readonly position?: MirrorPosition
  /** The rules as JSON. A position is only valid for the same rules. */
  readonly rules: string
}

/** Reads one metric. Members are trusted to write it as `mirrors.ts` does. */
export function readMirrors(value = '[]'): readonly MirrorReport[] {
  return orUndefined(() => JSON.parse(value) as readonly MirrorReport[]) ?? []
}

/** How far the mirrors are, by the latest metric. While the leader changes, there may be two. */
export function mirrorsIn(
  metrics: readonly { readonly value: string; readonly receivedAtMs: number }[]
): readonly MirrorStatus[] {
  const [latest] = [...metrics].sort((a, b) => b.receivedAtMs - a.receivedAtMs)
  return readMirrors(latest?.value).map(({ status }) => status)
}

/** What the operator is told about orphaned copies. Empty if there are none, or if the operator has decided. */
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

/** Where the next leader continues. */
export interface MirrorPosition {
  /** The mark of the copies. A leader of an older release continues only if this is the ID of the other cluster. */
  readonly clusterId: string
  /** The `SourceRecord` as JSON. Any change of the record needs a new comparison. Missing in older releases. */
  readonly source?: string
  /** Everything up to this index of the other datacenter's log is copied. */
  readonly index: number
  /** The changes up to this index of the own log need no copies any more. */
  readonly ownIndex: number
}
