/** `cat`: writes a file to standard output. Only bytes that were verified against the CID are written. */

import { ApiError, TransportError } from '@quorate/client'
import type { Command } from '../command.ts'
import { contentOperand, readAddress } from '../content/address.ts'
import { Download } from '../content/download.ts'
import { walk } from '../content/walk.ts'
import { BrokenPipeError, CtlError, errorMessage, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { withAdvice } from '../report-failure.ts'

export const command: Command = {
  examples: ['cat $CID/notes.txt', 'cat blog/logo.png > logo.png'],
  operands: contentOperand,
  run: async ({ operands: [address = ''] }, context) => {
    const { writeBytes } = context.io
    if (writeBytes === undefined) throw new CtlError('the program that runs this command accepts only text as output')
    try {
      await using download = await Download.open(await readAddress(address, context), context)
      download.requireFile()
      await walk(download, { enter: () => undefined, write: writeBytes }, context.signal)
    } catch (cause) {
      if (cause instanceof CtlError || cause instanceof BrokenPipeError) throw cause
      // Other commands print the errors of a peer to standard output. Here they would become part of the file.
      const isRemote = cause instanceof ApiError || cause instanceof TransportError
      throw new CtlError(printable(isRemote ? withAdvice(cause) : errorMessage(cause)), {
        doing: `reading ${printable(address)}`,
        exitCode: cause instanceof ApiError ? exitCodes.refused : exitCodes.failed,
        cause
      })
    }
  }
}
