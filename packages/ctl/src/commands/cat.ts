/** `cat`: writes a file to standard output. The bytes are verified against the CID, if the caller knows one. */

import type { Command } from '../command.ts'
import { atFlag, contentOperand, printBytes, readAddressAt } from '../content/address.ts'
import { Download } from '../content/download.ts'
import { fetchTar, receivedLink } from '../content/received-share.ts'
import { TarWalk } from '../content/tar-walk.ts'
import { walk } from '../content/walk.ts'
import { CtlError } from '../io.ts'

export const command: Command = {
  examples: ['cat $CID/notes.txt', 'cat blog/logo.png > logo.png', 'cat /docs/notes.txt'],
  options: atFlag,
  operands: contentOperand,
  run: (args, context) =>
    printBytes(args.operands[0]!, context, async (write) => {
      const link = await receivedLink(args, context)
      if (link !== undefined) {
        await using tar = new TarWalk(fetchTar(link, args, context))
        const root = await tar.readRoot()
        if (root.node.type !== 'file') throw new CtlError(`the link names a ${root.node.type}. Use "get" to save it`)
        return await tar.walk(root, { enter: () => undefined, write })
      }
      await using download = await Download.open(await readAddressAt(args, context), context)
      download.requireFile()
      await walk(download, { enter: () => undefined, write }, context.signal)
    })
}
