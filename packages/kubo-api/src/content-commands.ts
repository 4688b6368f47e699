/**
 * Implements the commands that read files from the embedded node: `cat`, `get`, `resolve`, `files/stat` and
 * `files/read`.
 */

import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { BadRequestError } from '@quorate/client/api'
import { tarFile } from '@quorate/gateway'
import type { IpfsConnector } from '@quorate/ipfs'
import { type ContentRange, contentOf, type OpenFile, UnixFsBlock } from '@quorate/ipfs/dag'
import { bases } from 'multiformats/basics'
import type { CID } from 'multiformats/cid'
import { type BytesAnswer, type CommandParts, type Commands, command, FOR_READERS, type ProxyCall } from './commands.ts'
import { flag, integer, noEffect } from './options.ts'
import { blocksOf, entryOf, ipfsPath, resolveWithRest, withoutScheme } from './reading.ts'
import { noteStated } from './stated-entries.ts'
import { isContentPath, isValidContentPath, locate, NOT_EXIST } from './tree-paths.ts'
import { walkMembers } from './walk-members.ts'

const CAT_OPTIONS = { 'offset|o': integer(0), 'length|l': integer(), 'progress|p': noEffect }
const GET_OPTIONS = {
  'output|o': noEffect,
  'archive|a': flag(false),
  'compress|C': flag(false),
  'compression-level|l': integer(),
  'progress|p': noEffect
}
/**
 * The two DHT options have no effect here. Kubo uses them only for non-recursive name resolution, which is not
 * supported.
 */
const RESOLVE_OPTIONS = { 'recursive|r': flag(true), 'dht-record-count|dhtrc': noEffect, 'dht-timeout|dhtt': noEffect }
const FILES_STAT_OPTIONS = {
  format: noEffect,
  hash: noEffect,
  size: noEffect,
  'with-local': flag(false),
  'flush|f': noEffect
}
const FILES_READ_OPTIONS = { 'offset|o': integer(0), 'count|n': integer(), 'flush|f': noEffect }

export function contentCommands(parts: CommandParts): Commands {
  const { peer, connector } = parts
  return {
    cat: command({
      ...FOR_READERS,
      args: ['ipfs-path...'],
      readsStdin: true,
      answersBytes: true,
      options: CAT_OPTIONS,
      run: (call) => concatenate(connector, call, call.args, call.options.offset, call.options.length)
    }),
    get: command({
      ...FOR_READERS,
      args: ['ipfs-path'],
      readsStdin: true,
      answersBytes: true,
      options: GET_OPTIONS,
      async run(call) {
        const { archive, compress, 'compression-level': level } = call.options
        const { signal } = call
        if (compress && level !== undefined && (level < 1 || level > 9))
          throw new BadRequestError(`compression level must be between 1 and 9, not ${level}`)
        const path = ipfsPath(call.args[0]!)
        const entry = await entryOf(connector, call, path)
        // With `--compress` but without `--archive`, a single file is sent as plain gzip, without a TAR archive.
        const isPlain = compress && !archive && entry.type === 'file'
        const name = withoutScheme(call.args[0]!)
          .split('/')
          .findLast((part) => part !== '')!
        const bytes = isPlain
          ? contentOf(entry)
          : tarFile(entry, /^\.\.?$/.test(name) ? path.split('/').at(-1)! : name, blocksOf(connector, call), signal)
        return { bytes: compress ? gzipped(bytes, level, signal) : bytes }
      }
    }),
    resolve: command({
      ...FOR_READERS,
      args: ['name'],
      readsStdin: true,
      options: RESOLVE_OPTIONS,
      async run(call) {
        const path = withoutScheme(call.args[0]!)
        if (path.startsWith('/ipns/') && !call.options.recursive)
          throw new BadRequestError('--recursive=false is not supported: a name is followed to its end')
        const { cid, rest } = await resolveWithRest(connector, call, path)
        const text = call.query.has('cid-base') || path.startsWith('/ipns/') ? call.cidText(cid) : inBaseOf(path, cid)
        return { Path: [path.startsWith('/ipld/') ? '/ipld' : '/ipfs', text, ...rest].join('/').toWellFormed() }
      }
    }),
    'files/stat': command({
      ...FOR_READERS,
      args: ['path'],
      options: FILES_STAT_OPTIONS,
      async run(call) {
        const cid = await locate(parts, call, call.args[0]!, isContentPath)
        if (call.readsTree && !isContentPath(call.args[0]!)) noteStated(cid, call.owner, call.readsTree)
        const stat = new UnixFsBlock(cid, await blocksOf(connector, call).read(cid))
        const locality = { WithLocality: true, Local: true as true | undefined, SizeLocal: 0 }
        if (call.options['with-local'])
          for await (const { size } of walkMembers(peer, [cid], call, { readsAll: true })) {
            if (size === undefined) locality.Local = undefined
            else locality.SizeLocal += size
          }
        // The walk counts a repeated block only once, whereas the cumulative size counts every occurrence. Without this
        // correction, `ipfs` would show complete content as less than 100 % local.
        if (locality.Local) locality.SizeLocal = Math.max(locality.SizeLocal, stat.cumulativeSize)
        const mode = goMode(stat) || (stat.type === 'symlink' ? GO_SYMLINK + 0o777 : 0)
        return {
          Hash: call.cidText(cid),
          Size: stat.size,
          CumulativeSize: stat.cumulativeSize,
          Blocks: stat.links.linkCount,
          Type: stat.type === 'directory' ? 'directory' : 'file',
          ...(call.options['with-local'] && locality),
          Mtime: stat.mtime?.seconds || undefined,
          MtimeNsecs: stat.mtime?.nanoseconds || undefined,
          Mode: mode === 0 ? undefined : mode.toString(8).padStart(4, '0')
        }
      }
    }),
    'files/read': command({
      ...FOR_READERS,
      args: ['path'],
      answersBytes: true,
      options: FILES_READ_OPTIONS,
      async run(call) {
        const { offset, count } = call.options
        const path = call.args[0]!
        const found = await locate(parts, call, path, isValidContentPath, `${path}: ${NOT_EXIST}`)
        if (!isValidContentPath(path)) {
          const { type } = new UnixFsBlock(found, await blocksOf(connector, call).read(found))
          if (type !== 'file')
            throw new BadRequestError(`${path} ${type === 'symlink' ? 'is a symbolic link' : 'was not a file'}`)
        }
        const { cid, size } = await fileAt(connector, call, found.toString())
        if (offset > size) throw new BadRequestError(`offset was past end of file (${offset} > ${size})`)
        if (count !== undefined && count < 0) throw new BadRequestError("cannot specify negative 'count'")
        return await concatenate(connector, call, [cid.toString()], offset, count)
      }
    })
  }
}

const [GO_DIRECTORY, GO_SYMLINK] = [2 ** 31, 2 ** 27]

/**
 * Converts a UnixFS mode to Go's `os.FileMode`. That format includes the file type, and uses different bits for setuid,
 * setgid and the sticky bit.
 */
export function goMode({ type, mode = 0 }: UnixFsBlock): number {
  if (mode === 0) return 0
  const kind = type === 'directory' ? GO_DIRECTORY : type === 'symlink' ? GO_SYMLINK : 0
  return kind + (((mode & 0o6000) << 12) | ((mode & 0o1000) << 11) | (mode & 0o777))
}

/**
 * Formats the resolved CID as Kubo does: if the path starts with a CIDv1, the result uses the same base as that CID.
 */
function inBaseOf(path: string, cid: CID): string {
  const prefix = path.replace(/^\/\w+\//, '')[0]
  const base = Object.values(bases).find((each) => each.prefix === prefix)
  return base?.encode(cid.toV1().bytes) ?? cid.toString()
}

async function fileAt(connector: IpfsConnector, call: ProxyCall, path: string): Promise<OpenFile> {
  const entry = await entryOf(connector, call, path)
  if (entry.type === 'directory') throw new BadRequestError('this dag node is a directory')
  if (entry.type === 'object') throw new BadRequestError(`unknown node type: ${entry.cid} is not a file`)
  return entry
}

/**
 * Returns the content of several files as one stream. `offset` and `limit` apply to the concatenated content, not to
 * each file.
 */
async function concatenate(
  connector: IpfsConnector,
  call: ProxyCall,
  paths: readonly string[],
  offset: number,
  limit = Number.POSITIVE_INFINITY
): Promise<BytesAnswer> {
  if (offset < 0) throw new BadRequestError('cannot specify negative offset')
  if (limit < 0) throw new BadRequestError('cannot specify negative length')
  /**
   * Reopens a file only when its content is needed. Keeping the first blocks of many files open would use too much
   * memory.
   */
  async function* later(cid: string, range: ContentRange): AsyncGenerator<Uint8Array> {
    yield* contentOf(await fileAt(connector, call, cid), range)
  }
  const parts: AsyncIterable<Uint8Array>[] = []
  let skipped = 0
  let length = 0
  for (const path of paths) {
    if (length === limit) break
    const file = await fileAt(connector, call, path)
    const start = Math.min(offset - skipped, file.size)
    const range = { offset: start, length: Math.min(limit - length, file.size - start) }
    skipped += start
    length += range.length
    if (range.length > 0) parts.push(parts.length === 0 ? contentOf(file, range) : later(file.cid.toString(), range))
  }
  return { bytes: joined(parts), length }
}

async function* gzipped(
  bytes: AsyncIterable<Uint8Array>,
  level: number | undefined,
  signal: AbortSignal
): AsyncGenerator<Uint8Array> {
  const gzip = createGzip({ level })
  // The rejection can be ignored here, because the same error is thrown when `gzip` is read below.
  pipeline(bytes, gzip, { signal }).catch(() => undefined)
  yield* gzip
}

export async function* joined<T>(parts: readonly AsyncIterable<T>[]): AsyncGenerator<T> {
  for (const part of parts) yield* part
}
