/** The `ipfs` commands, which act on the peers' IPFS nodes. */

import { globalRepoGcCodec } from '@quorate/client'
import type { CommandEntry } from '../command.ts'
import { CtlError, exitCodes } from '../io.ts'
import { layoutRepoGc } from '../layout.ts'

/**
 * Maximum number of deleted CIDs to list. At 70 bytes per CID, this fits in the largest response that the API client
 * accepts.
 */
const MAX_KEYS = 950_000

export const commands: readonly CommandEntry[] = [
  {
    name: 'ipfs gc',
    describe: 'Delete unpinned blocks from the IPFS nodes',
    examples: ['ipfs gc'],
    options: {
      local: { type: 'boolean', describe: 'Only on this peer' },
      'collect-unknown': {
        type: 'boolean',
        describe: 'With --local: also delete unpinned blocks from disks and packs of unknown origin'
      }
    },
    run: async (args, context) => {
      const gc = await context.client.repoGc({
        local: args.flag('local'),
        collectUnknown: args.flag('collect-unknown'),
        maxKeys: MAX_KEYS,
        signal: context.signal
      })
      await context.print(globalRepoGcCodec, gc, layoutRepoGc)
      const failures = Object.entries(gc.peerMap).flatMap(([id, { peername, error, keys }]) => {
        const cause = error || keys.find((key) => key.error !== '')?.error
        return cause ? `${peername || id} has not collected all garbage: ${cause}` : []
      })
      if (failures.length > 0) throw new CtlError(failures.join('; '), { exitCode: exitCodes.incomplete })
    }
  }
]
