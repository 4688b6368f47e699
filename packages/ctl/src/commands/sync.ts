/** `sync`: makes a folder in the tree equal to a local folder. `ipfs-cluster-ctl` has no equivalent. */

import { realpathSync, statSync } from 'node:fs'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, addDefaultsOf, type SyncReport, syncReportCodec } from '@quorate/client'
import type { Command } from '../command.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { syncFolder } from '../sync/sync-folder.ts'
import { openBar, readShapeFlags, shapeFlags } from './add.ts'

export const command: Command = {
  examples: ['sync ./mirror /mirror', 'sync --dry-run ./mirror /mirror', 'sync --checksum ./mirror /mirror'],
  options: {
    'dry-run': { type: 'boolean', describe: 'List what would be added, changed and deleted, and change nothing' },
    checksum: { type: 'boolean', describe: 'Read every file, and also check and repair the copies' },
    force: { type: 'boolean', describe: 'Replace the destination even if the source is empty, or if it is a file' },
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
    const { problems = [], ...report } = await syncFolder(context, {
      source: realFolder(folder),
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
    if (!quiet && !context.json) await context.io.writeErr(`${summaryOf(report)}\n`)
    if (problems.length === 0) return
    const message = `${path} is up to date, but not all copies are intact: ${problems.join('. ')}. See quorate-ctl doctor`
    throw new CtlError(printable(message), { exitCode: exitCodes.damaged })
  }
}

/** Returns the real path of the source. A symbolic link to a folder is followed, as `publish` does. */
function realFolder(path: string): string {
  try {
    if (!statSync(path).isDirectory()) throw new Error('it is not a folder')
    return realpathSync(path)
  } catch (cause) {
    throw new CtlError(`cannot sync ${JSON.stringify(path)}: ${errorMessage(cause)}`, { cause })
  }
}

function summaryOf({ files, readFiles, sentBytes, changes }: SyncReport): string {
  const outcome =
    changes === undefined ? `sent ${formatBytes(sentBytes, 'si')}` : 'changed nothing, as this is a dry run'
  return `Read ${readFiles} of ${files} files, and ${outcome}.`
}
