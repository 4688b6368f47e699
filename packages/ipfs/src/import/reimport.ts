/**
 * Computes the CIDs that a stored file or folder would get if it were uploaded with other options. One pass over the
 * content serves all sets of options, and nothing is stored.
 */

import { PassThrough, Readable } from 'node:stream'
import { BoundedMap, threadTurns } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { packCid, parseCid } from '../dag/cids.ts'
import { contentOf } from '../dag/file-content.ts'
import { openEntry } from '../dag/unixfs.ts'
import type { OpenFile } from '../dag/unixfs-content.ts'
import { entriesOf } from '../dag/unixfs-directory.ts'
import type { BlockSource } from '../dag/unixfs-node.ts'
import { type NamedNode, utf8Of } from './dag-pb.ts'
import { type DagNode, type PutBlock, type UnixfsOptions, UnixfsWriter } from './unixfs.ts'

/** Maximum depth of folders, the same as for an upload. */
const MAX_LEVELS = 256
/**
 * Maximum number of folder entries in memory at a time. These are the entries of the folder that is being read, and of
 * all its parent folders. Each entry takes about 250 bytes for each set of import options.
 */
const MAX_OPEN_ENTRIES = 200_000
const REMEMBERED = 4096

/**
 * Computes the root CID of stored content for each set of import options. Modes and modification times are left out, as
 * in an upload with the default options.
 *
 * @param onBlock - called at least once for each block, with the position of its options in `options`
 * @returns one CID for each set of options, or undefined if the root is neither a file nor a folder
 * @throws {Error} if a block cannot be read, or if an upload could not produce this content
 */
export async function reimport(
  root: CID,
  options: readonly UnixfsOptions[],
  blocks: BlockSource,
  signal: AbortSignal,
  onBlock?: (at: number, cid: CID) => void
): Promise<CID[] | undefined> {
  const writers = options.map((one) => new UnixfsWriter(one))
  const puts = options.map(
    (_one, at): PutBlock =>
      async ({ cid }) =>
        onBlock?.(at, parseCid(cid))
  )
  let openCount = 0
  /** Recent results, so that content with many paths is read once. Folders are apart, or files would push them out. */
  const [files, folders] = [0, 1].map(() => new BoundedMap<string, DagNode[]>(REMEMBERED))

  async function encode(cid: CID, level: number): Promise<DagNode[] | undefined> {
    await threadTurns.next()
    signal.throwIfAborted()
    if (level > MAX_LEVELS) throw new Error(`its folders are more than ${MAX_LEVELS} levels deep`)
    const key = packCid(cid)
    const known = files!.get(key) ?? folders!.get(key)
    if (known !== undefined) return known
    const entry = await openEntry(cid, blocks)
    if (entry.type === 'object') return undefined
    if (entry.type !== 'directory') return files!.set(key, await encodeFile(entry, writers, puts)).get(key)
    const children: { readonly key: string; readonly nodes: readonly NamedNode[] }[] = []
    for await (const { name, cid } of entriesOf(entry.cid, blocks, signal)) {
      if (++openCount > MAX_OPEN_ENTRIES) throw new Error(`it has a folder with more than ${MAX_OPEN_ENTRIES} entries`)
      const nodes = await encode(cid, level + 1)
      if (nodes === undefined) throw new Error(`its entry ${cid} is neither a file nor a folder`)
      // The writers do not pass symbolic links and unsharded folders to `puts`.
      for (const [at, node] of nodes.entries()) onBlock?.(at, node.cid)
      const named = nodes.map(({ cid, dagBytes }) => ({ name, packedCid: packCid(cid), dagBytes }))
      children.push({ key: utf8Of(name), nodes: named })
    }
    openCount -= children.length
    children.sort((a, b) => (a.key < b.key ? -1 : 1))
    const nodes = await Array.fromAsync(writers, async (writer, at) => {
      await threadTurns.next()
      const links = children.map(({ nodes }) => nodes[at]!)
      return writer.flatDirectory(links)?.node ?? writer.shardedDirectory(links, puts[at]!, signal)
    })
    return folders!.set(key, nodes).get(key)
  }

  return (await encode(root, 0))?.map(({ cid }) => cid)
}

async function encodeFile(
  file: OpenFile,
  writers: readonly UnixfsWriter[],
  puts: readonly PutBlock[]
): Promise<DagNode[]> {
  if (file.isSymlink) return writers.map((writer) => writer.symlink(Buffer.from(file.data)).node)
  // The file is read once and piped to all writers. Reading proceeds at the speed of the slowest writer, so the whole
  // file is never in memory.
  const source = Readable.from(contentOf(file), { objectMode: false })
  const copies = writers.map(() => source.pipe(new PassThrough()))
  source.once('error', (error) => {
    for (const copy of copies) copy.destroy(error)
  })
  try {
    return await Promise.all(writers.map((writer, at) => writer.file(copies[at]!, puts[at]!, () => undefined)))
  } finally {
    for (const stream of [source, ...copies]) stream.destroy()
  }
}
