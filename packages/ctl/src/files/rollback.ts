/** `files rollback`: takes a tree whose current version is lost back to the newest version that still exists. */

import { formatTime, parseOwnerName, type TreeRollback, treeRollbackCodec } from '@quorate/client'
import type { Context } from '../context.ts'
import { CtlError, isYes } from '../io.ts'
import { printable } from '../layout.ts'
import type { FilesCommand } from './operands.ts'

async function describe({ client, signal }: Context, { older, silent, leftOut }: TreeRollback): Promise<string> {
  const members = await Array.fromAsync(client.members({ signal }))
  const nameOf = (peer: string): string => members.find(({ id }) => id === peer)?.name || peer
  return [
    `The newest version that still exists is ${older.root}, of ${formatTime(older.timestampMs)}, on ${nameOf(older.peer)}.`,
    'A rollback undoes all later changes, and brings back files that were deleted since, unless they were purged or erased.',
    ...leftOut.map(({ path, reason }) => `Left out, because it is ${reason}: ${path}`),
    ...silent.map((peer) => `${nameOf(peer)} does not answer. If it can be started, it may have the current version.`)
  ]
    .map(printable)
    .join('\n')
}

export const rollbackCommand: FilesCommand = {
  name: 'files rollback',
  describe: 'Go back to the newest version that still exists, if the current one is lost',
  options: { yes: { type: 'boolean', describe: 'Do not ask' } },
  readsOwner: true,
  examples: ['files rollback', 'files rollback --owner alice'],
  run: async (args, context) => {
    const { client, signal, io, print } = context
    const owner = args.has('owner') ? args.parsed('owner', parseOwnerName) : undefined
    const plan = await client.files.rollback({ owner, signal })
    await io.writeErr(`${await describe(context, plan)}\n`)
    if (!args.flag('yes')) {
      if (io.ask === undefined) throw new CtlError('nothing was changed. Without a terminal, add --yes to roll back')
      const answer = await io.ask('Roll the tree back? This cannot be undone [y/N] ')
      if (!isYes(answer)) throw new CtlError('nothing was changed')
    }
    const done = await client.files.rollback({ owner, to: plan.older.root, signal })
    await print(treeRollbackCodec, done, ({ root }) => root)
  }
}
