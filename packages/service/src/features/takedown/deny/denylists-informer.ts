/** Reports how many denylist files of this peer cannot be used. The servers raise an alert from the metric. */

import type { Informer } from '@quorate/ports'
import type { AlertsComponents, Problem } from '../../../cluster/monitor/alerts.ts'
import { measured } from '../../../cluster/monitor/informers/measured.ts'
import type { PeerParts } from '../../feature.ts'

const DENYLISTS_METRIC = 'unusable_denylists'

/** A peer without such files sends no metric. */
export const createDenylistsInformer = (files: PeerParts['denyFiles'], ttlMs: number): Informer => ({
  name: DENYLISTS_METRIC,
  ttlMs,
  measure: async () => (files.statuses().length === 0 ? [] : [measured(DENYLISTS_METRIC, files.unusable().length)])
})

/** The members that are up and report files which they cannot use. */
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
