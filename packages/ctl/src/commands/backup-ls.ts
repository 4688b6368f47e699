/** `backup ls`: lists the finished backups in a folder or bucket. It does not contact any peer. */

import { type BackupInfo, listBackups } from '@quorate/backup'
import { formatBytes } from '@quorate/base/format-bytes'
import { errorInLines } from '@quorate/base/printable'
import { backupJson, printResult } from '../backup/output.ts'
import { targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command.ts'
import { layoutColumns } from '../consul.ts'
import { CtlError, exitCodes } from '../io.ts'
import { counted, layoutSecond } from '../layout.ts'

const doing = 'listing backups'

export const command: Command = {
  examples: ['backup ls /mnt/backup'],
  options: targetFlags,
  operands: targetOperand,
  run: async (args, context) => {
    const { backups, clusters, damaged } = await withTarget(args, context, { doing }, ({ target }) =>
      listBackups(target, context.signal)
    )
    if (context.json) for (const backup of backups) await printResult(context, backupJson(backup), [])
    else {
      const table = layoutColumns([
        ['ID', 'Time', 'Cluster', 'Pins', 'Size', 'Includes', 'State'],
        ...backups.map((backup) => row(backup, clusters.get(backup.id)!))
      ])
      await printResult(context, {}, table.split('\n'))
    }
    if (damaged.length === 0) return
    throw errorInLines(
      (text) => new CtlError(text, { doing, exitCode: exitCodes.damaged }),
      damaged.map(({ message }) => message)
    )
  }
}

const row = (
  { id, timeMs, pinCount, bytes, extraKinds, isComplete, missingCount }: BackupInfo,
  cluster: string
): string[] => [
  id,
  layoutSecond(timeMs),
  cluster,
  String(pinCount),
  formatBytes(bytes),
  extraKinds.join(',') || '-',
  isComplete ? 'complete' : `lacks content of ${counted(missingCount, 'pin')}`
]
