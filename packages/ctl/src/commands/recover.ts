/** `recover`: immediately retries one failed pin, or all failed pins. */

import { parseCid } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Command } from '../command.ts'
import { printStatus, printStatuses } from '../views.ts'

export const command: Command = {
  examples: ['recover', 'recover $CID'],
  options: { local: { type: 'boolean', describe: 'Only on this peer' } },
  operands: { usage: '[CID]', min: 0, max: 1 },
  inSeveralDatacenters: true,
  run: async (args, context) => {
    const { client, signal } = context
    const local = args.flag('local')
    const [cid] = args.operands
    if (cid !== undefined) {
      const info = await client.recover(parseOption('CID', cid, parseCid), { local, signal })
      return await printStatus(context, info)
    }
    await printStatuses(context, client.recoverAll({ local, signal }))
  }
}
