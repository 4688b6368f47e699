/** `backup verify`: checks that the backups of a target can be restored. It needs no peer. */

import { type VerifyProgress, verifyBackups } from '@quorate/backup'
import { counted, layoutNamedPin, linesOf, printResult } from '../backup/output.ts'
import { targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command-table.ts'
import { CtlError, exitCodes } from '../io.ts'
import { layoutBytes } from '../layout.ts'

const doing = 'verifying'

export const backupVerify: Command = {
  options: {
    backup: { type: 'string', defaultDescription: 'all', describe: 'ID of a backup, its beginning, or latest' },
    quick: { type: 'boolean', describe: 'Check that all files are there, without reading the content' },
    ...targetFlags
  },
  operands: targetOperand,
  run: async (args, context) => {
    const options = { quick: args.flag('quick'), ...(args.has('backup') ? { backup: args.text('backup') } : {}) }
    const report = await withTarget(args, context, { doing }, async ({ target, status, keyDamage, onWait }) => {
      const onProgress = ({ files, totalFiles, bytes }: VerifyProgress): void =>
        status.show(() => `${files} of ${counted(totalFiles, 'file')} | ${layoutBytes(bytes)}`)
      const found = await verifyBackups(target, { ...options, onProgress, onWait }, context.signal)
      return { ...found, damage: [...keyDamage.map((reason) => ({ path: 'keys', reason })), ...found.damage] }
    })
    const { backups, files, bytes, damage, affected, notes } = report
    const isGood = damage.length + affected.length === 0
    await printResult(context, { backup_count: backups, file_count: files, bytes, damage, affected, notes }, [
      ...linesOf('damaged', damage, ({ reason }) => reason),
      ...linesOf(
        'cannot be restored',
        affected,
        (pin) => `${layoutNamedPin(pin)} of ${pin.backups.join(', ')}: ${pin.reason}`
      ),
      ...linesOf('note', notes),
      `checked ${counted(backups, 'backup')}, ${counted(files, 'file')}, ${layoutBytes(bytes)}${isGood ? ': no damage' : ''}`
    ])
    if (isGood) return
    throw new CtlError(
      `found ${counted(damage.length, 'damaged file')}, and ${counted(affected.length, 'pin')} that cannot be restored`,
      {
        doing,
        exitCode: damage.length > 0 ? exitCodes.damaged : exitCodes.incomplete
      }
    )
  }
}
