/** `ls`: lists a folder, or describes one file. It prints each page as it arrives, so the folder may have any size. */

import { type ContentEntry, contentEntryCodec, formatTime } from '@quorate/client'
import type { Command } from '../command.ts'
import { atFlag, contentOperand, pagesOf, readAddressAt } from '../content/address.ts'
import { printable } from '../layout.ts'

export const command: Command = {
  examples: ['ls $CID', 'ls --long blog/images', 'ls /photos', 'ls --at 1d /mirror'],
  options: {
    long: { type: 'boolean', describe: 'Also show the mode and the modification time, if they were stored' },
    ...atFlag
  },
  operands: contentOperand,
  run: async (args, context) => {
    const layout = (entry: ContentEntry): string => layoutEntry(entry, args.flag('long'))
    for await (const entries of pagesOf(await readAddressAt(args, context), context)) {
      if (context.json) for (const entry of entries) await context.print(contentEntryCodec, entry, layout)
      else if (entries.length > 0) await context.io.writeOut(`${entries.map(layout).join('\n')}\n`)
    }
  }
}

/** Formats `CID SIZE NAME`, as `ipfs ls` does. The columns have fixed widths, because later pages are not known yet. */
function layoutEntry({ cid, type, size, name, mode, mtime, target, error }: ContentEntry, isLong: boolean): string {
  const columns = [cid, (type === 'file' ? String(size) : '-').padStart(12)]
  if (isLong) {
    const isDate = mtime !== undefined && mtime > -6e10 && mtime < 2e11
    columns.push(mode === undefined ? '   -' : (mode & 0o7777).toString(8).padStart(4, '0'))
    columns.push((isDate ? formatTime(mtime * 1000) : '-').padEnd(20))
  }
  const end = type === 'directory' ? '/' : target === undefined ? '' : ` -> ${target}`
  columns.push(printable(`${name}${end}${error === undefined ? '' : ` (${error})`}`))
  return columns.join('  ').trimEnd()
}
