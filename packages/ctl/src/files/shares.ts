/** `files shares`: lists the versions that `link` and the web page keep for links. */

import { formatTime, listShares, type Share, shareCodec } from '@quorate/client'
import { printable } from '../layout.ts'
import { listView } from '../views.ts'
import type { FilesCommand } from './operands.ts'

const until = ({ expireAtMs }: Share): string => (expireAtMs === undefined ? 'never' : formatTime(expireAtMs))

const printShares = listView(
  shareCodec,
  (share) => printable(`${share.path} | ${share.cid} | Expires: ${until(share)} | ID: ${share.id}`),
  {
    columns: [
      { title: 'PATH', cell: ({ path }) => path, fit: 'wrapped' },
      { title: 'EXPIRES', cell: until },
      { title: 'ID', cell: ({ id }) => id }
    ]
  }
)

export const sharesCommand: FilesCommand = {
  name: 'files shares',
  describe: 'List what is kept for links. "pin rm ID" ends a share',
  examples: ['files shares'],
  run: async (_args, context) => {
    const { client, io, signal } = context
    const count = await printShares(context, listShares(client, { signal }))
    if (count === 0 && io.stderrIsTty) await io.writeErr('no shares. "link" creates one\n')
  }
}
