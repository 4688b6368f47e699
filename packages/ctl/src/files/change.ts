/** The `files` commands that change the tree. Each prints the new root when the change has its copies. */

import {
  type FileCondition,
  type MkdirOptions,
  parseCid,
  parseFileMode,
  type TreeVersion,
  treeVersionCodec
} from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CtlError } from '../io.ts'
import { rereading } from '../local-file.ts'
import { lockFlag } from '../lock-flag.ts'
import { parseMtime } from '../moments.ts'
import { isRegularFile, readFile, readVerified } from '../sources.ts'
import { type FilesCommand, onePath, readBytes, readPath } from './operands.ts'

const twoPaths = { usage: '<source> <destination>', min: 2, max: 2 }
const parents = { alias: 'p', type: 'boolean', describe: 'Create missing parent folders' } as const
const ifCid = {
  'if-cid': {
    type: 'string',
    describe: 'Make the change only if the path has this CID, or with "none" does not exist'
  },
  ...lockFlag
} as const
const cidFlags = {
  'cid-version': { alias: 'cid-ver', type: 'string', describe: '0 or 1. Default: as in the parent folder' },
  hash: { type: 'string', describe: 'Hash function. It implies --cid-version 1' }
} as const

const printRoot = (context: Context, version: TreeVersion): Promise<void> =>
  context.print(treeVersionCodec, version, ({ root }) => root)

/** Reads `--if-cid` and `--break-locks`, and adds the signal. */
function callOf(args: Arguments, { signal }: Context): FileCondition & { readonly signal: AbortSignal } {
  const parse = (text: string): string => (text === 'none' ? text : parseCid(text))
  return {
    ifCid: args.has('if-cid') ? args.parsed('if-cid', parse) : undefined,
    breakLocks: args.flag('break-locks'),
    signal
  }
}

const readCreation = (args: Arguments): MkdirOptions => ({
  parents: args.flag('parents'),
  cidVersion: args.has('cid-version') ? (Number(args.choice('cid-version', ['0', '1'])) as 0 | 1) : undefined,
  hash: args.text('hash') || undefined
})

async function* firstBytes(content: AsyncIterable<Uint8Array>, count: number): AsyncGenerator<Uint8Array> {
  let left = count
  if (left === 0) return
  for await (const piece of content) {
    yield piece.subarray(0, left)
    left -= piece.length
    if (left <= 0) return
  }
}

async function write(args: Arguments, context: Context): Promise<void> {
  const [path, file = '-'] = args.operands
  const options = {
    ...readCreation(args),
    ...callOf(args, context),
    offset: readBytes(args, 'offset'),
    create: args.flag('create'),
    truncate: args.has('truncate') ? args.flag('truncate') : !args.has('offset'),
    rawLeaves: args.has('raw-leaves') ? args.flag('raw-leaves') : undefined
  }
  // With a time, a file of one block has a version 0 CID, and is no raw block.
  const choosesCid = options.rawLeaves === true || options.cidVersion === 1 || options.hash !== undefined
  if (choosesCid && args.flag('touch'))
    throw new CtlError('option --touch cannot be combined with --raw-leaves, --cid-version 1 or --hash')
  const touch = args.has('touch') ? args.flag('touch') : !choosesCid
  const count = readBytes(args, 'count') ?? Number.POSITIVE_INFINITY
  try {
    const { client, signal } = context
    const target = readPath(path)
    const isRegular = file !== '-' && isRegularFile(file)
    const contentOf = (isRepeat: boolean) =>
      isRegular
        ? readVerified(file, { signal, isRepeat, maxBytes: count })
        : firstBytes(file === '-' ? process.stdin : readFile(file), count)
    await printRoot(
      context,
      await rereading((isRepeat) => client.files.write(target, contentOf(isRepeat), { ...options, touch }), signal)
    )
  } finally {
    // After a refusal, a read that is still waiting for input would keep the process alive.
    if (file === '-') process.stdin.destroy()
  }
}

export const changeCommands: readonly FilesCommand[] = [
  {
    name: 'files write',
    describe: 'Write a local file, or standard input, into a file of the tree',
    examples: ['files write --create --parents /site/index.html index.html'],
    options: {
      create: { alias: 'e', type: 'boolean', describe: 'Create the file if it does not exist' },
      truncate: { alias: 't', type: 'boolean', describe: 'Empty the file first. This is the default without --offset' },
      parents,
      offset: {
        alias: 'o',
        type: 'string',
        describe: 'Begin to write at this byte, and keep the other bytes of the file'
      },
      count: { alias: 'n', type: 'string', describe: 'Write at most this many bytes' },
      touch: {
        type: 'boolean',
        describe: 'Store the current time. This is the default without --raw-leaves, --cid-version 1 and --hash'
      },
      'raw-leaves': { type: 'boolean', describe: 'Store new content in raw blocks' },
      ...cidFlags,
      ...ifCid
    },
    operands: { usage: '<path> [local file]', min: 1, max: 2 },
    run: write
  },
  {
    name: 'files mkdir',
    describe: 'Create a folder',
    examples: ['files mkdir -p /photos/2026'],
    options: {
      parents: { ...parents, describe: 'Create missing parent folders, and accept a folder that exists' },
      ...cidFlags,
      ...lockFlag
    },
    operands: onePath,
    run: async (args, context) => {
      const options = { ...readCreation(args), breakLocks: args.flag('break-locks'), signal: context.signal }
      await printRoot(context, await context.client.files.mkdir(readPath(args.operands[0]), options))
    }
  },
  {
    name: 'files cp',
    describe: 'Copy within the tree, or fetch an /ipfs/ or /ipns/ path into it',
    examples: ['files cp /ipfs/$CID /photos/cat.jpg', 'files cp -p /site /archive/2026/'],
    options: { parents, force: { type: 'boolean', describe: 'Replace a file at the destination' }, ...ifCid },
    operands: twoPaths,
    run: async (args, context) => {
      const [from, to] = args.operands.map((text) => readPath(text))
      const overwrite = args.flag('force') ? 'file' : undefined
      const options = { parents: args.flag('parents'), overwrite, ...callOf(args, context) } as const
      await printRoot(context, await context.client.files.cp(from!, to!, options))
    }
  },
  {
    name: 'files mv',
    describe: 'Move or rename a file or folder',
    examples: ['files mv /draft.txt /docs/final.txt'],
    options: {
      'no-clobber': {
        alias: 'n',
        type: 'boolean',
        describe: 'Fail if the destination exists, instead of replacing a file'
      },
      'if-cid': { type: 'string', describe: 'Make the change only if the source has this CID' },
      ...lockFlag
    },
    operands: twoPaths,
    run: async (args, context) => {
      const [from, to] = args.operands.map((text) => readPath(text))
      const options = { noClobber: args.flag('no-clobber'), ...callOf(args, context) }
      await printRoot(context, await context.client.files.mv(from!, to!, options))
    }
  },
  {
    name: 'files rm',
    describe: 'Remove files or folders. They stay in the history until they expire or are purged',
    examples: ['files rm /draft.txt', 'files rm -r /photos/2019'],
    options: {
      recursive: { alias: 'r', type: 'boolean', describe: 'Remove folders with their contents' },
      force: { type: 'boolean', describe: 'Like --recursive, and accept a path that does not exist' },
      ...ifCid
    },
    operands: { usage: '<path>…', min: 1, max: Number.POSITIVE_INFINITY },
    run: async (args, context) => {
      const options = { recursive: args.flag('recursive'), force: args.flag('force'), ...callOf(args, context) }
      for (const path of args.operands.map((text) => readPath(text)))
        await printRoot(context, await context.client.files.rm(path, options))
    }
  },
  {
    name: 'files chmod',
    describe: 'Store permissions with a file or folder',
    examples: ['files chmod 755 /bin/start.sh'],
    options: ifCid,
    operands: { usage: '<octal mode> <path>', min: 2, max: 2 },
    run: async (args, context) => {
      const [mode, path] = [parseOption('mode', args.operands[0]!, parseFileMode), readPath(args.operands[1])]
      await printRoot(context, await context.client.files.chmod(path, mode, callOf(args, context)))
    }
  },
  {
    name: 'files touch',
    describe: 'Store a modification time with a file or folder',
    examples: ['files touch /notes.txt', 'files touch --mtime 1767225600 /notes.txt'],
    options: {
      mtime: { type: 'string', describe: 'Seconds since 1970, or a time such as "2026-01-31 14:00". Default: now' },
      'mtime-nsecs': { type: 'string', describe: 'With --mtime: its nanoseconds' },
      ...ifCid
    },
    operands: onePath,
    run: async (args, context) => {
      if (args.has('mtime') && args.text('mtime') === '') throw new CtlError('option --mtime is empty')
      const options = {
        mtime: args.has('mtime') ? args.parsed('mtime', parseMtime) : undefined,
        mtimeNsecs: args.has('mtime-nsecs') ? args.integer('mtime-nsecs') : undefined,
        ...callOf(args, context)
      }
      await printRoot(context, await context.client.files.touch(readPath(args.operands[0]), options))
    }
  }
]
