/** Resolves paths, and opens the file or directory at their end. Used by the embedded node and by all APIs. */

import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { type Allowance, unlimited } from './allowance.ts'
import { DAG_PB, IDENTITY, parseCid, RAW } from './cids.ts'
import { contentOf } from './file-content.ts'
import { noLink } from './ipld-codecs.ts'
import { followIpldPath, hasIpldPaths, type IpldPath } from './ipld-path.ts'
import type { OpenFile } from './unixfs-content.ts'
import { findEntry } from './unixfs-directory.ts'
import { type BlockSource, type DirectoryNode, decodeNode, leafNode, readNode } from './unixfs-node.ts'

/**
 * `followPath` lets other requests run after this many names. Reading a block normally lets them run, but reading a
 * cached directory does not. A very long path could otherwise block the thread.
 */
const NAMES_PER_TURN = 32
/** Estimated memory of a `CID` object. */
const CID_BYTES = 1024

export type ReadBlock = (cid: CID, signal: AbortSignal) => Promise<Uint8Array>

/** An `object` is a block with a codec that UnixFS does not use. */
export type OpenEntry =
  | OpenFile
  | (Omit<DirectoryNode, 'links'> & { readonly cid: CID })
  | { readonly type: 'object'; readonly cid: CID }

/** @throws {IpfsRequestError} `corrupt` for a block of DAG-PB that is not UnixFS, or any error from reading `blocks` */
export async function openEntry(cid: CID, blocks: BlockSource): Promise<OpenEntry> {
  let node = await readNode(blocks, cid)
  if (node instanceof Uint8Array) {
    if (cid.code !== DAG_PB && cid.code !== RAW && cid.code !== IDENTITY) return { type: 'object', cid }
    node = cid.code === DAG_PB ? decodeNode(cid, node) : leafNode(node)
  }
  if (node.type === 'file') return { ...node, cid, blocks }
  // The links are left out, because they can take much memory.
  const { links: _links, ...directory } = node
  return { ...directory, cid }
}

/**
 * Yields the content of a file.
 *
 * @param offset - the number of bytes to skip at the start
 * @throws {IpfsRequestError} if the CID is not a file
 */
export async function* readFile(
  cid: CID,
  read: ReadBlock,
  signal: AbortSignal,
  allowance?: Allowance,
  offset = 0
): AsyncGenerator<Uint8Array> {
  const entry = await openEntry(cid, { read: (block) => read(block, signal), allowance })
  if (entry.type !== 'file')
    throw new IpfsRequestError(`cannot read ${cid}: it is a ${entry.type}, not a file`, 'bad-request')
  yield* contentOf(entry, { offset })
}

/**
 * Follows names through directories, and through the links in JSON and CBOR documents. Empty names are skipped.
 *
 * @throws {IpfsRequestError} `not-found` if the path does not exist
 */
export async function followPath(root: CID, names: readonly string[], blocks: BlockSource): Promise<IpldPath> {
  const { allowance = unlimited } = blocks
  const cids = [root]
  let rest: readonly string[] = names.filter((name) => name !== '')
  while (rest.length > 0) {
    if (cids.length % NAMES_PER_TURN === 0) {
      allowance.hold(NAMES_PER_TURN * CID_BYTES)
      await allowance.turn(NAMES_PER_TURN * CID_BYTES)
    }
    const cid = cids.at(-1)!
    if (hasIpldPaths(cid)) {
      const followed = await followIpldPath(cid, rest, blocks.read)
      cids.push(...followed.cids.slice(1))
      rest = followed.rest
      if (hasIpldPaths(cids.at(-1)!)) break
    } else {
      const entry = await findEntry(cid, rest[0]!, blocks)
      if (entry === undefined) throw noLink(rest[0]!, cid)
      cids.push(entry)
      rest = rest.slice(1)
    }
  }
  return { cids, rest }
}

/**
 * Resolves a path such as `/ipfs/<cid>/a/b` to the CID of its last segment. The path may also start with `/ipld/`, or
 * directly with the CID. As in Kubo, a path to a value inside a CBOR or JSON block resolves to the CID of that block.
 *
 * @throws {IpfsRequestError} if the path is invalid or cannot be resolved
 */
export async function resolvePath(path: string, read: ReadBlock, signal: AbortSignal): Promise<CID> {
  const parts = path.split('/').filter((part) => part !== '')
  if (parts[0] === 'ipns') {
    throw new IpfsRequestError(`cannot resolve ${path}: the embedded node does not resolve IPNS names`, 'unsupported')
  }
  if (parts[0] === 'ipfs' || parts[0] === 'ipld') parts.shift()
  const root = parts.shift()
  if (root === undefined)
    throw new IpfsRequestError(`cannot resolve "${path}": it does not contain a CID`, 'bad-request')
  const { cids } = await followPath(parseCid(root), parts, { read: (block) => read(block, signal) })
  return cids.at(-1)!
}
