/** `sync`: makes a folder in the tree equal to a local folder. `ipfs-cluster-ctl` has no equivalent. */

import { hash } from 'node:crypto'
import { statSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { formatBytes } from '@quorate/base/format-bytes'
import { addDefaultsOf, syncReportCodec } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import { choosesAttributes, WITH_TIMES } from '../attribute-flags.ts'
import type { Command } from '../command.ts'
import { type Context, hostsOf } from '../context.ts'
import { excludeFlags, readExclusions } from '../exclusions.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { lockFlag } from '../lock-flag.ts'
import { openBar } from '../progress.ts'
import { secretFlags } from '../secrets.ts'
import { listPaths } from '../skipped-files.ts'
import { jobOf } from '../sync/job.ts'
import { type SyncOutcome, syncFolder } from '../sync/sync-folder.ts'
import { readShapeFlags, shapeFlags } from './add.ts'

export const command: Command = {
  examples: [
    'sync --exclude node_modules/ ./mirror /mirror',
    'sync --dry-run ./mirror /mirror',
    'sync --job nightly --max-delete 1000 ./mirror /mirror',
    'sync --checksum ./mirror /mirror'
  ],
  options: {
    'dry-run': {
      type: 'boolean',
      describe: 'List what would be added, changed, moved and deleted, and change nothing'
    },
    checksum: { type: 'boolean', describe: 'Read every file, and also check and repair the copies' },
    job: {
      type: 'string',
      describe: 'The name by which the cluster recognizes this job. Without it, the token or else the host name is used'
    },
    'max-delete': {
      type: 'string',
      describe: 'Delete at most this many files, instead of at most half of them. Moved files do not count'
    },
    'overwrite-conflicts': {
      type: 'boolean',
      describe: 'Overwrite and delete what somebody else has stored in the destination'
    },
    'fail-on-conflict': {
      type: 'boolean',
      describe: "Never undo somebody else's changes, not even in a terminal or with --force"
    },
    'allow-empty': { type: 'boolean', describe: 'Run even if the source, or a mount in it, is empty or not mounted' },
    force: {
      type: 'boolean',
      describe: 'Do not ask. The same as --overwrite-conflicts and --allow-empty with no default limit on deletions'
    },
    ...lockFlag,
    ...excludeFlags,
    ...secretFlags,
    'delete-excluded': { type: 'boolean', describe: 'Also delete the excluded files from the destination' },
    quiet: { alias: 'q', type: 'boolean', describe: 'Print only the CID, without the progress and the summary' },
    ...shapeFlags,
    preserve: {
      alias: 'a',
      type: 'boolean',
      describe: 'Store permissions and times, as by default. --preserve=false gives the CID of a plain add -r --hidden'
    },
    inline: { type: 'boolean', describe: 'Refused, because content inside a CID cannot be erased from a tree' }
  },
  operands: { usage: '<folder> <path in the tree>', min: 2, max: 2 },
  run: async (args, context) => {
    const [folder = '', path = ''] = args.operands
    const shape = readShapeFlags(args)
    const [quiet, checksum] = [args.flag('quiet'), args.flag('checksum')]
    if (!path.startsWith('/'))
      throw new CtlError(`the destination must be a path in the tree, such as /mirror, not ${JSON.stringify(path)}`)
    if (shape.inline === true)
      throw new CtlError('option --inline is not possible in a tree, because content inside a CID cannot be erased')
    const maxDelete = args.has('max-delete') ? args.integer('max-delete') : undefined
    if (maxDelete !== undefined && !/^\d+$/.test(args.text('max-delete')))
      throw new CtlError(
        `option --max-delete must be a number of files, not ${JSON.stringify(args.text('max-delete'))}`
      )
    if (args.flag('fail-on-conflict') && args.flag('overwrite-conflicts'))
      throw new CtlError('the options --fail-on-conflict and --overwrite-conflicts contradict each other')
    const asked = { ...addDefaultsOf(shape.profile), ...shape, hidden: true }
    const isChosen = choosesAttributes(args)
    const report = await syncFolder(context, {
      source: checkedFolder(folder),
      excludes: await readExclusions(args, [folder]),
      deleteExcluded: args.flag('delete-excluded'),
      allowsSecrets: args.flag('allow-secrets'),
      maxDelete,
      path,
      options: isChosen ? asked : { ...asked, ...WITH_TIMES, preserveMode: true },
      plainOptions: isChosen ? undefined : asked,
      tree: [args.text('dc'), args.text('owner')],
      address: addressOf(args, context),
      failOnConflict: args.flag('fail-on-conflict'),
      overwriteConflicts: args.flag('overwrite-conflicts'),
      allowEmpty: args.flag('allow-empty'),
      job: jobOf(args.has('job') ? args.text('job') : undefined, tokenOf(args, context)),
      checksum,
      dryRun: args.flag('dry-run'),
      force: args.flag('force'),
      breakLocks: args.flag('break-locks'),
      openBar: quiet ? undefined : (totalBytes) => openBar(context, totalBytes)
    })
    await context.print(syncReportCodec, report, ({ cid, changes = [] }) =>
      [...(quiet ? [] : changes.flatMap(linesOf)), cid].join('\n')
    )
    const { problems = [], deleted, moved, scan } = report
    if (!quiet && !context.json) await context.io.writeErr(`${summaryOf(report)}\n`)
    if (!quiet && isChosen && scan.unusualMode !== undefined && (shape.preserveMode ?? shape.fileMode) === undefined)
      await context.warn(
        `permissions are not stored with these options, although files such as ${listPaths([scan.unusualMode])} are executable or private`
      )
    if (deleted > moved && report.keepMs === 0) await warnOfNoHistory(context, path)
    const unreadable = await warnOfSkipped(context, report)
    if (report.refusal !== undefined) throw report.refusal
    if (problems.length > 0) {
      const message = `${path} is up to date, but not all copies are intact: ${problems.join('. ')}. See quorate-ctl doctor`
      throw new CtlError(printable(message), { exitCode: exitCodes.damaged })
    }
    const gaps = [
      unreadable > 0 &&
        `${counted(unreadable, 'path')} could not be read, so ${printable(path)} keeps what it had there`,
      report.locked &&
        `${printable(path)} keeps what WebDAV clients have locked: ${listPaths(report.locked)}. Sync again later, or add --break-locks`
    ].filter(Boolean)
    if (gaps.length > 0) throw new CtlError(gaps.join('. Also, '), { exitCode: exitCodes.incomplete })
  }
}

const tokenOf = (args: Arguments, { io }: Context): string => args.text('token') || io.env.QUORATE_TOKEN || ''

/** It is a hash, because it is stored in the cache, and the token decides whose tree is meant. */
function addressOf(args: Arguments, context: Context): string {
  const token = tokenOf(args, context) || undefined
  return hash('sha256', JSON.stringify([hostsOf(args, context.io), args.text('dc'), args.text('owner'), token]))
}

function linesOf({ change, path, from, to, onlyTime }: NonNullable<SyncOutcome['changes']>[number]): string[] {
  if (to !== undefined) return []
  const line =
    from === undefined ? `${change} ${path}${onlyTime ? ' (only the time)' : ''}` : `moved ${from} -> ${path}`
  return [printable(line.toWellFormed())]
}

/** Versions that were saved under an earlier retention period may still have the deleted files. */
async function warnOfNoHistory({ client, signal, warn }: Context, path: string): Promise<void> {
  const rows = client.files.removed(path, { signal })
  const first = await rows.next().catch(() => undefined)
  await rows.return(undefined)
  const unless =
    first?.done === true
      ? ''
      : `, unless a version from before has them (see quorate-ctl files removed ${printable(path)})`
  await warn(
    `the tree keeps no history, so deleted files cannot be restored${unless}. An admin changes that with: quorate-ctl files keep default`
  )
}

/** Returns the number of unreadable paths. Only the superuser can read `lost+found`, so it does not count. */
async function warnOfSkipped({ warn }: Context, { scan }: SyncOutcome): Promise<number> {
  const { special, vanished, unreadable = [] } = Object.groupBy(scan.skipped, ([, { why }]) => why)
  if (special) await warn(`skipped sockets, pipes and devices: ${listPaths(special.map(([path]) => path))}`)
  if (vanished)
    await warn(`vanished during the run, so any earlier copy stays: ${listPaths(vanished.map(([path]) => path))}`)
  const failed = unreadable.filter(([path]) => basename(path) !== 'lost+found')
  for (const [, { error }] of failed) await warn(error.message.toWellFormed())
  return failed.length
}

/** Returns the absolute path of the source. A symbolic link to a folder is followed, as `publish` does. */
function checkedFolder(path: string): string {
  try {
    if (!statSync(path).isDirectory()) throw new Error('it is not a folder')
    return resolve(path)
  } catch (cause) {
    throw new CtlError(`cannot sync ${JSON.stringify(path)}: ${errorMessage(cause)}`, { cause })
  }
}

function summaryOf(report: SyncOutcome): string {
  const { files, readFiles, sentBytes, changes, added, changed, deleted, moved, touched, previous } = report
  const times = touched > 0 ? ` (${touched} only in the modification time)` : ''
  const outcome =
    changes === undefined ? `sent ${formatBytes(sentBytes, 'si')}` : 'changed nothing, as this is a dry run'
  return [
    `Read ${readFiles} of ${files} files, and ${outcome}.`,
    `Files: ${Math.max(0, added - moved)} added, ${changed} changed${times}, ${deleted - moved} deleted${moved > 0 ? `, ${moved} moved` : ''}. Previous CID: ${previous ?? 'none'}`
  ].join('\n')
}
