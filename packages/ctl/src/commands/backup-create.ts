/** `backup create`: copies the pins and the content of the cluster to a folder or a bucket. */

import { type CreateProgress, clusterSource, createBackup } from '@quorate/backup'
import { formatBytes } from '@quorate/base/format-bytes'
import { backupJson, layoutNamedPin, linesOf, printResult } from '../backup/output.ts'
import { readExtras, targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { counted } from '../layout.ts'

const doing = 'backing up'

export const command: Command = {
  examples: ['backup create /mnt/backup'],
  options: {
    include: {
      type: 'string',
      describe: 'Also back up some of names,services,tokens, or all. Names need an encrypted target'
    },
    ...targetFlags
  },
  operands: targetOperand,
  run: async (args, context) => {
    const extras = readExtras(args)
    const result = await withTarget(args, context, { doing, create: true }, async ({ target, status, onWait }) => {
      const onProgress = (progress: CreateProgress): void => status.show(() => describe(progress))
      const ports = { source: clusterSource(context.client), target }
      return { name: target.name, ...(await createBackup(ports, { extras, onProgress, onWait }, context.signal)) }
    })
    const { name, backup, missing, newBlockCount, newBytes, warnings } = result
    for (const warning of warnings) await context.warn(warning)
    const json = { ...backupJson(backup), new_block_count: newBlockCount, new_bytes: newBytes, missing, warnings }
    await printResult(context, json, [
      ...linesOf('missing', missing, (pin) => `${layoutNamedPin(pin)}: block ${pin.block}: ${pin.reason}`),
      `saved backup ${backup.id} in ${name}: ${counted(backup.pinCount, 'pin')}, ${formatBytes(backup.bytes)}, of which ${formatBytes(newBytes)} are new`
    ])
    if (backup.namesLeftOut !== undefined)
      await context.warn(
        `the backup leaves out ${counted(backup.namesLeftOut, 'name')} of the cluster. To save the keys, use --include names with an encrypted target`
      )
    if (backup.isComplete) return
    const message = `the backup is incomplete: it lacks content of ${counted(backup.missingCount, 'pin')}`
    throw new CtlError(message, { doing, exitCode: exitCodes.incomplete })
  }
}

function describe({ phase, pinCount, totalPinCount, newBlockCount, newBytes }: CreateProgress): string {
  if (phase === 'index') return 'reading the index of the target'
  const pins = `${pinCount} of ${counted(totalPinCount, 'pin')}`
  return phase === 'pins'
    ? `reading ${pins}`
    : `${pins} | ${counted(newBlockCount, 'new block')} | ${formatBytes(newBytes)}`
}
