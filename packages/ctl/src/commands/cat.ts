/** `cat`: writes a file to standard output. Only bytes that were verified against the CID are written. */

import type { Command } from '../command.ts'
import { contentOperand, printBytes, readAddress } from '../content/address.ts'
import { Download } from '../content/download.ts'
import { walk } from '../content/walk.ts'

export const command: Command = {
  examples: ['cat $CID/notes.txt', 'cat blog/logo.png > logo.png', 'cat /docs/notes.txt'],
  operands: contentOperand,
  run: ({ operands: [address = ''] }, context) =>
    printBytes(address, context, async (write) => {
      await using download = await Download.open(await readAddress(address, context), context)
      download.requireFile()
      await walk(download, { enter: () => undefined, write }, context.signal)
    })
}
