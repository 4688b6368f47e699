/** Judges the scheduled backups. A cluster needs no schedule, because `backup create` may run elsewhere. */

import { type BackupFailureKind, backupScheduleIn, describeBackups } from '@quorate/client'
import { type Facts, nameOf } from './facts.ts'
import { type Finding, fine, listNames, problem, unknown } from './finding.ts'

const RETRY = 'A restart of the server tries again at once'
const advice: Readonly<Record<BackupFailureKind, string>> = {
  target: `check the target, and the section backup in the configuration of that server. ${RETRY}`,
  content:
    'find the pins without a copy: quorate-ctl status --filter error,pinning,queued. Add their content again, or remove them',
  prune: 'run quorate-ctl backup prune on that machine to see more. The server tries again after its next backup',
  run: `see the log of that server. ${RETRY}`
}

/** @param failure - why the check cannot be made */
export function backups(facts: Facts, failure: string | undefined, nowMs = Date.now()): Finding {
  if (failure !== undefined) return unknown('backups', `not checked: ${failure}`)
  const schedule = backupScheduleIn(facts.backups ?? [], nowMs)
  if (schedule === undefined) return fine('backups', 'no server makes backups on a schedule')
  const message = describeBackups(schedule, nowMs, (peer) => nameOf(facts, peer))
  const [last] = schedule.failures
  if (last !== undefined) return problem('backups', message, advice[last.kind] ?? advice.run)
  if (!schedule.isOverdue) return fine('backups', message)
  if (schedule.running !== undefined)
    return problem(
      'backups',
      message,
      'see the progress: quorate-ctl workers there. If backups take longer than backup.interval, raise it'
    )
  const names = listNames(schedule.servers.map(({ peer }) => nameOf(facts, peer)))
  return problem('backups', message, `start a server that has the section backup: ${names}`)
}
