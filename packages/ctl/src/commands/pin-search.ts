/**
 * `pin search`: finds pins by name, metadata or status, or finds the pins that contain a given block.
 * `ipfs-cluster-ctl` has no equivalent.
 */

import { type Pin, type PinSearch, shareIdIn } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { splitMetadata } from '../pin-flags.ts'
import { printPins } from '../views.ts'
import { hashTimeoutOf, hashTimeoutOption } from './deny.ts'
import { findVariants, showSearch } from './pin-contains.ts'
import { parseStatuses } from './status.ts'
import { contentOf, noVersions, treePathOf, versionsAt } from './takedown-targets.ts'

async function searchContaining(args: Arguments, context: Context, hashTimeoutMs?: number): Promise<void> {
  const [content, name] = args.has('contains') ? [args.text('contains'), args.operands[0]] : [args.operands[0]]
  const other = ['prefix', 'metadata', 'status'].find((name) => args.text(name) !== '')
  const given = args.integer('limit') !== 0 ? '--limit' : other ? `--${other}` : name && 'a name'
  if (given) throw new CtlError(`${args.has('contains') ? '--contains' : 'a share'} cannot be combined with ${given}`)
  const path = treePathOf(content)
  const versions =
    path === undefined
      ? [{ cid: await context.client.denials.resolve(contentOf(content), { signal: context.signal }) }]
      : await versionsAt(context, path)
  if (versions.length === 0) throw noVersions(path!)
  let isComplete = true
  for (const { cid } of versions) {
    const { cids, error } = args.flag('variants') ? await findVariants(context, cid, hashTimeoutMs) : { cids: [] }
    if (error !== undefined) await context.warn(`the variants of ${cid} could not be computed: ${error}`)
    isComplete &&= error === undefined
    for (const one of [cid, ...cids]) if ((await showSearch(context, one)).unasked.length > 0) isComplete = false
  }
  if (!isComplete) throw new QuietExit(exitCodes.failed)
}

export const command: Command = {
  examples: ['pin search report --metadata year=2026'],
  options: {
    prefix: { type: 'string', default: '', describe: 'Beginning of the name' },
    metadata: { type: 'string', describe: 'The pin has key=value. Can be repeated' },
    status: { type: 'string', default: '', describe: 'A copy has one of these statuses, as in `status --filter`' },
    limit: { type: 'string', default: '0', describe: 'Stop after so many pins. 0: list all' },
    contains: {
      type: 'string',
      describe: 'The pins and removed pins with the block of this CID, path, URL or share. For admins'
    },
    variants: { type: 'boolean', describe: 'With --contains: also search for the other CIDs of the same content' },
    'hash-timeout': hashTimeoutOption('10m')
  },
  operands: { usage: '[PART OF THE NAME]', min: 0, max: 1 },
  run: async (args, context) => {
    const hashTimeoutMs = hashTimeoutOf(args)
    const isOfContent = args.has('contains') || shareIdIn(args.operands[0] ?? '') !== undefined
    if (args.flag('variants') && !isOfContent) throw new CtlError('option --variants needs --contains')
    if (args.has('hash-timeout') && !args.flag('variants')) throw new CtlError('option --hash-timeout needs --variants')
    if (isOfContent) return await searchContaining(args, context, hashTimeoutMs)
    const { client, signal } = context
    const limit = args.integer('limit') || Number.POSITIVE_INFINITY
    const search: Omit<PinSearch, 'limit' | 'after'> = {
      name: args.operands[0] ?? '',
      prefix: args.text('prefix'),
      metadata: Object.fromEntries(args.all('metadata').map(splitMetadata)),
      statuses: args.parsed('status', parseStatuses)
    }
    async function* found(): AsyncGenerator<Pin> {
      let count = 0
      let after: string | undefined
      do {
        const page = await client.searchPins({ ...search, limit: Math.min(limit - count, 1000), after }, { signal })
        yield* page.pins
        count += page.pins.length
        after = page.next
      } while (after !== undefined && count < limit)
    }
    await printPins(context, found())
  }
}
