/** Implements the commands that list links for the embedded node: `ls`, `refs` and `files/ls`. */

import { posix } from 'node:path'
import { threadTurns } from '@quorate/base'
import { nameOfBytes } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import {
  type BlockSource,
  DAG_PB,
  entriesOf,
  NodeSet,
  PbNode,
  packCid,
  packedLinksOf,
  RAW,
  UnixFsBlock,
  unlimited,
  unpackCid
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { type CommandParts, type Commands, command, FOR_READERS, jsonOfItems, type ProxyCall } from './commands.ts'
import { goMode, joined } from './content-commands.ts'
import { flag, integer, noEffect, text } from './options.ts'
import { blocksOf, resolve } from './reading.ts'
import { isValidContentPath, locate } from './tree-paths.ts'

/** The numbers that Kubo uses for the types of directory entries. */
const ENTRY_TYPES = { directory: 1, file: 2, symlink: 4 }
/**
 * Maximum length of the `--format` string of `refs`. Each placeholder in it can expand to a link name that is as long
 * as a whole block.
 */
const MAX_FORMAT_CHARACTERS = 100
/** `ls` sorts at most this many entries. A larger directory is listed in the order in which it is stored. */
const MAX_SORTED_LINKS = 50_000
const LINKS_PER_TURN = 512
/**
 * Estimated memory of one packed link, including its slot in an array or map. `SEEN_BYTES` is the estimate for one
 * entry in a `NodeSet`.
 */
const LINK_BYTES = 128
const SEEN_BYTES = 32

const LS_OPTIONS = {
  'headers|v': noEffect,
  'resolve-type': flag(true),
  size: flag(true),
  'stream|s': flag(false),
  'long|l': noEffect
}
const FILES_LS_OPTIONS = { 'long|l': flag(false), U: flag(), 'flush|f': noEffect }
const REFS_OPTIONS = {
  format: text('<dst>'),
  'edges|e': flag(false),
  'unique|u': flag(false),
  'recursive|r': flag(false),
  'max-depth': integer(-1)
}

export function linkCommands(parts: CommandParts): Commands {
  const { connector } = parts
  const resolveAll = async (call: ProxyCall): Promise<CID[]> => {
    const cids: CID[] = []
    // Copy each CID by packing and unpacking it, because a `CID` object that was decoded from a block keeps the whole
    // block in memory.
    for (const path of call.args) cids.push(unpackCid(packCid(await resolve(connector, call, path))))
    return cids
  }
  return {
    ls: command({
      ...FOR_READERS,
      args: ['ipfs-path...'],
      readsStdin: true,
      options: LS_OPTIONS,
      async run(call) {
        const { stream, size, 'resolve-type': hasTypes } = call.options
        const blocks = blocksOf(connector, call)
        const paths = call.args.map((path) => path.toWellFormed())
        const roots = await resolveAll(call)
        // Read the other roots before the response starts, so that a missing root causes a proper error instead of a
        // truncated list.
        for (const root of roots.slice(1)) await blocks.read(root)
        async function* entries(root: CID): AsyncGenerator<object> {
          const links = linksOf(root, blocks, call.signal)
          for await (const link of stream ? links : sorted(links, blocks)) {
            const cid = unpackCid(link.packed)
            const isRead = cid.code === DAG_PB && (size || hasTypes) && !call.guard?.denies(cid)
            const stat = isRead ? new UnixFsBlock(cid, await blocks.read(cid)) : undefined
            yield {
              Name: link.name.toWellFormed(),
              Hash: call.cidText(cid),
              Size: cid.code === RAW ? link.size : (stat?.size ?? 0),
              Type: cid.code === RAW ? ENTRY_TYPES.file : stat === undefined ? 0 : ENTRY_TYPES[stat.type],
              Target: stat?.type === 'symlink' ? nameOfBytes(Buffer.from(stat.data ?? [])).toWellFormed() : '',
              Mode: stat === undefined ? 0 : goMode(stat),
              ModTime: goTime(stat?.mtime)
            }
          }
        }
        if (stream)
          return (async function* () {
            for (const [at, root] of roots.entries())
              for await (const entry of entries(root)) yield { Objects: [{ Hash: paths[at], Links: [entry] }] }
          })()
        const objects = roots.map((root, at) => {
          const before = `${at === 0 ? '{"Objects":[' : ','}{"Hash":${JSON.stringify(paths[at])},"Links":[`
          return jsonOfItems(before, asJson(entries(root)), at === roots.length - 1 ? ']}]}' : ']}')
        })
        // Remove the line feeds between the objects. Callers parse the response line by line, so the whole JSON
        // document must be on one line.
        async function* oneLine(): AsyncGenerator<string> {
          for await (const part of joined(objects)) yield part.endsWith('\n') ? part.slice(0, -1) : part
          yield '\n'
        }
        return { json: oneLine() }
      }
    }),
    'files/ls': command({
      ...FOR_READERS,
      args: ['path?'],
      options: FILES_LS_OPTIONS,
      async run(call) {
        const path = call.args[0] ?? '/'
        const blocks = blocksOf(connector, call)
        const root = await locate(parts, call, path, isValidContentPath)
        const stat = async (cid: CID): Promise<UnixFsBlock> => new UnixFsBlock(cid, await blocks.read(cid))
        const name = posix.basename(posix.normalize(path))
        const isDirectory = (await stat(root)).type === 'directory'
        const links = isDirectory ? linksOf(root, blocks, call.signal) : [{ name, packed: packCid(root) }]
        async function* entries(): AsyncGenerator<object> {
          for await (const link of links) {
            const cid = unpackCid(link.packed)
            const found = call.options.long && !call.guard?.denies(cid) ? await stat(cid) : undefined
            const [Type, Hash] = [found?.type === 'directory' ? 1 : 0, call.options.long ? call.cidText(cid) : '']
            yield { Name: link.name.toWellFormed(), Type, Size: found?.size ?? 0, Hash }
          }
        }
        return { json: jsonOfItems('{"Entries":[', asJson(entries()), ']}') }
      }
    }),
    refs: command({
      ...FOR_READERS,
      args: ['ipfs-path...'],
      readsStdin: true,
      options: REFS_OPTIONS,
      async *run(call) {
        const { edges, unique, recursive, 'max-depth': limit } = call.options
        if (edges && call.options.format !== '<dst>')
          throw new BadRequestError('using format argument with edges is not allowed')
        const format = edges ? '<src> -> <dst>' : call.options.format
        if (format.length > MAX_FORMAT_CHARACTERS)
          throw new BadRequestError(`format has more than ${MAX_FORMAT_CHARACTERS} characters`)
        const maxDepth = !recursive ? 1 : limit < 0 ? Number.POSITIVE_INFINITY : limit
        const walk = new RefWalk(blocksOf(connector, call), maxDepth, unique, call.isOffline)
        for (const root of await resolveAll(call)) {
          try {
            for await (const { from, to, name } of walk.below(root)) {
              const fill = (key: string): string =>
                key === '<linkname>' ? name : call.cidText(key === '<src>' ? from : to)
              yield { Ref: format.replace(/<(?:src|dst|linkname)>/g, fill).toWellFormed(), Err: '' }
            }
          } catch (error) {
            if (!(error instanceof IpfsRequestError)) throw error
            yield { Ref: '', Err: error.message }
          }
        }
      }
    })
  }
}

async function* asJson(items: AsyncIterable<object>): AsyncGenerator<string> {
  for await (const item of threadTurns.pace(items, LINKS_PER_TURN)) yield JSON.stringify(item)
}

/** Formats a time as Go does in JSON. A time that is missing or outside the years 0 to 9999 becomes Go's zero time. */
function goTime(time: UnixFsBlock['mtime']): string {
  const text = time === undefined ? null : (new Date(time.seconds * 1000).toJSON() as string | null)
  if (text?.length !== 24) return '0001-01-01T00:00:00Z'
  return `${text.slice(0, 19)}${`.${String(time!.nanoseconds).padStart(9, '0')}`.replace(/\.?0*$/, '')}Z`
}

interface Link {
  readonly name: string
  /** The CID of the link's target, in the compact form that `packCid` returns. */
  readonly packed: string
  readonly size: number
}

/**
 * Reads a block and returns an iterator over its links. The block's memory is charged to the request until `close` is
 * called.
 */
async function openBlock(cid: CID, { read, allowance = unlimited }: BlockSource) {
  const bytes = await read(cid)
  const links = packedLinksOf(cid, bytes)
  const named = cid.code === DAG_PB && links.length > 0 ? new PbNode(bytes) : undefined
  const heldBytes = 2 * bytes.length + LINK_BYTES * (links.length + 1)
  allowance.hold(heldBytes)
  let at = 0
  return {
    cid,
    async next(): Promise<Link | undefined> {
      if (at === links.length) return undefined
      if (at % LINKS_PER_TURN === LINKS_PER_TURN - 1) await allowance.turn(64 * LINKS_PER_TURN)
      return { name: named?.name(at) ?? '', size: named?.size(at) ?? 0, packed: links[at++]! }
    },
    close: () => allowance.hold(-heldBytes)
  }
}

/** Yields the entries of a UnixFS directory, or the links of any other kind of block. */
async function* linksOf(root: CID, blocks: BlockSource, signal: AbortSignal): AsyncGenerator<Link> {
  if (root.code === DAG_PB && new UnixFsBlock(root, await blocks.read(root)).type === 'directory') {
    for await (const { cid, name, size } of entriesOf(root, blocks, signal)) yield { name, packed: packCid(cid), size }
    return
  }
  const block = await openBlock(root, blocks)
  for (let link = await block.next(); link !== undefined; link = await block.next()) yield link
  block.close()
}

/**
 * Yields the links sorted by name. It gives up sorting and keeps the stored order if there are too many links, if
 * memory is short, or if reading the links fails.
 */
async function* sorted(links: AsyncGenerator<Link>, { allowance = unlimited }: BlockSource): AsyncGenerator<Link> {
  const first: (Link & { readonly key: string })[] = []
  let heldBytes = 0
  try {
    while (first.length < MAX_SORTED_LINKS && !allowance.isShort) {
      const step = await links.next()
      if (step.done === true) {
        first.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0))
        break
      }
      // Sort by UTF-8 bytes, as Go does.
      const key = Buffer.from(step.value.name).toString('latin1')
      const bytes = 2 * LINK_BYTES + 3 * key.length
      first.push({ ...step.value, key })
      heldBytes += bytes
      allowance.hold(bytes)
    }
  } catch (error) {
    yield* first
    throw error
  }
  yield* first
  first.length = 0
  allowance.hold(-heldBytes)
  yield* links
}

/** Traverses a DAG depth-first for the `refs` command. */
class RefWalk {
  readonly #blocks: BlockSource
  readonly #maxDepth: number
  readonly #isUnique: boolean
  readonly #readsLast: boolean
  readonly #seen = new NodeSet()
  /**
   * The smallest depth at which each node has been seen. With a depth limit, a node that is found again closer to the
   * root must be traversed again, because more of its descendants are then within the limit.
   */
  readonly #depths = new Map<string, number>()

  /** @param readsLast - whether to also read the blocks at the maximum depth, to check that they exist */
  constructor(blocks: BlockSource, maxDepth: number, isUnique: boolean, readsLast: boolean) {
    this.#blocks = blocks
    this.#maxDepth = maxDepth
    this.#isUnique = isUnique
    this.#readsLast = readsLast
  }

  async *below(root: CID): AsyncGenerator<{ readonly from: CID; readonly to: CID; readonly name: string }> {
    const path = [await openBlock(root, this.#blocks)]
    try {
      while (path.length > 0 && this.#maxDepth > 0) {
        const [parent, depth] = [path.at(-1)!, path.length]
        const link = await parent.next()
        if (link === undefined) {
          path.pop()!.close()
          continue
        }
        const to = unpackCid(link.packed)
        const isNew = this.#isNew(to)
        const isNearer = this.#isNearer(link.packed, depth)
        if (depth < this.#maxDepth && (isNew || isNearer)) path.push(await openBlock(to, this.#blocks))
        else if (isNew && this.#readsLast) await this.#blocks.read(to)
        if (isNew) yield { from: parent.cid, to, name: link.name }
      }
    } finally {
      for (const block of path) block.close()
    }
  }

  #isNew(cid: CID): boolean {
    if (!this.#isUnique) return true
    const isNew = this.#seen.add(cid)
    if (isNew) this.#blocks.allowance?.hold(SEEN_BYTES)
    return isNew
  }

  #isNearer(packed: string, depth: number): boolean {
    if (!this.#isUnique || depth >= this.#maxDepth || this.#maxDepth === Number.POSITIVE_INFINITY) return false
    const before = this.#depths.get(packed)
    if (before === undefined) this.#blocks.allowance?.hold(LINK_BYTES + packed.length)
    else if (before <= depth) return false
    this.#depths.set(packed, depth)
    return true
  }
}
