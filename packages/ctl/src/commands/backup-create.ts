/** `backup create`: copies the pins and the content of the cluster to a folder or a bucket. */

import { type CreateProgress, clusterSource, createBackup, extraKinds } from '@quorate/backup'
import { formatBytes } from '@quorate/base/format-bytes'
import { backupJson, layoutNamedPin, layoutOmission, linesOf, printResult } from '../backup/output.ts'
import { readKinds, targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { counted } from '../layout.ts'

const doing = 'backing up'
const remedies = {
  names: 'back up from a server, as an admin, into an encrypted target',
  services: 'back up as an admin while their nodes run, into an encrypted target or with --include services',
  reasons: 'back up as an admin'
}

export const command: Command = {
  examples: ['backup create /mnt/backup'],
  options: {
    include: {
      type: 'string',
      describe: 'Save some of services,tokens even in an unencrypted target. An encrypted target gets everything'
    },
    omit: { type: 'string', describe: 'Do without some of names,services,tokens,reasons (for denials), or all' },
    unencrypted: { type: 'boolean', describe: 'Allow a new target in a bucket without a key' },
    ...targetFlags
  },
  operands: targetOperand,
  run: async (args, context) => {
    const { extras, omit } = readKinds(args, extraKinds, ['reasons'])
    const kinds = { extras, omit: omit.filter((kind) => kind !== 'reasons'), allowsNoReasons: omit.includes('reasons') }
    const result = await withTarget(args, context, { doing, create: true }, async ({ target, status, onWait }) => {
      const onProgress = (progress: CreateProgress): void => status.show(() => describe(progress))
      const ports = { source: clusterSource(context.client), target }
      return { name: target.name, ...(await createBackup(ports, { ...kinds, onProgress, onWait }, context.signal)) }
    })
    const { name, backup, missing, omitted, newBlockCount, newBytes, warnings } = result
    for (const warning of warnings) await context.warn(warning)
    const json = {
      ...backupJson(backup),
      new_block_count: newBlockCount,
      new_bytes: newBytes,
      missing,
      omitted,
      warnings
    }
    await printResult(context, json, [
      ...linesOf('missing', missing, (pin) => `${layoutNamedPin(pin)}: block ${pin.block}: ${pin.reason}`),
      `saved backup ${backup.id} in ${name}: ${counted(backup.pinCount, 'pin')}, ${formatBytes(backup.bytes)}, of which ${formatBytes(newBytes)} are new`
    ])
    const problems = [
      ...(backup.isComplete ? [] : [`it lacks content of ${counted(backup.missingCount, 'pin')}`]),
      ...omitted.map(
        (omission) =>
          `it leaves out ${layoutOmission(omission)}. To save them, ${remedies[omission.kind]}. To do without them, add --omit ${omission.kind}`
      )
    ]
    if (problems.length > 0)
      throw new CtlError(`the backup is incomplete: ${problems.join(', and ')}`, {
        doing,
        exitCode: exitCodes.incomplete
      })
  }
}

function describe({ phase, pinCount, totalPinCount, newBlockCount, newBytes }: CreateProgress): string {
  if (phase === 'index') return 'reading the index of the target'
  const pins = `${pinCount} of ${counted(totalPinCount, 'pin')}`
  return phase === 'pins'
    ? `reading ${pins}`
    : `${pins} | ${counted(newBlockCount, 'new block')} | ${formatBytes(newBytes)}`
}
