/**
 * The section of the overview page that shows the age of the last successful scheduled backup. It is hidden if no
 * backups are scheduled.
 */

import { backupScheduleIn, backupsFail, backupsMetric, describeBackups, nameOf } from '@quorate/client'
import { client } from './api.ts'
import { overview } from './live.ts'
import { Mark } from './status.tsx'
import { usePolled } from './use-read.ts'

const READ_INTERVAL_MS = 10_000

export function Backups() {
  const { members, alerts, stats } = overview.value
  const hasAlert = alerts.some(({ name }) => name === 'backup')
  const [metrics = []] = usePolled((signal) => client.metrics(backupsMetric, { signal }), [hasAlert], READ_INTERVAL_MS)
  // Prefer the peer's clock, because the browser's clock may be wrong.
  const nowMs = stats?.timeMs ?? Date.now()
  const schedule = backupScheduleIn(metrics, nowMs)
  if (schedule === undefined) return null
  const text = describeBackups(schedule, nowMs, (peer) =>
    nameOf(members.find(({ id }) => id === peer) ?? { id: peer, peername: '' })
  )
  const isTroubled = backupsFail(schedule) || schedule.leftOut.length > 0
  return (
    <section aria-labelledby="backups">
      <h2 id="backups">Backups</h2>
      <p>
        <Mark tone={isTroubled ? 'warning' : schedule.good === undefined ? 'busy' : 'good'} />{' '}
        {`${text.charAt(0).toUpperCase()}${text.slice(1)}.`}
      </p>
    </section>
  )
}
