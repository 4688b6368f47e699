/**
 * Makes the commands that list the cluster's state fail if no majority has confirmed the list, because it may then
 * omit changes that were acknowledged. Used by `command-table.ts` and `context.ts`.
 */

import { confirmHeader, staleHeader, type Transport } from '@quorate/client'
import type { Command } from './command.ts'
import { CtlError, exitCodes } from './io.ts'

const LISTINGS: ReadonlySet<string> = new Set([
  'deny ls',
  'name ls',
  'name versions',
  'owner ls',
  'pin follows',
  'pin ls',
  'pin search',
  'pin why',
  'policy',
  'status',
  'token ls'
])

/** Asks the peer to confirm the reads of one command, and notes whether it could. */
export class ReadConfirmation {
  isWanted = false
  hasFailed = false

  wrap(send: Transport): Transport {
    return async (request) => {
      // After one failure, further requests need not wait for a majority.
      if (!this.isWanted || this.hasFailed) return await send(request)
      const response = await send({ ...request, headers: { ...request.headers, [confirmHeader]: 'true' } })
      this.hasFailed ||= response.header(staleHeader) === 'true'
      return response
    }
  }
}

/** Gives a listing the option `--stale` and its check. Returns any other command unchanged. */
export function withStaleCheck(name: string, command: Command): Command {
  if (!LISTINGS.has(name)) return command
  return {
    ...command,
    options: { ...command.options, stale: { type: 'boolean', describe: 'Accept a result that no majority confirms' } },
    async run(args, context) {
      context.confirmation.isWanted = !args.flag('stale') && !args.flag('watch')
      await command.run(args, context)
      if (context.confirmation.hasFailed)
        throw new CtlError(
          'no majority of the servers has answered, so this result may lack recent changes. See quorate-ctl doctor, or accept it with --stale',
          { exitCode: exitCodes.incomplete }
        )
    }
  }
}
