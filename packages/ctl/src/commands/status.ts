/**
 * `status`: prints the status of the copies of all pins or of some CIDs, or only the number of copies in each state.
 */

import { globalStatusCountCodec, parseCid, parseStatusFilter, trackerStatuses } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Command } from '../command.ts'
import { CtlError } from '../io.ts'
import { layoutCount } from '../layout.ts'
import { printStatus, printStatuses } from '../views.ts'

export const command: Command = {
  examples: ['status $CID', 'status --filter error', 'status --count'],
  options: {
    local: { type: 'boolean', describe: 'Ask only this peer' },
    filter: {
      type: 'string',
      default: '',
      describe: `Show only pins with a copy in one of these states, separated by commas: ${trackerStatuses.slice(1).join(', ')}, or error, queued`
    },
    count: { type: 'boolean', describe: 'Print only the number of copies in each state' },
    watch: {
      type: 'boolean',
      describe: 'Print changes until interrupted: the numbers, or the pins that --filter or the CIDs select'
    }
  },
  operands: { usage: '[CID…]', min: 0, max: Number.POSITIVE_INFINITY },
  inSeveralDatacenters: true,
  run: async (args, context) => {
    const { client, signal } = context
    const local = args.flag('local')
    const cids = args.operands.map((cid) => parseOption('CID', cid, parseCid))
    const filterText = args.text('filter')
    if (args.flag('count') && (cids.length > 0 || filterText !== ''))
      throw new CtlError('option --count counts all pins: it cannot be combined with CIDs or --filter')
    if (cids.length > 0 && filterText !== '') throw new CtlError('option --filter cannot be combined with CIDs')
    const filter = cids.length > 0 ? undefined : args.parsed('filter', parseStatuses)
    const query = { local, cids, signal, ...(filter === undefined ? {} : { filter }) }
    if (args.flag('watch')) {
      const { watchCount, watchPins } = await import('../watch.ts')
      return cids.length > 0 || filter !== undefined
        ? await watchPins(context, query)
        : await watchCount(context, local)
    }
    if (args.flag('count')) {
      return await context.print(globalStatusCountCodec, await client.statusCount({ local, signal }), layoutCount)
    }
    if (cids.length === 1) {
      const info = await client.status(cids[0] as string, { local, signal })
      return await printStatus(context, info)
    }
    await printStatuses(context, client.statusAll(query))
  }
}

/**
 * Parses a comma-separated list of statuses. Unlike the API, it rejects an unknown status even if the list also has
 * valid ones, because a typo would silently hide pins.
 *
 * @throws {BadRequestError} if a status is unknown
 */
export function parseStatuses(text: string): ReturnType<typeof parseStatusFilter> {
  for (const name of text.split(',')) parseStatusFilter(name)
  return parseStatusFilter(text)
}
