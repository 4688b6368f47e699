/**
 * The `doctor` check for scheduled backups. Having no schedule is not a problem, because `backup create` may be run
 * from elsewhere.
 */

import {
  type BackupFailureKind,
  type BackupSchedule,
  backupScheduleIn,
  backupsLackData,
  describeBackups
} from '@quorate/client'
import { type Facts, nameOf } from './facts.ts'
import { type Finding, fine, listNames, note, problem, unknown, warning } from './finding.ts'

const RETRY = 'To retry the backup immediately, restart the server'
const advice: Readonly<Record<BackupFailureKind, string>> = {
  target: `check the backup target, and the "backup" section in the configuration of that server. ${RETRY}`,
  content:
    'find the pins that have no copy: quorate-ctl status --filter error,pinning,queued. Add their content again, or remove those pins',
  prune: 'run quorate-ctl backup prune on that machine for details. The server tries again after its next backup',
  run: `read the log of that server. ${RETRY}`
}

const DAMAGE_ADVICE =
  'the log of that server lists the damaged files. Its next backup saves their content again if the cluster still has it. If the damage remains, list the affected backups with quorate-ctl backup verify --quick TARGET, and remove each one with quorate-ctl backup prune TARGET --remove ID'

/**
 * Returns the finding about the scheduled backups.
 *
 * @param failure - the reason why the check cannot be made, if any
 */
export function backups(facts: Facts, failure: string | undefined, nowMs = Date.now()): Finding {
  if (failure !== undefined) return unknown('backups', `not checked: ${failure}`)
  const schedule = backupScheduleIn(facts.backups ?? [], nowMs)
  if (schedule === undefined)
    return note(
      'backups',
      'no server makes backups on a schedule',
      'to set up a schedule, see docs/operate/scheduled-backups.md'
    )
  const message = describeBackups(schedule, nowMs, (peer) => nameOf(facts, peer))
  const [last] = schedule.failures
  if (schedule.damage.length > 0 && (last?.kind ?? 'prune') === 'prune' && !schedule.isOverdue)
    return problem('backups', message, DAMAGE_ADVICE)
  if (last !== undefined) return problem('backups', message, advice[last.kind] ?? advice.run)
  if (!schedule.isOverdue) return judgeContent(facts, schedule, message)
  if (schedule.running !== undefined)
    return problem(
      'backups',
      message,
      'run quorate-ctl workers on that server to see the progress. If backups take longer than backup.interval, increase the interval'
    )
  const names = listNames(schedule.servers.map(({ peer }) => nameOf(facts, peer)))
  return problem('backups', message, `start one of the servers that have a backup schedule: ${names}`)
}

/** Checks that backups which run on time also contain everything, such as the names, and could be verified. */
function judgeContent(facts: Facts, schedule: BackupSchedule, message: string): Finding {
  const { servers, good, leftOut } = schedule
  if (leftOut.length > 0) {
    const keys = [...new Set(leftOut.flatMap(({ kinds }) => kinds))].map((kind) => `"with_${kind}": false`)
    const names = listNames(leftOut.map(({ peer }) => nameOf(facts, peer)))
    return (backupsLackData(schedule) ? problem : warning)(
      'backups',
      message,
      `encrypted backups contain everything. In the "backup" section of the configuration of ${names}, set password_file and a new, empty target. To accept the omission instead, set ${keys.join(', ')}. Then restart each server that you changed`
    )
  }
  const coldFiles = servers.find(({ peer }) => peer === good?.peer)?.verified?.coldFiles ?? 0
  if (coldFiles > 0)
    return warning(
      'backups',
      `${message}; files in cold storage were not verified: ${coldFiles}`,
      'a restore cannot read these files either. Move them to a storage class that allows immediate reads'
    )
  return (good === undefined ? note : fine)('backups', message)
}
