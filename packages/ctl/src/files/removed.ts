/** The `files` commands that list, restore and purge deleted and overwritten files. */

import {
  type ContentPlace,
  formatTime,
  purgedFilesCodec,
  type RemovedFile,
  removedFileCodec,
  restoredFileCodec
} from '@quorate/client'
import { CtlError, exitCodes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { lockFlag } from '../lock-flag.ts'
import { parseMoment } from '../moments.ts'
import { listPaths } from '../skipped-files.ts'
import { listView, relative } from '../views.ts'
import { type FilesCommand, onePath, pathOrRoot, readPath } from './operands.ts'

/** The time of the removal is printed exactly, because `files restore --removed-at` selects a version by it. */
const layoutRemoved = ({ path, cid, removedAtMs, untilMs, givesWay }: RemovedFile): string =>
  printable(
    `${path} | ${cid} | Removed: ${formatTime(removedAtMs)} | Kept until: ${formatTime(untilMs)}${givesWay ? ' at most' : ''}`
  )

function layoutPlace({ where, path, share }: ContentPlace): string {
  const places = { tree: 'the tree', past: 'the removed files', share: `the share ${share}` }
  return printable(`${places[where]}, at ${path}`)
}

const printRemoved = listView(removedFileCodec, layoutRemoved, {
  columns: [
    { title: 'PATH', cell: ({ path }) => path, fit: 'wrapped' },
    { title: 'REMOVED AT', cell: ({ removedAtMs }) => formatTime(removedAtMs) },
    { title: 'KEPT UNTIL', cell: ({ untilMs, givesWay }) => relative(untilMs) + (givesWay ? ' at most' : '') },
    { title: 'CID', cell: ({ cid }) => cid, fit: 'optional' }
  ]
})

export const removedCommands: readonly FilesCommand[] = [
  {
    name: 'files removed',
    describe: 'List the deleted and overwritten files that can be restored',
    examples: ['files removed', 'files removed /photos'],
    operands: pathOrRoot,
    run: async ({ operands }, context) => {
      const { client, io, signal } = context
      const cutOff = new Set<string>()
      async function* rows(): AsyncGenerator<RemovedFile> {
        for await (const row of client.files.removed(readPath(operands[0]), { signal })) {
          if (row.isCutOff) cutOff.add(row.path)
          yield row
        }
      }
      const count = await printRemoved(context, rows())
      if (cutOff.size > 0)
        throw new CtlError(
          `the list is cut off: it lacks removed files in ${listPaths([...cutOff])}. Ask for their subfolders to see more`,
          { exitCode: exitCodes.incomplete }
        )
      if (count === 0 && io.stderrIsTty)
        await io.writeErr('no removed files. "files status" shows how long the tree keeps them\n')
    }
  },
  {
    name: 'files restore',
    describe: 'Bring back a removed file, or the removed files of a folder',
    examples: [
      'files restore /photos/2019',
      'files restore --since 2h --force /photos',
      'files restore --to /notes.old --removed-at 2026-01-31T14:00:07.25Z /notes.txt'
    ],
    options: {
      'removed-at': {
        type: 'string',
        describe: 'The version, as "files removed" shows it. Default: the newest that differs'
      },
      since: { type: 'string', describe: 'Only what was removed since this time, such as 2h or "2026-01-31 14:00"' },
      to: { type: 'string', describe: 'Restore to this path instead' },
      ...lockFlag,
      force: { type: 'boolean', describe: 'Replace what is there. With --since, undo the overwrites since then' }
    },
    operands: onePath,
    run: async (args, { client, signal, print, warn, io }) => {
      const timeOf = (name: string) =>
        args.has(name) ? args.parsed(name, (at) => parseMoment(at, Date.now())) : undefined
      const options = {
        removedAtMs: timeOf('removed-at'),
        sinceMs: timeOf('since'),
        to: args.has('to') ? readPath(args.text('to')) : undefined,
        force: args.flag('force'),
        breakLocks: args.flag('break-locks'),
        signal
      }
      const result = await client.files.restore(readPath(args.operands[0]), options)
      if (result.entries !== undefined) {
        const { restored, restoredCount, replacedCount, skipped, skippedCount } = result.entries
        const replaced = replacedCount > 0 ? `, ${replacedCount} in the place of other content` : ''
        await io.writeErr(
          `restored ${counted(restoredCount, 'path')}${replaced}: ${listPaths(restored, restoredCount)}\n`
        )
        if (skippedCount > 0)
          await warn(
            `skipped ${counted(skippedCount, 'path')} with other content in the tree, or with a denied version: ${listPaths(skipped, skippedCount)}. --since with --force undoes overwrites`
          )
      }
      await print(restoredFileCodec, result, ({ root }) => root)
    }
  },
  {
    name: 'files purge',
    describe: 'Permanently delete the removed files at or below a path',
    examples: ['files purge /photos', 'files purge /'],
    operands: onePath,
    run: async ({ operands }, { client, signal, print, warn }) => {
      const path = readPath(operands[0])
      const result = await client.files.purge(path, { signal })
      if ((await client.files.stat(path, { signal }).catch(() => undefined))?.type === 'file')
        await warn(
          `${printable(path)} is still in the tree. To delete that version too, remove the file, and purge again`
        )
      const { elsewhere, isCutOff } = result
      if (elsewhere.length > 0) await warn('the same content stays in:', elsewhere.map(layoutPlace))
      if (isCutOff)
        await warn('the search for the same content was cut off, so that content may stay in further places')
      await print(purgedFilesCodec, result, ({ purged }) => `${counted(purged, 'removed file')} purged`)
    }
  }
]
