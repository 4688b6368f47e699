/** `backup prune`: removes old backups, and the blocks that no remaining backup needs. It does not contact any peer. */

import { pruneBackups } from '@quorate/backup'
import { formatBytes } from '@quorate/base/format-bytes'
import { linesOf, printResult } from '../backup/output.ts'
import { targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command.ts'
import { CtlError } from '../io.ts'
import { counted } from '../layout.ts'

export const command: Command = {
  examples: ['backup prune --keep-daily 7 --keep-monthly 12 --dry-run /mnt/backup'],
  options: {
    'keep-last': { type: 'string', describe: 'Keep the newest so many backups' },
    'keep-daily': { type: 'string', describe: 'Keep the newest backup of each of so many days' },
    'keep-weekly': { type: 'string', describe: 'The same for weeks' },
    'keep-monthly': { type: 'string', describe: 'The same for months' },
    remove: { type: 'string', describe: 'Remove the backup with this ID. It can be repeated' },
    'dry-run': { type: 'boolean', describe: 'Only show what would be removed' },
    ...targetFlags
  },
  operands: targetOperand,
  run: async (args, context) => {
    const count = (rule: string): number => {
      const value = args.integer(`keep-${rule}`)
      if (value < 0) throw new CtlError(`option --keep-${rule} must not be negative: ${value}`)
      return value
    }
    const keep = { last: count('last'), daily: count('daily'), weekly: count('weekly'), monthly: count('monthly') }
    const [remove, dryRun] = [args.all('remove'), args.flag('dry-run')]
    const result = await withTarget(args, context, { doing: 'pruning' }, ({ target, status, onWait }) =>
      pruneBackups(
        target,
        {
          keep,
          remove,
          dryRun,
          onWait,
          onProgress: ({ phase, done, total }) => status.show(() => `${phase} ${done} of ${total}`)
        },
        context.signal
      )
    )
    const { kept, removed, freedBytes, hiddenBytes, warnings } = result
    for (const warning of warnings) await context.warn(warning)
    const hasRule = remove.length > 0 || Object.values(keep).some((value) => value > 0)
    const [removes, frees] = dryRun ? ['would remove', 'free'] : ['removed', 'freed']
    const bytes = { freed_bytes: freedBytes, hidden_bytes: hiddenBytes }
    const hidden = `note: the bucket keeps deleted files as old versions, so ${formatBytes(hiddenBytes)} are freed only when a lifecycle rule removes them`
    await printResult(context, { dry_run: dryRun, kept: kept.map(({ id }) => id), removed, ...bytes }, [
      ...linesOf(removes, removed),
      ...(hasRule ? [] : ['note: without an option such as --keep-daily 7, all backups stay']),
      ...(hiddenBytes > 0 ? [hidden] : []),
      `${removes} ${removed.length} of ${counted(removed.length + kept.length, 'backup')}, and ${frees} ${formatBytes(freedBytes)}`
    ])
  }
}
