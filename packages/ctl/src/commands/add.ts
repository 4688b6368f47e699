/** `add`: uploads files and directories, and pins their root. */

import { parseSize } from '@quorate/base/format-bytes'
import {
  type AddedOutput,
  type AddOptions,
  addDefaultsOf,
  addedOutputCodec,
  addedOutputsCodec,
  describeShortfall,
  mayNeedSmallerParts,
  missedMinimum,
  parseTreePath,
  refusesExtendedOptions,
  usesRawLeaves
} from '@quorate/client'
import type { Options } from 'yargs'
import type { Arguments } from '../arguments.ts'
import { choosesAttributes, WITH_TIMES } from '../attribute-flags.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { excludeFlags, readExclusions } from '../exclusions.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'
import { layoutAdded, printable } from '../layout.ts'
import { lockFlag } from '../lock-flag.ts'
import { parseMtime } from '../moments.ts'
import { pinFlags, readPinFlags, readWaitTimeout, requirePrivate, waitFlags, waitForCopies } from '../pin-flags.ts'
import { openBar, type ProgressBar } from '../progress.ts'
import { repeatUpload } from '../repeat-upload.ts'
import { refusePinnedSecrets, refuseSecretsInPublicTree, secretFlags } from '../secrets.ts'
import { SkippedFiles } from '../skipped-files.ts'
import { isOpenFile, isUrl, measureSources, nameOf, openSources } from '../sources.ts'

const defaultHash = 'sha2-256'
/** Up to this much content goes to the peer as it is. One request is then faster than loading the importer. */
const ONE_REQUEST_BYTES = 512 * 1024

const extendedShapeFlags: Record<string, Options> = {
  inline: { type: 'boolean', describe: 'Put small blocks into their CIDs' },
  'inline-limit': { type: 'string', describe: 'With --inline: the largest such block, up to 128 bytes. Default: 32' },
  'max-file-links': { type: 'string', describe: 'Links of a node in a file. Without a profile: 174' },
  'max-directory-links': { type: 'string', describe: 'Shard the directories that have more entries' },
  'max-hamt-fanout': { type: 'string', describe: 'Links of a shard of a directory. Default: 256' },
  'empty-dirs': { type: 'boolean', describe: 'Include empty directories, unless it is --empty-dirs=false' },
  preserve: { alias: 'a', type: 'boolean', describe: 'Both --preserve-mode and --preserve-mtime' },
  'preserve-mode': { type: 'boolean', describe: 'Store the permissions of each file and directory' },
  'preserve-mtime': { type: 'boolean', describe: 'Store the modification time of each entry' },
  mode: { type: 'string', describe: 'Store these octal permissions, such as 644, with all entries' },
  mtime: {
    type: 'string',
    describe: 'Store this modification time with all entries: seconds since 1970, or "2026-01-31 14:00"'
  },
  'mtime-nsecs': { type: 'string', describe: 'With --mtime: its nanoseconds' }
}

/** Options that IPFS Cluster does not support. It rejects any request that uses one of them. */
const extendedFlags: Record<string, Options> = {
  'only-hash': { type: 'boolean', describe: 'Only compute the CIDs. Nothing is stored or pinned' },
  ...extendedShapeFlags
}

/** The options that determine the CIDs of files and folders. `sync` has them too. */
export const shapeFlags: Record<string, Options> = {
  layout: { type: 'string', default: '', describe: 'Layout of the DAG: balanced or trickle' },
  chunker: {
    alias: 's',
    type: 'string',
    default: '',
    describe: 'size-<bytes> or rabin-<min>-<avg>-<max>. Without a profile: size-262144'
  },
  'raw-leaves': { type: 'boolean', describe: 'Store file content in raw blocks. Implied by --cid-version 1' },
  'cid-version': { type: 'string', default: '', describe: '0 or 1. Without a profile: 0' },
  profile: { type: 'string', default: '', describe: 'unixfs-v1-2025 gives the CIDs of that profile of IPIP-499' },
  hash: {
    type: 'string',
    default: defaultHash,
    describe: 'Hash function. All except sha2-256 imply --cid-version 1'
  },
  ...extendedShapeFlags
}

/** Whether `add` stores times unasked. It does for files that only a tree gets, because WebDAV clients rely on them. */
const addsTimes = (args: Arguments): boolean =>
  args.has('to-files') && args.flag('no-pin') && args.text('format') !== 'car' && !choosesAttributes(args)

/** @throws {CtlError} if an option in `shapeFlags` is invalid */
export function readShapeFlags(args: Arguments): Partial<AddOptions> {
  const hash = args.text('hash').toLowerCase()
  const profile = args.text('profile') ? args.choice('profile', ['unixfs-v0-2015', 'unixfs-v1-2025']) : undefined
  const defaults = addDefaultsOf(profile)
  const askedVersion = args.text('cid-version') === '' ? defaults.cidVersion : args.integer('cid-version')
  // Version 0 CIDs support only SHA2-256.
  const cidVersion = hash === defaultHash ? askedVersion : 1
  if (cidVersion !== 0 && cidVersion !== 1) throw new CtlError(`option --cid-version must be 0 or 1, not ${cidVersion}`)
  const layout = args.choice('layout', ['balanced', 'trickle'], 'balanced')
  const extended = readExtendedFlags(args)
  return {
    ...extended,
    layout,
    profile,
    chunker: withPlainSizes(args.text('chunker')) || defaults.chunker,
    hash,
    cidVersion,
    rawLeaves: args.flag('raw-leaves') || usesRawLeaves({ ...extended, profile, cidVersion })
  }
}

/**
 * Converts the command-line options to the options of the add request.
 *
 * @throws {CtlError} if an option is invalid
 */
function readAddFlags(args: Arguments): Partial<AddOptions> {
  const shape = { ...readShapeFlags(args), ...(addsTimes(args) && WITH_TIMES) }
  const format = args.choice('format', ['unixfs', 'car'], 'unixfs')
  const wrapWithDirectory = args.flag('wrap-with-directory') || (args.operands.length > 1 && !args.has('to-files'))
  if (format === 'car' && wrapWithDirectory) throw new CtlError('a CAR file cannot be wrapped with a directory')
  if (args.flag('partial') && (format !== 'car' || args.flag('shard')))
    throw new CtlError('option --partial needs --format car, and cannot be combined with --shard')
  return {
    ...readPinFlags(args),
    // Standard input and pipes have no name that would mean anything.
    autoName: !args.has('name') && !args.operands.every(isOpenFile),
    ...shape,
    onlyHash: args.has('only-hash') ? args.flag('only-hash') : undefined,
    format,
    local: args.flag('local'),
    // The command judges the copies itself, after it has printed the CID.
    allowFewerCopies: true,
    recursive: args.flag('recursive'),
    hidden: args.flag('hidden'),
    wrapWithDirectory,
    streamChannels: !args.flag('no-stream'),
    noPin: args.flag('no-pin'),
    ...(args.flag('shard') ? { shard: true, shardSizeBytes: args.size('shard-size') } : {})
  }
}

/** Rewrites the sizes in a chunker such as `size-1MiB` as numbers of bytes, because peers accept only those. */
const withPlainSizes = (chunker: string): string =>
  chunker.replace(/(?<=[-:])[\d.]+ ?[a-z]+(?=-|$)/gi, (size) => String(parseSize(size) ?? size))

/** Reads the options in `extendedShapeFlags`. An option that was not given is left undefined. */
function readExtendedFlags(args: Arguments): Partial<AddOptions> {
  const flag = (name: string) => (args.has(name) ? args.flag(name) : undefined)
  const integer = (name: string) => (args.has(name) ? args.integer(name) : undefined)
  const mode = args.text('mode')
  if (!/^0?[0-7]{0,3}$/.test(mode)) throw new CtlError(`option --mode must be an octal number up to 777, not ${mode}`)
  return {
    inline: flag('inline'),
    inlineLimitBytes: args.has('inline-limit') ? args.size('inline-limit') : undefined,
    maxFileLinks: integer('max-file-links'),
    maxDirectoryLinks: integer('max-directory-links'),
    maxHamtFanout: integer('max-hamt-fanout'),
    emptyDirs: flag('empty-dirs'),
    preserveMode: flag('preserve-mode') ?? flag('preserve'),
    preserveMtime: flag('preserve-mtime') ?? flag('preserve'),
    fileMode: mode === '' ? undefined : Number.parseInt(mode, 8),
    mtime: args.has('mtime') ? args.parsed('mtime', parseMtime) : undefined,
    mtimeNsecs: integer('mtime-nsecs')
  }
}

export const command: Command = {
  examples: [
    'add photo.jpg',
    'add -r --name holiday ./photos',
    'add --expire-in 7d draft.pdf',
    'add -r --no-pin --to-files /albums/ ./photos'
  ],
  options: {
    recursive: { alias: 'r', type: 'boolean', describe: 'Add directories with their contents' },
    quiet: { alias: 'q', type: 'boolean', describe: 'Print only CIDs' },
    quieter: { alias: 'Q', type: 'boolean', describe: 'Print only the CID of the root' },
    'no-stream': { type: 'boolean', describe: 'Print the results only at the end' },
    local: { type: 'boolean', describe: 'Prefer this peer for a copy' },
    ...pinFlags,
    name: {
      alias: 'n',
      type: 'string',
      describe: 'Name of the pin. Default: the name that it has, or that of the file or folder'
    },
    'no-pin': { type: 'boolean', describe: 'Store the blocks without pinning them' },
    'to-files': {
      type: 'string',
      describe: 'Also put it at this path in the tree, or into this folder if the path ends with a slash. See --no-pin'
    },
    ...lockFlag,
    wait: { type: 'boolean', describe: 'Wait until enough peers have pinned the content' },
    'allow-fewer-copies': { type: 'boolean', describe: 'Succeed even with fewer copies than the minimum' },
    'wait-timeout': waitFlags['wait-timeout'] as object,
    'wrap-with-directory': { alias: 'w', type: 'boolean', describe: 'Wrap the added files in a directory' },
    format: { type: 'string', default: 'unixfs', describe: 'unixfs for files, or car for the blocks of a CAR file' },
    partial: { type: 'boolean', describe: 'With --format car: expect that the file has only a part of its DAG' },
    hidden: { alias: 'H', type: 'boolean', describe: 'Include hidden files in directories' },
    ...excludeFlags,
    ...secretFlags,
    ...shapeFlags,
    ...extendedFlags,
    shard: {
      type: 'boolean',
      describe: 'Spread the content over several peers, because it is too large for one. Needs --replication-max'
    },
    'shard-size': {
      type: 'string',
      default: '104857600',
      describe: 'With --shard: how much content stays together, such as 100MiB'
    },
    progress: {
      alias: 'p',
      type: 'boolean',
      describe: 'Show the progress on standard error. This is the default unless --quiet is given'
    }
  },
  operands: { usage: '<path>…', min: 1, max: Number.POSITIVE_INFINITY },
  run: async (args, context) => {
    const options = readAddFlags(args)
    const toFiles = args.has('to-files') ? args.parsed('to-files', parseTreePath) : undefined
    const breakLocks = args.flag('break-locks')
    if (breakLocks && toFiles === undefined) throw new CtlError('option --break-locks needs --to-files')
    const waits = args.flag('wait')
    const timeoutMs = readWaitTimeout(args)
    const unpinned = ['no-pin', 'only-hash'].find((name) => args.flag(name))
    if (waits && unpinned !== undefined)
      throw new CtlError(`--wait cannot be combined with --${unpinned}, because there is no pin to wait for`)
    const withStats = options.preserveMode === true || options.preserveMtime === true
    const excludes = await readExclusions(args, args.operands)
    if (excludes && options.format === 'car') throw new CtlError('files cannot be excluded from a CAR file')
    const walk = {
      recursive: args.flag('recursive'),
      hidden: args.flag('hidden'),
      withStats,
      excludes,
      signal: context.signal
    }
    // Check all paths before the upload starts, so that a missing path does not leave an incomplete upload behind.
    const [skipped, secrets] = [new SkippedFiles(), []]
    const totalBytes = await measureSources(
      args.operands,
      { ...walk, skipped, secrets },
      showsProgress(args) ? undefined : ONE_REQUEST_BYTES
    )
    const pinsUnasked = toFiles !== undefined && unpinned === undefined && options.private === undefined
    if (pinsUnasked && !(await context.client.files.status({ signal: context.signal })).isPublic)
      throw new CtlError(
        'the tree is private, but the pin of this upload would publish it. Add --no-pin, --private or --public'
      )
    if (options.onlyHash !== true && !args.flag('allow-secrets')) {
      if (toFiles !== undefined) await refuseSecretsInPublicTree(context, secrets)
      const isOnlyInTree = toFiles !== undefined && options.noPin === true
      if (options.private !== true && !isOnlyInTree) await refusePinnedSecrets(context, secrets)
    }
    await skipped.warn(context)
    const bar = showsProgress(args) ? await openBar(context, totalBytes) : undefined
    let root: AddedOutput | undefined
    try {
      const { client, signal } = context
      const call = { signal, onUpload: (sentBytes: number) => bar?.update(sentBytes) }
      async function* upload(isRepeat: boolean): AsyncGenerator<AddedOutput | 'again'> {
        const open = (how?: { reusesBuffers: boolean }) => openSources(args.operands, walk, { ...how, isRepeat })
        if (toFiles !== undefined) {
          // Standard input and URLs have no time of their own.
          const now = addsTimes(args) && { mtime: Math.floor(Date.now() / 1000) }
          const sources = open().map((source) => ({ ...now, ...source }))
          return yield* client.files.add(toFiles, sources, { ...options, parents: true, breakLocks }, call)
        }
        if (!mayUseParts(args, options)) return yield* client.add(open(), options, call)
        const isSmall = totalBytes <= ONE_REQUEST_BYTES
        if (isSmall)
          try {
            return yield* client.add(open(), options, call)
          } catch (error) {
            if (!mayNeedSmallerParts(error)) throw error
            await context.warn(`${printable(errorMessage(error))}. Trying again`)
            yield 'again'
          }
        const { addInParts } = await import('../sync/add-in-parts.ts')
        const name = args.operands.map(nameOf).join(', ').slice(0, 256)
        const firstBytes = isSmall ? ONE_REQUEST_BYTES / 4 : undefined
        yield* addInParts(context, { open, options, name, onUpload: call.onUpload, firstBytes })
      }
      root = await printOutputs(args, context, repeatUpload(upload, !args.operands.some(isOpenFile), signal), bar)
    } catch (cause) {
      if (!refusesExtendedOptions(cause)) throw cause
      const given = Object.keys(extendedFlags)
        .filter((name) => args.has(name))
        .map((name) => `--${name}`)
      throw new CtlError(
        `the peer does not support ${given.join(', ')}, and has added nothing. It may be IPFS Cluster`,
        { cause }
      )
    } finally {
      bar?.clear()
    }
    if (root?.warning !== undefined) await context.warn(root.warning)
    const lacksBlocks = root?.shortfall?.lacksBlocks === true
    // Sharded content has no holders of its own to wait for. Its shards have had their time when the root is reported.
    const pin =
      waits && !lacksBlocks && root?.cid
        ? (await context.client.allocation(root.cid, { signal: context.signal })).pin
        : undefined
    const awaited = pin?.type === 'meta-pin' ? undefined : pin
    const failure = root && awaited === undefined && !args.flag('allow-fewer-copies') && missedMinimum(root)
    if (failure)
      throw new CtlError(`${printable(failure)}. See quorate-ctl doctor, or accept this with --allow-fewer-copies`, {
        exitCode: exitCodes.incomplete
      })
    if (lacksBlocks) {
      // There is nothing to wait for either, until another part completes the DAG.
      if (args.flag('partial')) return
      throw new CtlError(
        `${root?.shortfall?.causes[0]}. The uploaded blocks are kept for 7 days. If the file is one of several parts, add --partial`,
        { exitCode: exitCodes.incomplete }
      )
    }
    if (root?.shortfall !== undefined) {
      const advice = 'The content stays pinned, and the peers go on trying. See quorate-ctl doctor'
      await context.warn(`${printable(describeShortfall(root.shortfall))}. ${advice}`)
    }
    if (awaited !== undefined)
      await waitForCopies(context, awaited.cid, 'pinned', awaited.replicationFactorMin, timeoutMs)
    if (options.private === true && unpinned === undefined && root?.cid !== undefined)
      requirePrivate(pin ?? (await context.client.allocation(root.cid, { signal: context.signal })).pin)
  }
}

/**
 * Whether the command builds the blocks itself. It needs files that it can read again, in case the peer loses the
 * upload. `--timeout` limits each request, so it needs the whole upload in one.
 */
const mayUseParts = (args: Arguments, { format, shard, onlyHash }: Partial<AddOptions>): boolean =>
  format === 'unixfs' &&
  !shard &&
  !onlyHash &&
  Number(args.text('timeout')) === 0 &&
  !args.operands.some((path) => isUrl(path) || isOpenFile(path))

const showsProgress = (args: Arguments): boolean =>
  args.has('progress') ? args.flag('progress') : !args.flag('quiet') && !args.flag('quieter')

/**
 * Prints the added files and directories, according to `--quiet`, `--quieter` and `--no-stream`.
 *
 * @returns the last entry, which is the root
 */
async function printOutputs(
  args: Arguments,
  context: Context,
  outputs: AsyncIterable<AddedOutput>,
  bar: ProgressBar | undefined
): Promise<AddedOutput | undefined> {
  const quieter = args.flag('quieter')
  const layout = args.flag('quiet') || quieter ? (output: AddedOutput) => output.cid ?? '' : layoutAdded
  const collected: AddedOutput[] = []
  let last: AddedOutput | undefined
  for await (const output of outputs) {
    if (output.cid === undefined) continue
    last = output
    if (quieter) continue
    if (args.flag('no-stream')) collected.push(output)
    else {
      if (context.io.stdoutIsTty) bar?.clear()
      await context.print(addedOutputCodec, output, layout)
    }
  }
  bar?.clear()
  if (quieter && last !== undefined) await context.print(addedOutputCodec, last, layout)
  if (collected.length > 0) {
    await context.print(addedOutputsCodec, collected, (all) => all.map(layout).join('\n'))
  }
  return last
}
