/** `pin add`: adds content to the pinset. */

import { formatContentPath, parseContentPath } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Command } from '../command-table.ts'
import { CtlError } from '../io.ts'
import { finishChange, pinFlags, readPinFlags, waitFlags } from '../pin-flags.ts'
import { checkFollowed } from './pin-follow.ts'

/** Converts a CID or a path to a canonical path. @throws {CtlError} */
export function readContent(text: string): string {
  if (text.includes('://')) {
    throw new CtlError(`${JSON.stringify(text)} is a link. Give its CID, or its path from /ipfs/ or /ipns/ on`)
  }
  return parseOption('CID or path', text, (given) =>
    formatContentPath(parseContentPath(given.startsWith('/') ? given : `/ipfs/${given}`))
  )
}

export const pinAdd: Command = {
  options: {
    replication: {
      alias: 'r',
      type: 'string',
      default: '0',
      describe: 'Sets both --replication-min and --replication-max'
    },
    ...pinFlags,
    mode: {
      type: 'string',
      default: 'recursive',
      describe: 'recursive: the block and all blocks below it; direct: only the block'
    },
    follow: { type: 'boolean', describe: 'For /ipns/…: replace the pin whenever the name changes' },
    ...waitFlags
  },
  operands: { usage: '<CID|path>', min: 1, max: 1 },
  inSeveralDatacenters: true,
  run: async (args, context) => {
    const content = readContent(args.operands[0] ?? '')
    const mode = args.text('mode')
    if (mode !== 'recursive' && mode !== 'direct') {
      throw new CtlError(`option --mode must be recursive or direct, not ${JSON.stringify(mode)}`)
    }
    const options = readPinFlags(args)
    const both = args.integer('replication')
    const replication = both === 0 ? {} : { replicationFactorMin: both, replicationFactorMax: both }
    const { client, signal } = context
    const request = { ...options, ...replication, mode } as const
    if (args.flag('follow')) checkFollowed(content)
    const pin = args.flag('follow')
      ? await client.follows.add(content, request, { signal })
      : await client.pin(content, request, { signal })
    await finishChange(args, context, pin, 'pinned')
  }
}
