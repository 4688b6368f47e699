/**
 * Reports as a metric how many of this peer's denylist files are unusable. The servers raise an alert from that metric.
 */

import type { Informer } from '@quorate/ports'
import type { AlertsComponents, Problem } from '../../../cluster/monitor/alerts.ts'
import { measured } from '../../../cluster/monitor/informers/measured.ts'
import type { PeerParts } from '../../feature.ts'

const DENYLISTS_METRIC = 'unusable_denylists'

/** Creates the informer. A peer that has no denylist files sends no metric. */
export const createDenylistsInformer = (files: PeerParts['denyFiles'], ttlMs: number): Informer => ({
  name: DENYLISTS_METRIC,
  ttlMs,
  measure: async () => (files.statuses().length === 0 ? [] : [measured(DENYLISTS_METRIC, files.unusable().length)])
})

/** Returns a problem for each member that is up and reports unusable denylist files. */
export const denylistProblems = ({
  members,
  monitor,
  isAlive
}: Pick<AlertsComponents, 'members' | 'monitor' | 'isAlive'>): Problem[] =>
  members.ids().flatMap((peer) => {
    const unusable = Number(monitor.unexpired(DENYLISTS_METRIC, peer)?.value)
    const reason = `${unusable} of its denylist files cannot be used. Run quorate-ctl workers there to see why`
    return unusable > 0 && isAlive(peer) ? { name: DENYLISTS_METRIC, peer, reason } : []
  })
