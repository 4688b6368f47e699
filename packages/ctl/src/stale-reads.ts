/**
 * Makes the commands that list the cluster's state fail if no majority has confirmed the list, because it may then
 * omit changes that were acknowledged. Used by `command-table.ts`.
 */

import type { Command } from './command.ts'
import { CtlError, exitCodes } from './io.ts'

const LISTINGS: ReadonlySet<string> = new Set([
  'deny ls',
  'files shares',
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
