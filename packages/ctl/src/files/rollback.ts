/** `files rollback`: takes a tree whose current version is lost back to the newest version that still exists. */

import { formatTime, parseOwnerName, type TreeRollback, treeRollbackCodec } from '@quorate/client'
import type { Context } from '../context.ts'
import { CtlError, isYes } from '../io.ts'
import { printable } from '../layout.ts'
import type { FilesCommand } from './operands.ts'

async function describe({ client, signal }: Context, plan: TreeRollback): Promise<string> {
  const { older, silent, leftOut, doubtful, isUnrecorded } = plan
  const members = await Array.fromAsync(client.members({ signal }))
  const nameOf = (peer: string): string => members.find(({ id }) => id === peer)?.name || peer
  return [
    `The newest version that still exists is ${older.root}, of ${formatTime(older.timestampMs)}, on ${nameOf(older.peer)}.`,
    'A rollback undoes all later changes, and brings back files that were deleted since, unless they were purged or erased.',
    ...leftOut.map(({ path, reason }) => `Left out, because it is ${reason}: ${path}`),
    ...doubtful.map(
      ({ path, isRemoved }) =>
        `Doubtful, because it may have been purged: ${path}${isRemoved ? ' (removed files)' : ''}`
    ),
    ...(isUnrecorded ? ['Not all purged files were recorded. Those that are not listed here come back.'] : []),
    ...silent.map((peer) => `${nameOf(peer)} does not answer. If it can be started, it may have the current version.`)
  ]
    .map(printable)
    .join('\n')
}

export const rollbackCommand: FilesCommand = {
  name: 'files rollback',
  describe: 'Go back to the newest version that still exists, if the current one is lost',
  options: {
    doubtful: { type: 'string', describe: 'What to do with the files that may have been purged: keep or drop' },
    yes: { type: 'boolean', describe: 'Do not ask' }
  },
  readsOwner: true,
  examples: ['files rollback', 'files rollback --owner alice --doubtful keep'],
  run: async (args, context) => {
    const { client, signal, io, print } = context
    const owner = args.has('owner') ? args.parsed('owner', parseOwnerName) : undefined
    let doubtful = args.has('doubtful') ? (args.choice('doubtful', ['keep', 'drop']) as 'keep' | 'drop') : undefined
    const plan = await client.files.rollback({ owner, signal })
    await io.writeErr(`${await describe(context, plan)}\n`)
    if (!args.flag('yes')) {
      if (io.ask === undefined) throw new CtlError('nothing was changed. Without a terminal, add --yes to roll back')
      if (plan.doubtful.length > 0)
        doubtful ??= isYes(await io.ask('Drop the doubtful files? If not, they come back [y/N] ')) ? 'drop' : 'keep'
      if (plan.isUnrecorded) doubtful ??= 'keep'
      const answer = await io.ask('Roll the tree back? This cannot be undone [y/N] ')
      if (!isYes(answer)) throw new CtlError('nothing was changed')
    }
    const done = await client.files.rollback({ owner, to: plan.older.root, doubtful, signal })
    await print(treeRollbackCodec, done, ({ root }) => root)
  }
}
