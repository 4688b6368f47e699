/**
 * The commands that the IPFS proxy answers from the embedded IPFS node, which has no RPC API of its own. With a Kubo daemon, Kubo answers them.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */

import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { nameOfBytes } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import {
  type ContentRange,
  contentOf,
  DAG_PB,
  LinkStack,
  type OpenFile,
  PbNode,
  packedLinksOf,
  type ReadableBlocks,
  readableBlocks,
  resolvePath,
  unlimited,
  unpackCid
} from '@quorate/ipfs/dag'
import type { UnixFSDirectory, UnixFSEntry } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { tarFile } from '../gateway/tar.ts'
import { loadUnixfs } from '../gateway/walk.ts'
import { ipfsPath, needed } from './cluster-commands.ts'
import { type CommandParts, type Commands, jsonOfItems, type ProxyCall } from './commands.ts'

/** Numbers that Kubo's clients know for the types of directory entries. */
const ENTRY_TYPES: Readonly<Record<string, number>> = { directory: 1, file: 2, raw: 2, identity: 2, symlink: 4 }

export function nodeCommands({ peer, connector }: CommandParts): Commands {
  const blocksOf = ({ signal, allowance }: ProxyCall): ReadableBlocks =>
    readableBlocks(connector, signal, undefined, allowance)
  const resolve = (call: ProxyCall, path = needed(call.args, 'ipfs-path')[0]!): Promise<CID> =>
    resolvePath(ipfsPath(path), blocksOf(call).read, call.signal)
  const entryOf = async (call: ProxyCall, path?: string): Promise<UnixFSEntry> => {
    const { exporter } = await loadUnixfs()
    return exporter(await resolve(call, path), blocksOf(call), { signal: call.signal })
  }
  /** Opens the file again when it is its turn, because the first blocks of many files would fill the memory. */
  async function* laterContent(call: ProxyCall, cid: CID, range: ContentRange): AsyncGenerator<Uint8Array> {
    yield* contentOf((await entryOf(call, cid.toString())) as OpenFile, range)
  }
  return {
    'repo/version': async () => ({ Version: peer.version }),
    resolve: async (call) => ({ Path: `/ipfs/${await resolve(call)}` }),
    cat: async (call) => {
      // The offset and the length count for all files together.
      let skipped = natural(call.query, 'offset') ?? 0
      let rest = natural(call.query, 'length') ?? Number.POSITIVE_INFINITY
      const parts: AsyncIterable<Uint8Array>[] = []
      let bytes = 0
      for (const path of needed(call.args, 'ipfs-path')) {
        const entry = await entryOf(call, path)
        if (entry.type === 'directory' || entry.type === 'object')
          throw new BadRequestError(`this dag node is a ${entry.type}, not a file`)
        const offset = Math.min(skipped, Number(entry.size))
        const length = Math.min(rest, Number(entry.size) - offset)
        skipped -= offset
        rest -= length
        bytes += length
        const range = { offset, length, signal: call.signal }
        if (length > 0) parts.push(parts.length === 0 ? contentOf(entry, range) : laterContent(call, entry.cid, range))
      }
      return { bytes: joined(parts), length: bytes }
    },
    get: async (call) => {
      const entry = await entryOf(call)
      const isCompressed = call.query.get('compress') === 'true'
      // A single file needs no archive around it if it is compressed.
      const isPlain = isCompressed && call.query.get('archive') !== 'true' && entry.type !== 'directory'
      const name = call.args[0]!.split('/').findLast((part) => part !== '')!
      const bytes =
        isPlain && entry.type !== 'object'
          ? contentOf(entry, { signal: call.signal })
          : tarFile(entry, name, blocksOf(call), call.signal)
      return { bytes: isCompressed ? gzipped(bytes, call.signal) : bytes }
    },
    ls: async (call) => {
      const paths = needed(call.args, 'ipfs-path')
      const entries: (UnixFSDirectory | undefined)[] = []
      for (const path of paths) {
        const entry = await entryOf(call, path)
        entries.push(entry.type === 'directory' ? entry : undefined)
      }
      async function* links(entry: UnixFSDirectory | undefined) {
        if (entry === undefined) return
        const { exporter } = await loadUnixfs()
        const blocks = blocksOf(call)
        const isResolved = call.query.get('resolve-type') !== 'false' || call.query.get('size') !== 'false'
        for await (const { cid, name } of entry.entries({ signal: call.signal })) {
          const found = isResolved ? await exporter(cid, blocks, { signal: call.signal }) : undefined
          const size = found === undefined || found.type === 'directory' ? 0 : Number(found.size)
          const link = found?.type === 'file' && found.unixfs.type === 'symlink' ? found.unixfs : undefined
          yield {
            Name: name.toWellFormed(),
            Hash: cid.toString(),
            Size: link?.data?.length ?? size,
            Type: ENTRY_TYPES[link?.type ?? found?.type ?? ''] ?? 0,
            Target: nameOfBytes(Buffer.from(link?.data ?? [])).toWellFormed()
          }
        }
      }
      if (call.query.get('stream') === 'true') {
        return (async function* () {
          for (const [at, entry] of entries.entries())
            for await (const link of links(entry))
              yield { Objects: [{ Hash: paths[at]!.toWellFormed(), Links: [link] }] }
        })()
      }
      async function* texts(entry: UnixFSDirectory | undefined) {
        for await (const link of links(entry)) yield JSON.stringify(link)
      }
      const objects = entries.map((entry, at) => {
        const before = `${at === 0 ? '{"Objects":[' : ','}{"Hash":${JSON.stringify(paths[at]!.toWellFormed())},"Links":[`
        return jsonOfItems(before, texts(entry), at === entries.length - 1 ? ']}]}' : ']}')
      })
      return { json: joined(objects) }
    },
    refs: async (call) => {
      if ((call.query.get('format') ?? '').length > MAX_FORMAT_CHARACTERS)
        throw new BadRequestError(`format has more than ${MAX_FORMAT_CHARACTERS} characters`)
      const paths = needed(call.args, 'ipfs-path')
      return refs(await Promise.all(paths.map((path) => resolve(call, path))), call, blocksOf(call))
    }
  }
}

async function* gzipped(bytes: AsyncIterable<Uint8Array>, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const gzip = createGzip()
  // An error also ends the stream that is read below.
  pipeline(bytes, gzip, { signal }).catch(() => undefined)
  yield* gzip
}

async function* joined<T>(parts: readonly AsyncIterable<T>[]): AsyncGenerator<T> {
  for (const part of parts) yield* part
}

/** @throws {BadRequestError} unless the parameter is absent or a number that is not negative */
function natural(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name) ?? ''
  if (text === '') return undefined
  if (!/^\d{1,15}$/.test(text))
    throw new BadRequestError(`${name} must be a whole number, not ${JSON.stringify(text.slice(0, 40))}`)
  return Number(text)
}

/** Limit of `format` of `refs`. Each placeholder in it can stand for a name as long as a block. */
const MAX_FORMAT_CHARACTERS = 100
const REFS_PER_TURN = 512
/** The memory of a packed link, and of its place in the block. */
const LINK_BYTES = 128

async function* refs(
  roots: readonly CID[],
  { query }: ProxyCall,
  { read, allowance = unlimited }: ReadableBlocks
): AsyncGenerator<object> {
  const isRecursive = query.get('recursive') === 'true' || query.get('r') === 'true'
  const isUnique = query.get('unique') === 'true' || query.get('u') === 'true'
  const format = query.get('format') || (query.get('edges') === 'true' ? '<src> -> <dst>' : '<dst>')
  // The links below a node are the same each time, so a DAG with many paths to one node is not walked again and again.
  const next = new LinkStack(allowance)
  next.pushAll(roots)
  for (let cid = next.pop(); cid !== undefined; cid = next.pop()) {
    const bytes = await read(cid)
    const named = cid.code === DAG_PB ? new PbNode(bytes) : undefined
    const links = named?.links() ?? packedLinksOf(cid, bytes)
    const heldBytes = 2 * bytes.length + LINK_BYTES * links.length
    allowance.hold(heldBytes)
    for (const [at, packed] of links.entries()) {
      const link = unpackCid(packed)
      if (at % REFS_PER_TURN === REFS_PER_TURN - 1) await allowance.turn(64 * REFS_PER_TURN)
      const isNew = next.see(link)
      const values: Readonly<Record<string, string>> = {
        '<src>': String(cid),
        '<dst>': String(link),
        '<linkname>': named?.name(at) ?? ''
      }
      const ref = format.replace(/<(?:src|dst|linkname)>/g, (key) => values[key]!)
      if (isNew || !isUnique) yield { Ref: ref.toWellFormed(), Err: '' }
      if (isNew && isRecursive) next.pushPacked([packed])
    }
    allowance.hold(-heldBytes)
  }
}
