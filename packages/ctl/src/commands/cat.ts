/** `cat`: writes a file to standard output. Only bytes that were verified against the CID are written. */

import type { Command } from '../command.ts'
import { atFlag, contentOperand, printBytes, readAddressAt } from '../content/address.ts'
import { Download } from '../content/download.ts'
import { walk } from '../content/walk.ts'

export const command: Command = {
  examples: ['cat $CID/notes.txt', 'cat blog/logo.png > logo.png', 'cat /docs/notes.txt'],
  options: atFlag,
  operands: contentOperand,
  run: (args, context) =>
    printBytes(args.operands[0]!, context, async (write) => {
      await using download = await Download.open(await readAddressAt(args, context), context)
      download.requireFile()
      await walk(download, { enter: () => undefined, write }, context.signal)
    })
}
