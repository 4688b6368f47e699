/** `sync`: makes a folder in the tree equal to a local folder. `ipfs-cluster-ctl` has no equivalent. */

import { statSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, addDefaultsOf, syncReportCodec } from '@quorate/client'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { excludeFlags, readExclusions } from '../exclusions.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { openBar } from '../progress.ts'
import { listPaths } from '../skipped-files.ts'
import { checkMaxDelete } from '../sync/guards.ts'
import { type SyncOutcome, syncFolder } from '../sync/sync-folder.ts'
import { readShapeFlags, shapeFlags } from './add.ts'

export const command: Command = {
  examples: [
    'sync -a --exclude node_modules/ ./mirror /mirror',
    'sync --dry-run ./mirror /mirror',
    'sync --checksum ./mirror /mirror'
  ],
  options: {
    'dry-run': { type: 'boolean', describe: 'List what would be added, changed and deleted, and change nothing' },
    checksum: { type: 'boolean', describe: 'Read every file, and also check and repair the copies' },
    force: {
      type: 'boolean',
      describe:
        'Do not ask, and replace the destination even if it is a file, or if the source or a mount in it is empty'
    },
    'max-delete': { type: 'string', describe: 'Fail and change nothing if more files than this would be deleted' },
    ...excludeFlags,
    'delete-excluded': { type: 'boolean', describe: 'Also delete the excluded files from the destination' },
    quiet: { alias: 'q', type: 'boolean', describe: 'Print only the CID, without the progress and the summary' },
    ...shapeFlags
  },
  operands: { usage: '<folder> <path in the tree>', min: 2, max: 2 },
  run: async (args, context) => {
    const [folder = '', path = ''] = args.operands
    const shape = readShapeFlags(args)
    const [quiet, checksum] = [args.flag('quiet'), args.flag('checksum')]
    if (!path.startsWith('/'))
      throw new CtlError(`the destination must be a path in the tree, such as /mirror, not ${JSON.stringify(path)}`)
    const maxDelete = args.has('max-delete') ? args.integer('max-delete') : undefined
    if (maxDelete !== undefined && !/^\d+$/.test(args.text('max-delete')))
      throw new CtlError(
        `option --max-delete must be a number of files, not ${JSON.stringify(args.text('max-delete'))}`
      )
    const report = await syncFolder(context, {
      source: checkedFolder(folder),
      excludes: await readExclusions(args, context, [folder]),
      deleteExcluded: args.flag('delete-excluded'),
      maxDelete,
      path,
      options: { ...addDefaultsOf(shape.profile), ...shape, hidden: true },
      tree: [args.text('dc'), args.text('owner')],
      checksum,
      dryRun: args.flag('dry-run'),
      force: args.flag('force'),
      openBar: quiet ? undefined : (totalBytes) => openBar(context, totalBytes)
    }).catch((cause: unknown) => {
      if (!(cause instanceof ApiError && cause.code === 'route-not-found')) throw cause
      throw new CtlError('sync needs a peer of release 0.14.0 or later', { exitCode: exitCodes.refused, cause })
    })
    await context.print(syncReportCodec, report, ({ cid, changes = [] }) =>
      [...(quiet ? [] : changes.map(({ change, path }) => `${change} ${printable(path.toWellFormed())}`)), cid].join(
        '\n'
      )
    )
    const { problems = [], deleted, scan } = report
    if (!quiet && !context.json) await context.io.writeErr(`${summaryOf(report)}\n`)
    if (!quiet && scan.unusualMode !== undefined && (shape.preserveMode ?? shape.fileMode) === undefined)
      await context.warn(
        `permissions and times are not stored, although files such as ${listPaths([scan.unusualMode])} are executable or private. Add -a to store them`
      )
    if (deleted > 0 && report.keepMs === 0) await warnOfNoHistory(context, path)
    const unreadable = await warnOfSkipped(context, report)
    checkMaxDelete(deleted, maxDelete)
    if (problems.length > 0) {
      const message = `${path} is up to date, but not all copies are intact: ${problems.join('. ')}. See quorate-ctl doctor`
      throw new CtlError(printable(message), { exitCode: exitCodes.damaged })
    }
    if (unreadable === 0) return
    const message = `${counted(unreadable, 'path')} could not be read, so ${printable(path)} keeps what it had there`
    throw new CtlError(message, { exitCode: exitCodes.incomplete })
  }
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
    `the tree keeps no history, so deleted files cannot be restored${unless}. An admin changes that with: quorate-ctl files keep 30d`
  )
}

/** Returns the number of unreadable paths. Only the superuser can read `lost+found`, so it does not count. */
async function warnOfSkipped({ warn }: Context, { scan }: SyncOutcome): Promise<number> {
  const { special, vanished, unreadable = [] } = Object.groupBy(scan.skipped, ([, { why }]) => why)
  if (special) await warn(`skipped sockets, pipes and devices: ${listPaths(special.map(([path]) => path))}`)
  if (vanished)
    await warn(`vanished during the run, so any earlier copy stays: ${listPaths(vanished.map(([path]) => path))}`)
  const failed = unreadable.filter(([path]) => basename(path) !== 'lost+found')
  for (const [, { error }] of failed) await warn(printable(error.message.toWellFormed()))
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

function summaryOf({ files, readFiles, sentBytes, changes, added, changed, deleted, previous }: SyncOutcome): string {
  const outcome =
    changes === undefined ? `sent ${formatBytes(sentBytes, 'si')}` : 'changed nothing, as this is a dry run'
  return [
    `Read ${readFiles} of ${files} files, and ${outcome}.`,
    `Files: ${added} added, ${changed} changed, ${deleted} deleted. Previous CID: ${previous ?? 'none'}`
  ].join('\n')
}
