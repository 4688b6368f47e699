/** The `pin` commands. Of these, `ipfs-cluster-ctl` has only `add`, `rm`, `update` and `ls`. */

import { type Follow, followCodec, formatTime, parseCid } from '@quorate/client'
import { checkFollowed, parseOption } from '../arguments.ts'
import { type Command, type CommandEntry, lazy } from '../command.ts'
import { printable } from '../layout.ts'
import { printPin } from '../views.ts'

const protection = (method: 'protect' | 'unprotect'): Command => ({
  examples: [`pin ${method} $CID`],
  operands: { usage: '<CID>', min: 1, max: 1 },
  run: async (args, context) => {
    const cid = parseOption('CID', args.operands[0] ?? '', parseCid)
    const pin = await context.client[method](cid, { signal: context.signal })
    if (pin.warning !== undefined) await context.warn(pin.warning)
    await printPin(context, pin)
  }
})

const layoutFollow = ({ path, cid, sinceMs, next, error }: Follow): string =>
  [
    printable(path),
    cid,
    `since ${formatTime(sinceMs)}`,
    ...(next === undefined ? [] : [`next ${next}`]),
    ...(error === '' ? [] : [printable(error)])
  ].join(' | ')

export const commands: readonly CommandEntry[] = [
  lazy('pin add', 'Pin content by CID or path', () => import('./pin-add.ts')),
  lazy('pin import', 'Pin all CIDs in a file', () => import('./pin-import.ts')),
  lazy('pin rm', 'Unpin content by CID or path', () => import('./pin-rm.ts')),
  {
    name: 'pin restore',
    describe: 'Bring removed pins back from the trash',
    load: async () => (await import('./pin-trash.ts')).pinRestore
  },
  {
    name: 'pin purge',
    describe: 'Delete pins from the trash, and release their content',
    load: async () => (await import('./pin-trash.ts')).pinPurge
  },
  lazy(
    'pin search',
    'Find pins by name, metadata or status, or by a block that they contain',
    () => import('./pin-search.ts')
  ),
  lazy(
    'pin why',
    'Show who needs a CID: operators, versions, follows, mirrors, sharded roots, uploads, the trash',
    () => import('./pin-why.ts')
  ),
  lazy(
    'pin unexplained',
    'List, adopt or release pins on the peers for which the cluster has no reason',
    () => import('./pin-unexplained.ts')
  ),
  {
    name: 'pin protect',
    describe: 'Let nobody remove a pin',
    ...protection('protect')
  },
  {
    name: 'pin unprotect',
    describe: 'Let a protected pin be removed again',
    ...protection('unprotect')
  },
  lazy('pin update', 'Pin new content with the options and peers of an existing pin', () => import('./pin-update.ts')),
  {
    name: 'pin follows',
    describe: 'List the pins that follow a name',
    examples: ['pin follows'],
    run: async (_args, context) => {
      await context.printEach(followCodec, context.client.follows.list({ signal: context.signal }), layoutFollow)
    }
  },
  {
    name: 'pin unfollow',
    describe: 'Stop following a name, and keep its pin',
    examples: ['pin unfollow /ipns/example.org'],
    operands: { usage: '</ipns/…>', min: 1, max: 1 },
    run: async ({ operands: [path = ''] }, { client, signal }) => {
      checkFollowed(path)
      await client.follows.end(path, { signal })
    }
  },
  lazy('pin ls', 'List the pinset, or show one pin', () => import('./pin-ls.ts'))
]
