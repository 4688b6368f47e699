/** The `files` commands that read the tree. Their text output has the same layout as in `ipfs files`. */

import { type ContentEntry, contentEntryCodec, type FileStat, fileStatCodec, formatTime } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import { locateInTree, pagesOf, printBytes } from '../content/address.ts'
import type { Context } from '../context.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'
import { type FilesCommand, onePath, pathOrRoot, readBytes, readPath } from './operands.ts'

function layoutEntry({ name, cid, type, size }: ContentEntry, isLong: boolean): string {
  if (!isLong) return printable(name)
  return type === 'directory' ? `${printable(name)}/\t${cid}\t0` : `${printable(name)}\t${cid}\t${size}`
}

async function list(args: Arguments, context: Context): Promise<void> {
  const layout = (entry: ContentEntry): string => layoutEntry(entry, args.flag('long'))
  const print = async (entries: readonly ContentEntry[]): Promise<void> => {
    if (context.json) for (const entry of entries) await context.print(contentEntryCodec, entry, layout)
    else if (entries.length > 0) await context.io.writeOut(`${entries.map(layout).join('\n')}\n`)
  }
  const { path } = await locateInTree(readPath(args.operands[0]), context)
  const all: ContentEntry[] = []
  for await (const entries of pagesOf(path, context))
    if (args.flag('U')) await print(entries)
    else all.push(...entries)
  await print(all.sort((a, b) => (a.name < b.name ? -1 : 1)))
}

const STAT_FORMAT = '<hash>\nSize: <size>\nCumulativeSize: <cumulsize>\nChildBlocks: <childs>\nType: <type>'

function layoutStat(stat: FileStat, format: string): string {
  const { cid, type, size, cumulativeSize, childBlocks, mode, mtime, mtimeNsecs = 0 } = stat
  const isDate = mtime !== undefined && mtime > -6e10 && mtime < 2e11
  const values: Readonly<Record<string, string | number | undefined>> = {
    '<hash>': cid,
    '<size>': type === 'directory' ? 0 : size,
    '<cumulsize>': cumulativeSize,
    '<childs>': childBlocks,
    '<type>': type,
    '<mode-octal>': mode === undefined ? undefined : (mode & 0o7777).toString(8).padStart(4, '0'),
    '<mtime>': isDate ? formatTime(mtime * 1000) : mtime,
    '<mtime-secs>': mtime,
    '<mtime-nsecs>': mtime === undefined ? undefined : mtimeNsecs
  }
  return format.replace(/<[a-z-]+>/g, (word) => {
    if (word in values) return String(values[word] ?? 'not set')
    throw new CtlError(`option --format has ${word}, which is none of ${Object.keys(values).join(' ')}`)
  })
}

async function stat(args: Arguments, { client, signal, json, print }: Context): Promise<void> {
  const [format, other] = [
    args.flag('hash') && '<hash>',
    args.flag('size') && '<cumulsize>',
    args.has('format') && args.text('format')
  ].filter((given) => given !== false)
  if (other !== undefined || (json && format !== undefined))
    throw new CtlError('give only one of --hash, --size, --format and --encoding json')
  const found = await client.files.stat(readPath(args.operands[0]), { signal })
  await print(fileStatCodec, found, () =>
    layoutStat(found, format ?? `${STAT_FORMAT}\nMode: <mode-octal>\nMtime: <mtime>`)
  )
}

async function read(args: Arguments, context: Context): Promise<void> {
  const [asked, offset = 0, count] = [readPath(args.operands[0]), readBytes(args, 'offset'), readBytes(args, 'count')]
  await printBytes(asked, context, async (write) => {
    const { path, entry } = await locateInTree(asked, context)
    if (entry.type !== 'file') throw new Error(`it is not a file, but has the type ${entry.type}`)
    if (offset > entry.size) throw new Error(`the offset ${offset} is past its end at ${entry.size}`)
    const length = Math.min(count ?? entry.size, entry.size - offset)
    if (length === 0) return
    for await (const piece of context.client.content.read(path, { offset, length, signal: context.signal }))
      await write(piece)
  })
}

export const readCommands: readonly FilesCommand[] = [
  {
    name: 'files ls',
    describe: 'List a folder of the tree',
    examples: ['files ls', 'files ls -l /photos'],
    options: {
      long: { alias: 'l', type: 'boolean', describe: 'Also show the CID and the size' },
      U: { type: 'boolean', describe: 'Do not sort, and print the entries as they arrive' }
    },
    operands: pathOrRoot,
    run: list
  },
  {
    name: 'files stat',
    describe: 'Show the CID, the size and the type of a path',
    examples: ['files stat /photos', 'files stat --hash /'],
    options: {
      hash: { type: 'boolean', describe: 'Print only the CID' },
      size: { type: 'boolean', describe: 'Print only the cumulative size' },
      format: {
        type: 'string',
        describe:
          'A text with <hash> <size> <cumulsize> <childs> <type> <mode-octal> <mtime> <mtime-secs> <mtime-nsecs>'
      }
    },
    operands: onePath,
    run: stat
  },
  {
    name: 'files read',
    describe: 'Print a file, or a part of it',
    examples: ['files read /notes.txt', 'files read --offset 1MiB --count 512 /disk.img'],
    options: {
      offset: { alias: 'o', type: 'string', describe: 'Begin to read at this byte' },
      count: { alias: 'n', type: 'string', describe: 'Read at most this many bytes' }
    },
    operands: onePath,
    run: read
  },
  {
    name: 'files flush',
    describe: 'Print the CID of a path. Every change is already stored',
    examples: ['files flush'],
    operands: pathOrRoot,
    run: async ({ operands }, { client, signal, print }) =>
      await print(fileStatCodec, await client.files.stat(readPath(operands[0]), { signal }), ({ cid }) => cid)
  }
]
