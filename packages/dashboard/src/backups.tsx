/** The age of the last good scheduled backup, on the first page. Nothing without a schedule. */

import { backupScheduleIn, backupsFail, backupsMetric, describeBackups, nameOf, type PeerMetric } from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import { overview } from './live.ts'
import { Mark } from './status.tsx'

const READ_INTERVAL_MS = 10_000

export function Backups() {
  const { members, alerts, stats } = overview.value
  const [metrics, setMetrics] = useState<readonly PeerMetric[]>([])
  const hasAlert = alerts.some(({ name }) => name === 'backup')
  useEffect(() => {
    const aborted = new AbortController()
    const read = (): void => {
      if (!document.hidden) client.metrics(backupsMetric, { signal: aborted.signal }).then(setMetrics, () => undefined)
    }
    read()
    const timer = setInterval(read, READ_INTERVAL_MS)
    return () => {
      clearInterval(timer)
      aborted.abort()
    }
  }, [hasAlert])
  // The clock of the browser may be wrong.
  const nowMs = stats?.timeMs ?? Date.now()
  const schedule = backupScheduleIn(metrics, nowMs)
  if (schedule === undefined) return null
  const text = describeBackups(schedule, nowMs, (peer) =>
    nameOf(members.find(({ id }) => id === peer) ?? { id: peer, peername: '' })
  )
  const isTroubled = backupsFail(schedule) || (schedule.leftOut?.length ?? 0) > 0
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
