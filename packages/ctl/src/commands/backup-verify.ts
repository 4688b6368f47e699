/** `backup verify`: checks that the backups in a folder or bucket can be restored. It does not contact any peer. */

import { type VerifyProgress, verifyBackups } from '@quorate/backup'
import { formatBytes } from '@quorate/base/format-bytes'
import { layoutNamedPin, linesOf, printResult } from '../backup/output.ts'
import { targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { counted } from '../layout.ts'

const doing = 'verifying'

function parsePart(text: string): { from: number; share: number } {
  const [number = 0, count = 0] = /^(\d{1,9})\/(\d{1,9})$/.exec(text)?.slice(1).map(Number) ?? []
  if (number >= 1 && number <= count) return { from: (number - 1) / count, share: 1 / count }
  throw new CtlError(`option --part must be like 2/7, for the second of seven parts, not ${JSON.stringify(text)}`)
}

export const command: Command = {
  examples: ['backup verify --quick /mnt/backup'],
  options: {
    backup: { type: 'string', defaultDescription: 'all', describe: 'ID of a backup, its beginning, or latest' },
    quick: { type: 'boolean', describe: 'Check that all files are there, without reading the content' },
    part: { type: 'string', defaultDescription: 'all', describe: 'Read only a part of the content, such as 2/7' },
    ...targetFlags
  },
  operands: targetOperand,
  run: async (args, context) => {
    const options = {
      quick: args.flag('quick'),
      backup: args.has('backup') ? args.text('backup') : undefined,
      part: args.has('part') ? parsePart(args.text('part')) : undefined
    }
    if (options.quick && options.part) throw new CtlError('--quick reads no content, so it does not go with --part')
    const report = await withTarget(args, context, { doing }, async ({ target, status, keyDamage, onWait }) => {
      const onProgress = ({ files, totalFiles, bytes }: VerifyProgress): void =>
        status.show(() => `${files} of ${counted(totalFiles, 'file')} | ${formatBytes(bytes)}`)
      const found = await verifyBackups(target, { ...options, onProgress, onWait }, context.signal)
      return { ...found, damage: [...keyDamage.map((reason) => ({ path: 'keys', reason })), ...found.damage] }
    })
    const { backups, files, bytes, damage, affected, coldFiles, notes } = report
    const isGood = damage.length + affected.length === 0
    const json = { backup_count: backups, file_count: files, bytes, damage, affected, notes }
    await printResult(context, { ...json, ...(coldFiles > 0 && { cold_file_count: coldFiles }) }, [
      ...linesOf('damaged', damage, ({ reason }) => reason),
      ...linesOf(
        'cannot be restored',
        affected,
        (pin) => `${layoutNamedPin(pin)} of ${pin.backups.join(', ')}: ${pin.reason}`
      ),
      ...linesOf('note', notes),
      `checked ${counted(backups, 'backup')}, ${counted(files, 'file')}, ${formatBytes(bytes)}${isGood && coldFiles === 0 ? ': no damage' : ''}`
    ])
    if (isGood && coldFiles === 0) return
    if (isGood)
      throw new CtlError(`found no damage, but could not read ${counted(coldFiles, 'file')} in cold storage`, {
        doing,
        exitCode: exitCodes.failed
      })
    throw new CtlError(
      `found ${counted(damage.length, 'damaged file')}, and ${counted(affected.length, 'pin')} that cannot be restored`,
      {
        doing,
        exitCode: damage.length > 0 ? exitCodes.damaged : exitCodes.incomplete
      }
    )
  }
}
