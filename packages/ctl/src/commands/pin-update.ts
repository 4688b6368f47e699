/** `pin update`: pins new content with the options of an existing pin. The existing pin is not removed. */

import { parseCid } from '@quorate/client'
import { parseOption, readContent, readExpiry } from '../arguments.ts'
import type { Command } from '../command.ts'
import {
  checkWaitFlags,
  expiryFlag,
  finishChange,
  pinFlags,
  privacyFlags,
  readPrivacyFlags,
  waitFlags
} from '../pin-flags.ts'

export const command: Command = {
  examples: ['pin update $OLD_CID $NEW_CID'],
  options: { name: pinFlags.name as object, ...expiryFlag, ...privacyFlags, ...waitFlags },
  operands: { usage: '<existing CID> <new CID|path>', min: 2, max: 2 },
  inSeveralDatacenters: true,
  run: async (args, context) => {
    checkWaitFlags(args)
    const [from = '', to = ''] = args.operands
    const options = {
      pinUpdate: parseOption('existing CID', from, parseCid),
      name: args.text('name'),
      expireAtMs: readExpiry(args),
      ...readPrivacyFlags(args)
    }
    const pin = await context.client.pin(readContent(to), options, { signal: context.signal })
    await finishChange(args, context, pin, 'pinned')
  }
}
