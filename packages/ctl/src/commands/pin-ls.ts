/** `pin ls`: lists the pinset or the trash, or prints one pin. */

import { parseCid, parsePinTypeFilter } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Command } from '../command.ts'
import { CtlError } from '../io.ts'
import { printPin, printPins } from '../views.ts'
import { listLargest, listSizes } from './pin-sizes.ts'
import { listRemoved, selectionFlags } from './pin-trash.ts'

export const command: Command = {
  examples: ['pin ls', 'pin ls --largest 10', 'pin ls --removed --since 3d'],
  options: {
    filter: {
      type: 'string',
      default: 'all',
      describe: 'Only pins of these types, separated by commas: all, pin, meta-pin, clusterdag-pin, shard-pin'
    },
    size: { type: 'boolean', describe: 'Show the size of each pin' },
    largest: { type: 'string', describe: 'List only so many pins, the largest first, with their sizes' },
    removed: { type: 'boolean', describe: 'List the trash: the pins that "pin restore" can bring back' },
    ...selectionFlags
  },
  operands: { usage: '[CID]', min: 0, max: 1 },
  run: async (args, context) => {
    if (args.flag('removed')) {
      if (args.text('filter') !== 'all') throw new CtlError('option --filter cannot be used with --removed')
      if (args.flag('size') || args.has('largest'))
        throw new CtlError('options --size and --largest cannot be used with --removed')
      return await listRemoved(args, context)
    }
    if (args.has('since') || args.has('by')) throw new CtlError('options --since and --by need --removed')
    if (args.has('largest')) return await listLargest(args, context)
    if (args.flag('size')) return await listSizes(args, context)
    const { client, signal } = context
    const [cid] = args.operands
    if (cid !== undefined) {
      const { pin } = await client.allocation(parseOption('CID', cid, parseCid), { signal })
      return await printPin(context, pin)
    }
    const filter = args.parsed('filter', parsePinTypeFilter)
    // The list is printed even without a majority. `stale-reads.ts` then fails the command.
    await printPins(context, client.allocations({ signal, consistency: 'local', ...(filter && { filter }) }))
  }
}
