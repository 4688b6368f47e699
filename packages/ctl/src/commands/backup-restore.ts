/** `backup restore`: restores the pins and the content of a backup into the cluster. It never removes a pin. */

import { clusterDestination, extraKinds, type LeftOutEntry, type RestoreProgress, restoreBackup } from '@quorate/backup'
import { formatBytes } from '@quorate/base/format-bytes'
import { layoutNamedPin, layoutOmission, linesOf, printResult } from '../backup/output.ts'
import { readKinds, targetFlags, targetOperand, withTarget } from '../backup/session.ts'
import type { Command } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { counted } from '../layout.ts'

const doing = 'restoring'

const layoutLeftOut = ({ tree, path, removed, erased }: LeftOutEntry): string =>
  `${path} (${tree}${removed ? ', among the removed files' : ''}): ${erased} was erased`

export const command: Command = {
  examples: ['backup restore /mnt/backup'],
  options: {
    backup: {
      type: 'string',
      default: 'latest',
      describe: 'ID of a backup, or its beginning. latest is the newest with pins'
    },
    expired: {
      type: 'string',
      default: 'skip',
      describe: 'Pins that have expired since: skip, or keep without expiry'
    },
    include: {
      type: 'string',
      describe: 'Also restore some of names,services,tokens,shares, or all. An empty cluster gets the first two anyway'
    },
    omit: { type: 'string', describe: 'Leave out some of names,services,tokens,shares, or all' },
    public: { type: 'boolean', describe: 'Publish the pins of an older backup, which does not say which are public' },
    'skip-policy': {
      type: 'boolean',
      default: false,
      describe: 'Do not make the cluster as private and closed as that of the backup'
    },
    ...targetFlags
  },
  operands: { usage: `${targetOperand.usage} [<cid|name>…]`, min: 1, max: Number.POSITIVE_INFINITY },
  run: async (args, context) => {
    const ofExpired = args.choice('expired', ['skip', 'keep'])
    const kinds = readKinds(args, [...extraKinds, 'shares'])
    const options = {
      ...kinds,
      backup: args.text('backup'),
      select: args.operands.slice(1),
      isPublic: args.flag('public')
    }
    let adminToken: string | undefined
    // The token is printed at once, because the APIs close even if this command fails afterwards.
    const onAdminToken = async (token: string): Promise<void> => {
      adminToken = token
      await context.io[context.json ? 'writeErr' : 'writeOut'](`admin token: ${token}\n`)
    }
    const ofPolicy = { skipsPolicy: args.flag('skip-policy'), onAdminToken }
    const report = await withTarget(args, context, { doing }, ({ target, status, onWait }) => {
      const onProgress = ({ pins, totalPins, bytes }: RestoreProgress): void =>
        status.show(() => `${pins} of ${counted(totalPins, 'pin')} | ${formatBytes(bytes)}`)
      const ports = { target, destination: clusterDestination(context.client) }
      return restoreBackup(ports, { ...options, ...ofPolicy, expired: ofExpired, onProgress, onWait }, context.signal)
    })
    const { backup, restored, present, bytes, expired, failed, leftOut, omitted, damage, notes } = report
    const json = { backup, restored_count: restored, present_count: present, bytes, expired, failed, damage, notes }
    await printResult(context, { ...json, left_out: leftOut, omitted, admin_token: adminToken }, [
      ...linesOf('damaged', damage, ({ reason }) => reason),
      ...linesOf('failed', failed, (pin) => `${layoutNamedPin(pin)}: ${pin.reason}`),
      ...linesOf('left out', leftOut, layoutLeftOut),
      ...linesOf(
        ofExpired === 'skip' ? 'expired, restored only with --expired keep' : 'expired',
        expired,
        layoutNamedPin
      ),
      ...linesOf('note', notes),
      ...linesOf('omitted', omitted, layoutOmission),
      `restored ${counted(restored, 'pin')} and ${formatBytes(bytes)} from backup ${backup}${present > 0 ? `; the cluster had ${present} already` : ''}`
    ])
    if (damage.length + failed.length + omitted.length === 0) return
    const words = omitted.map(({ kind }) => kind).join(',')
    const problems = [
      ...(damage.length > 0 ? [`the target has ${counted(damage.length, 'damaged file')}`] : []),
      ...(failed.length > 0 ? [`${counted(failed.length, 'pin')} failed`] : []),
      ...(omitted.length > 0
        ? [
            `the restore is incomplete. To restore what it omitted, run it again with --include ${words}. To do without that, add --omit ${words}`
          ]
        : [])
    ]
    throw new CtlError(problems.join(', and '), {
      doing,
      exitCode: damage.length > 0 ? exitCodes.damaged : exitCodes.incomplete
    })
  }
}
