/** `pin add`: pins content by CID or path, and can follow an IPNS name. */

import { checkFollowed, readContent } from '../arguments.ts'
import type { Command } from '../command.ts'
import { checkWaitFlags, finishChange, pinFlags, readPinFlags, waitFlags } from '../pin-flags.ts'

export const command: Command = {
  examples: ['pin add --name report $CID', 'pin add --replication 3 --wait $CID', 'pin add --expire-in never $CID'],
  options: {
    replication: {
      alias: 'r',
      type: 'string',
      describe: 'Sets both --replication-min and --replication-max'
    },
    ...pinFlags,
    mode: {
      type: 'string',
      describe: 'recursive: the block and all blocks below it, which is the default; direct: only the block'
    },
    replace: { type: 'boolean', describe: 'Reset the options of an existing pin that are not given' },
    follow: { type: 'boolean', describe: 'For /ipns/…: replace the pin whenever the name changes' },
    ...waitFlags
  },
  operands: { usage: '<CID|path>', min: 1, max: 1 },
  inSeveralDatacenters: true,
  run: async (args, context) => {
    checkWaitFlags(args)
    const content = readContent(args.operands[0] ?? '')
    const mode = args.has('mode') && { mode: args.choice('mode', ['recursive', 'direct']) }
    const options = readPinFlags(args)
    const both = args.integer('replication')
    const factors = { replicationFactorMin: both, replicationFactorMax: both }
    const { client, signal } = context
    const request = { ...(args.has('replication') && factors), ...options, ...(both !== 0 && factors), ...mode }
    const call = { signal, merge: !args.flag('replace') }
    if (args.flag('follow')) checkFollowed(content)
    const pin = args.flag('follow')
      ? await client.follows.add(content, request, call)
      : await client.pin(content, request, call)
    await finishChange(args, context, pin, 'pinned')
  }
}
