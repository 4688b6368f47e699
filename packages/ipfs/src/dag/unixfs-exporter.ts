/**
 * `ipfs-unixfs-exporter`, which reads files and directories from blocks, with other functions for two things that it does not do safely. Import the library
 * only from here. One is reading the content of files (`unixfs-content.ts`). The other is the search for names, above all in large directories.
 *
 * A large directory is a tree of blocks, in which the hash of a name leads to its entry. The library sorts all names that it sees into a tree of its own,
 * and never ends if two names have the same hash, or if the tree has no branches. Anybody can make such a directory, and it would stop the whole process.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory
 */

import { decode as decodePb, type PBLink } from '@ipld/dag-pb'
import { murmur3128 } from '@multiformats/murmur3'
import {
  exporter as exportEntry,
  NotFoundError,
  type ReadableStorage,
  resolvers,
  type UnixFSEntry,
  type WalkPathOptions
} from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { DAG_PB } from './cids.ts'
import { only, readContent } from './unixfs-content.ts'

export { walkPath } from 'ipfs-unixfs-exporter'

/** The file or directory at a path. */
export async function exporter(
  path: string | CID,
  blocks: ReadableStorage,
  options: WalkPathOptions = {}
): Promise<UnixFSEntry> {
  const entry = await exportEntry(path, blocks, options)
  if (entry.type !== 'file') return entry
  return {
    ...entry,
    content: (range = {}) => readContent(entry, (cid) => readBlock(blocks, cid, range), range)
  }
}

const HASH_BITS = 64
/** As in Kubo. */
const MAX_BRANCHES = 1024

const resolveInSmallDirectory = resolvers[DAG_PB]!

resolvers[DAG_PB] = async function* (directory, path, blocks, options) {
  const bytes = await readBlock(blocks, directory, options)
  const entry = await exportEntry(directory, only(bytes)).catch(() => undefined)
  const [name = '', ...rest] = path
  const missing = () => new NotFoundError(`No link "${name}" found under ${directory}`)
  // The library takes everything below a small file for the file itself.
  if (entry?.type === 'file') throw missing()
  if (entry?.type !== 'directory' || entry.unixfs.type !== 'hamt-sharded-directory') {
    // The option keeps the library from its own search, also if it reads the block in another way.
    yield* resolveInSmallDirectory(directory, path, only(bytes), { ...options, translateHAMTPath: false })
    return
  }
  const root = { links: entry.node.Links, branches: Number(entry.unixfs.fanout ?? 0) }
  const cid = await find(name, root, (block) => readBlock(blocks, block, options))
  if (cid === undefined) throw missing()
  yield { cid, name, rest }
}

interface LargeDirectory {
  readonly links: readonly PBLink[]
  readonly branches: number
}

/** Each level of the tree takes the next bits of the hash. Its links have the number of their branch before the name, and links to the next level only that. */
async function find(
  name: string,
  { links: rootLinks, branches }: LargeDirectory,
  read: (cid: CID) => Promise<Uint8Array>
): Promise<CID | undefined> {
  const bits = Math.log2(branches)
  if (!Number.isInteger(bits) || bits < 1 || branches > MAX_BRANCHES)
    throw new IpfsRequestError(`a directory cannot have ${branches} branches`, 'corrupt')
  const digits = (branches - 1).toString(16).length
  const hash = Buffer.from(await murmur3128.encode(Buffer.from(name))).readBigUInt64BE()
  let links = rootLinks
  for (let end = bits; end <= HASH_BITS; end += bits) {
    const branch = Number(BigInt.asUintN(bits, hash >> BigInt(HASH_BITS - end)))
    const prefix = branch.toString(16).toUpperCase().padStart(digits, '0')
    const link = links.find(({ Name }) => Name === prefix || Name === prefix + name)
    if (link === undefined || link.Name !== prefix) return link?.Hash
    links = decodePb(await read(link.Hash)).Links
  }
  return undefined
}

async function readBlock(blocks: ReadableStorage, cid: CID, options?: WalkPathOptions): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for await (const part of blocks.get(cid, options)) parts.push(part)
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
}
