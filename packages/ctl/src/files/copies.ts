/** The `files` commands that show, set and repair the copies of the tree, and set its retention period and privacy. */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  formatDuration,
  parseOwnerName,
  parseRetention,
  type TreeStatus,
  treeRepairCodec,
  treeStatusCodec
} from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { printable } from '../layout.ts'
import { wantedCopies } from '../views.ts'
import type { FilesCommand } from './operands.ts'

const DAY_MS = 86_400_000
const layoutPeriod = (ms: number): string =>
  ms === 0 ? 'none' : ms % DAY_MS === 0 ? `${ms / DAY_MS}d` : formatDuration(ms)

function layoutSize({ bytes, removedBytes }: TreeStatus): string {
  if (bytes === undefined) return 'not measured yet'
  if (removedBytes === undefined) return `${formatBytes(bytes)}, with the removed files`
  return `${formatBytes(bytes)} (${formatBytes(bytes - removedBytes)} present, ${formatBytes(removedBytes)} removed)`
}

const layoutStatus = (status: TreeStatus): string =>
  [
    `Root:      ${status.root}`,
    `Revision:  ${status.revision}`,
    `Size:      ${layoutSize(status)}`,
    `Copies:    ${wantedCopies(status)}`,
    `History:   ${layoutPeriod(status.keepMs)}${status.givesWay ? ' by default, or less if a quota or a disk needs the room' : ''}`,
    `Access:    ${status.isPublic ? 'public, with its removed files' : 'private'}`,
    ...status.holders.map((peer, at) => `${at === 0 ? 'Holders:' : ''}`.padEnd(11) + peer)
  ].join('\n')

const printStatus = async ({ client, signal, print }: Context): Promise<void> =>
  await print(treeStatusCodec, await client.files.status({ signal }), layoutStatus)

function readFactor(text: string): number {
  if (text === 'all') return -1
  if (text === 'default') return 0
  if (/^(?:-1|[1-9]\d{0,5})$/.test(text)) return Number(text)
  throw new CtlError(`a number of copies must be at least 1, "all" or "default", not ${JSON.stringify(text)}`)
}

export const copiesCommands: readonly FilesCommand[] = [
  {
    name: 'files status',
    describe: 'Show the root, the size, the history and the holders of the tree',
    examples: ['files status', 'files status --owner alice'],
    run: (_args, context) => printStatus(context)
  },
  {
    name: 'files copies',
    describe: 'Set the number of copies of the tree, and wait for the minimum',
    examples: ['files copies 2 3', 'files copies all'],
    operands: { usage: '<minimum, all or default> [maximum]', min: 1, max: 2 },
    run: async ({ operands }, context) => {
      const [min, max] = operands.map(readFactor)
      await context.client.files.setCopies(min!, max, { signal: context.signal })
      await printStatus(context)
    }
  },
  {
    name: 'files keep',
    describe: 'Set how long the tree keeps the files that are removed from now on',
    examples: ['files keep 90d', 'files keep 0', 'files keep --owner alice default'],
    operands: { usage: '<duration, 0 or default>', min: 1, max: 1 },
    readsOwner: true,
    run: async (args, { client, signal, print }) => {
      const period = parseOption('the retention period', args.operands[0]!, parseRetention)
      const owner = args.has('owner') ? args.parsed('owner', parseOwnerName) : undefined
      await print(treeStatusCodec, await client.files.keep(period, { owner, signal }), layoutStatus)
    }
  },
  {
    name: 'files public',
    describe: 'Publish the whole tree with its removed files, or make it private again',
    examples: ['files public on', 'files public --owner alice off'],
    options: {
      'with-removed': { type: 'boolean', describe: 'Publish the tree although its default history has files' }
    },
    operands: { usage: '<on or off>', min: 1, max: 1 },
    readsOwner: true,
    run: async (args, { client, signal, print }) => {
      const [word] = args.operands
      if (word !== 'on' && word !== 'off') throw new CtlError(`say "on" or "off", not ${JSON.stringify(word)}`)
      const owner = args.has('owner') ? args.parsed('owner', parseOwnerName) : undefined
      const options = { owner, withRemoved: args.flag('with-removed'), signal }
      await print(treeStatusCodec, await client.files.setPublic(word === 'on', options), layoutStatus)
    }
  },
  {
    name: 'files repair',
    describe: 'Read every copy of the tree, and fetch damaged blocks again',
    options: {
      'remove-lost': { type: 'boolean', describe: 'Permanently delete the files that no holder can supply' }
    },
    examples: ['files repair'],
    run: async (args, { client, signal, print }) => {
      const result = await client.files.repair({ signal, removeLost: args.flag('remove-lost') })
      await print(treeRepairCodec, result, ({ problems }) => problems.map(printable).join('\n') || 'no damage remains')
      if (result.problems.length > 0) throw new QuietExit(exitCodes.failed)
    }
  }
]
