/** `get`: downloads a file or folder, verifies it, and restores its symbolic links, modes and times. */

import { lstatSync, realpathSync } from 'node:fs'
import { join, posix, resolve, sep } from 'node:path'
import { errorCode } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, encodeJson, parseContentAddress, shareIdIn, TransportError } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import type { Command } from '../command.ts'
import { atFlag, contentOperand, IN_TREE, readAddressAt } from '../content/address.ts'
import { Download } from '../content/download.ts'
import { quoted, requireSpace } from '../content/files.ts'
import { fetchTar, receivedLink } from '../content/received-share.ts'
import { TarWalk } from '../content/tar-walk.ts'
import { ConflictError, Target } from '../content/target.ts'
import { BadContentError, type EntryNode } from '../content/unixfs.ts'
import { Unpacker } from '../content/unpacker.ts'
import { type Visitor, walk } from '../content/walk.ts'
import { type Context, jsonIndentSpaces } from '../context.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { openBar } from '../progress.ts'

/**
 * If a file is in the way, a smaller download than this is discarded, which leaves the target exactly as it was.
 * A larger one is kept for the attempt with `--force`.
 */
const WORTH_KEEPING_BYTES = 16 * 1024 * 1024

export const command: Command = {
  examples: [
    'get $CID --output photos',
    'get blog/images/logo.png',
    'get blog --output site --force',
    'get /photos/2026'
  ],
  options: {
    output: {
      alias: 'o',
      type: 'string',
      describe: 'The file or folder to write. By default the last part of the argument, in the current folder'
    },
    ...atFlag,
    force: { type: 'boolean', describe: 'Replace files and symbolic links that are in the way' },
    'ignore-space': { type: 'boolean', describe: 'Download even if the disk seems to have too little free space' },
    quiet: { alias: 'q', type: 'boolean', describe: 'Show no progress and no summary' }
  },
  operands: contentOperand,
  run: async (args, context) => {
    const text = args.operands[0]!
    if (args.has('output') && args.text('output') === '') throw new CtlError('option --output is empty')
    const link = await receivedLink(args, context)
    const address = link ?? (await readAddressAt(args, context))
    try {
      await using stack = new AsyncDisposableStack()
      const source =
        typeof address === 'string'
          ? storedSource(stack.use(await Download.open(address, context)), nameOf(args, address), context)
          : await receivedSource(stack.use(new TarWalk(fetchTar(address, args, context))))
      const path = targetPath(args.text('output'), source.name, source.root.type === 'folder')
      const target = new Target(path, source.root, args.flag('force'))
      const counts = await unpack(
        source,
        target,
        { quiet: args.flag('quiet'), checksSpace: !args.flag('ignore-space') },
        context
      )
      if (context.json || !args.flag('quiet')) await printSummary(source.cid, path, counts, context)
      const { reasons, count } = target.missing
      for (const reason of reasons) await context.warn(reason)
      if (count > 0)
        throw new CtlError(`${counted(count, 'path')} could not be saved as stored. Everything else was saved`, {
          exitCode: exitCodes.incomplete
        })
    } catch (cause) {
      if (cause instanceof ApiError || cause instanceof TransportError || cause instanceof CtlError) throw cause
      const isFull = errorCode(cause) === 'ENOSPC' || errorCode(cause) === 'EDQUOT'
      throw new CtlError(isFull ? 'the disk is full' : printable(errorMessage(cause)), {
        doing: `getting ${printable(text)}`,
        cause
      })
    }
  }
}

/** The blocks from a peer, or the archive of somebody else's share. */
interface Source {
  /** The default name of the download. */
  readonly name: string
  readonly root: EntryNode
  /** A share tells neither its CID nor the size of a folder. */
  readonly cid?: string
  readonly size?: Pick<Download, 'declaredBytes' | 'leastEntries'>
  walk(visitor: Visitor): Promise<void>
}

const storedSource = (download: Download, name: string, { signal }: Context): Source => ({
  name,
  root: download.root,
  cid: String(download.cid),
  size: download,
  walk: (visitor) => walk(download, visitor, signal)
})

async function receivedSource(tar: TarWalk): Promise<Source> {
  const root = await tar.readRoot()
  const name = root.names[0]!
  // The sender chooses this name, so it must not be `..`, or a file such as `.profile`.
  return { name: name.replace(/^\./, '_'), root: root.node, walk: (visitor) => tar.walk(root, visitor) }
}

function nameOf(args: Arguments, address: string): string {
  const text = args.operands[0]!
  // The link of a shared file ends in its name, which `address` lacks.
  const named = !IN_TREE.test(text) && shareIdIn(text) ? parseContentAddress(text) : address
  // A bare label names the download, which is easier to read than the key behind it.
  return /^\w[\w.-]*\/*$/.test(text)
    ? text.replace(/\/+$/, '')
    : (args.has('at') && posix.basename(posix.normalize(text))) || posix.basename(named)
}

/**
 * Returns the absolute path to write. A file is put into `output` if that is a folder, or ends with a slash. As in
 * other programs, a slash at the end also makes a symbolic link stand for the folder that it points to.
 */
function targetPath(output: string, name: string, isFolder: boolean): string {
  const isBelow = output === '' || !isFolder
  const exists = output !== '' && lstatSync(output, { throwIfNoEntry: false })?.isDirectory() === true
  const hasSlash = output.endsWith('/') || output.endsWith(sep)
  if (!isBelow || (output !== '' && !exists && !hasSlash))
    return exists && /(?:^|[/\\])\.{0,2}$/.test(output) ? realpathSync.native(output) : resolve(output)
  if (name.includes(sep) || name.includes('\0')) throw new CtlError(`${quoted(name)} is not a file name. Use --output`)
  return resolve(join(output, name))
}

async function unpack(
  source: Source,
  target: Target,
  { quiet, checksSpace }: { readonly quiet: boolean; readonly checksSpace: boolean },
  context: Context
): Promise<Counts> {
  const { signal } = context
  let counts: Counts | undefined
  try {
    const total = source.size?.declaredBytes ?? (source.root.size || undefined)
    // What an earlier attempt has saved is not known yet. Large files are also checked one by one.
    if (checksSpace && source.size && source.root.type === 'folder' && !target.isContinued)
      requireSpace(target.workFolder, source.size.declaredBytes, 'the folder', source.size.leastEntries)
    const bar = quiet || total === undefined ? undefined : await openBar(context, total)
    try {
      await using unpacker = new Unpacker(target, (bytes) => bar?.update(bytes), checksSpace)
      counts = unpacker.counts
      await source.walk(unpacker)
      await unpacker.finish()
    } finally {
      bar?.clear()
    }
    await target.finish(signal)
    return counts
  } catch (error) {
    const isSmall = !target.isContinued && (counts?.bytes ?? 0) < WORTH_KEEPING_BYTES
    const keep = !(
      error instanceof BadContentError ||
      (isSmall && (error instanceof ConflictError || counts === undefined))
    )
    try {
      target.abandon(keep)
    } catch {
      // The first error is the one to report. The next attempt takes over whatever is left.
    }
    if (keep)
      await context.warn(`the download is unfinished. It is kept in ${quoted(target.workFolder)} for the next attempt`)
    throw error
  }
}

type Counts = Unpacker['counts']

async function printSummary(
  cid: string | undefined,
  path: string,
  counts: Counts,
  { io, json }: Context
): Promise<void> {
  const { file: files, folder: folders, symlink: symlinks, bytes, reusedBytes } = counts
  const result = { ...(cid !== undefined && { cid }), path, files, folders, symlinks, bytes, reused_bytes: reusedBytes }
  const reused = reusedBytes > 0 ? `, of which ${formatBytes(reusedBytes)} from an earlier attempt` : ''
  const line = `saved ${printable(path)}: ${counted(files, 'file')}, ${formatBytes(bytes)}${reused}`
  await io.writeOut(`${json ? encodeJson(result, jsonIndentSpaces) : line}\n`)
}
