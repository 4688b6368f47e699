/** `get`: downloads a file or folder, verifies it, and restores its symbolic links, modes and times. */

import { lstatSync, realpathSync } from 'node:fs'
import { join, posix, resolve, sep } from 'node:path'
import { errorCode } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, encodeJson, parseContentAddress, shareIdIn, TransportError } from '@quorate/client'
import type { Command } from '../command.ts'
import { atFlag, contentOperand, IN_TREE, readAddressAt } from '../content/address.ts'
import { Download } from '../content/download.ts'
import { quoted, requireSpace } from '../content/files.ts'
import { ConflictError, Target } from '../content/target.ts'
import { BadContentError } from '../content/unixfs.ts'
import { Unpacker } from '../content/unpacker.ts'
import { walk } from '../content/walk.ts'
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
    const address = await readAddressAt(args, context)
    // The link of a shared file ends in its name, which `address` lacks.
    const named = !IN_TREE.test(text) && shareIdIn(text) ? parseContentAddress(text) : address
    // A bare label names the download, which is easier to read than the key behind it.
    const name = /^\w[\w.-]*\/*$/.test(text)
      ? text.replace(/\/+$/, '')
      : (args.has('at') && posix.basename(posix.normalize(text))) || posix.basename(named)
    try {
      await using download = await Download.open(address, context)
      const path = targetPath(args.text('output'), name, download.root.type === 'folder')
      const target = new Target(path, download.root, args.flag('force'))
      const counts = await unpack(
        download,
        target,
        { quiet: args.flag('quiet'), checksSpace: !args.flag('ignore-space') },
        context
      )
      if (context.json || !args.flag('quiet')) await printSummary(String(download.cid), path, counts, context)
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
  download: Download,
  target: Target,
  { quiet, checksSpace }: { readonly quiet: boolean; readonly checksSpace: boolean },
  context: Context
): Promise<Counts> {
  const { signal } = context
  let counts: Counts | undefined
  try {
    const total = download.declaredBytes
    // What an earlier attempt has saved is not known yet. Large files are also checked one by one.
    if (checksSpace && download.root.type === 'folder' && !target.isContinued)
      requireSpace(target.workFolder, total, 'the folder', download.leastEntries)
    const bar = quiet ? undefined : await openBar(context, total)
    try {
      await using unpacker = new Unpacker(target, (bytes) => bar?.update(bytes), checksSpace)
      counts = unpacker.counts
      await walk(download, unpacker, signal)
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

async function printSummary(cid: string, path: string, counts: Counts, { io, json }: Context): Promise<void> {
  const { file: files, folder: folders, symlink: symlinks, bytes, reusedBytes } = counts
  const result = { cid, path, files, folders, symlinks, bytes, reused_bytes: reusedBytes }
  const reused = reusedBytes > 0 ? `, of which ${formatBytes(reusedBytes)} from an earlier attempt` : ''
  const line = `saved ${printable(path)}: ${counted(files, 'file')}, ${formatBytes(bytes)}${reused}`
  await io.writeOut(`${json ? encodeJson(result, jsonIndentSpaces) : line}\n`)
}
