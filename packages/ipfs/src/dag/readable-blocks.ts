/**
 * Reads the blocks for one request from the IPFS node. Every download through the gateway or Kubo's API passes through
 * this module, and so do most reads of the REST API. This module therefore refuses denied blocks, and charges each read
 * to the request's budget of memory and processor time.
 */

import type { CID } from 'multiformats/cid'
import type { EmbeddedFeatures, IpfsConnector } from '../connector.ts'
import type { ReadGuard } from '../deny/read-guard.ts'
import { IpfsRequestError } from '../errors.ts'
import { BLOCK_WORK, unlimited } from './allowance.ts'
import { LARGE_BLOCK_BYTES } from './block-buffers.ts'
import type { ByteCache } from './byte-cache.ts'
import { cidText } from './cid-text.ts'
import { builtInBytes, DAG_PB, RAW } from './cids.ts'
import { plainLeafData } from './pb-links.ts'
import type { BlockSource, UnixFsNode } from './unixfs-node.ts'

/**
 * The processor time that is charged for decoding one byte of a block that may have links. The unit is the time that it
 * takes to send one byte (see `Allowance.turn`).
 */
const DECODING_WORK = 4
/**
 * A read first tries the fast path `readStored`, which only finds blocks on the local disk. If a large block is not
 * found there, the next blocks are probably not there either, and each attempt wastes a call to the IPFS node's thread.
 * The fast path is then skipped for this many blocks.
 */
const SKIPS_AFTER_MISS = 32

/** The part of a connector that reads blocks. */
export interface ReadingConnector extends Pick<IpfsConnector, 'getBlock'> {
  readonly embedded?: Pick<EmbeddedFeatures, 'hasStored' | 'readStored'> | undefined
}

/** A cache of decoded directories and of the decoded inner blocks of files. */
export type NodeCache = ByteCache<UnixFsNode>

/**
 * Returns a block if the IPFS node has it locally, and otherwise undefined. The block is never fetched from other
 * nodes.
 */
export async function localBlock(
  connector: Pick<IpfsConnector, 'getBlock'>,
  ...[cid, options]: Parameters<IpfsConnector['getBlock']>
): Promise<Uint8Array | undefined> {
  try {
    return await connector.getBlock(cid, { ...options, isLocal: true })
  } catch (error) {
    if (error instanceof IpfsRequestError && error.code === 'not-found') return undefined
    throw error
  }
}

/**
 * Creates the object through which one request reads its blocks.
 *
 * @param cache - the cache of decoded directories and inner file blocks, which all requests share
 * @param allowance - the request's share of memory and processor time
 * @param guard - refuses denied blocks, even if they are in the cache
 */
export function readableBlocks(
  connector: ReadingConnector,
  signal: AbortSignal,
  cache?: NodeCache,
  allowance = unlimited,
  guard?: ReadGuard
): BlockSource {
  const { embedded } = connector
  let skipCount = 0
  /** Reads the requested blocks that are on the local disk, and charges them to the request. */
  const readStored = async (cids: readonly CID[]): Promise<readonly (Uint8Array | undefined)[]> => {
    if (cids.some((cid) => builtInBytes(cid) !== undefined || guard?.denies(cid))) return []
    const found = await embedded!.readStored(cids, { signal })
    const bytes = found.reduce((sum, block) => sum + (block?.length ?? 0), 0)
    if (bytes > 0) await allowance.turn(BLOCK_WORK * cids.length, bytes)
    return found
  }
  const readEach = (cids: readonly CID[]): Promise<Uint8Array>[] => {
    const isSkipped = embedded === undefined || skipCount > 0
    const stored = isSkipped ? undefined : readStored(cids)
    skipCount -= cids.length
    return cids.map(async (cid, at) => {
      const local = stored && (await stored)[at]
      guard?.check(cid)
      const bytes = local ?? builtInBytes(cid) ?? (await connector.getBlock(cidText(cid), { signal }))
      const isLeaf = cid.code === RAW || (cid.code === DAG_PB && plainLeafData(bytes) !== undefined)
      if (local !== undefined && isLeaf) return bytes
      if (local === undefined && !isSkipped && bytes.length >= LARGE_BLOCK_BYTES) skipCount = SKIPS_AFTER_MISS
      // Before a block with links is returned, the request waits for its share of processor time to decode that block.
      // Decoding a large directory takes 10 ms, so many requests whose blocks arrive at the same moment would otherwise
      // block the thread.
      await allowance.turn((local ? 0 : BLOCK_WORK) + (isLeaf ? 0 : DECODING_WORK * bytes.length), bytes.length)
      guard?.check(cid)
      if (!isLeaf) guard?.remember(cid)
      return bytes
    })
  }
  return { read: (cid) => readEach([cid])[0]!, readEach, cache, allowance, guard }
}

/**
 * Wraps `blocks` so that the CID of every block that is read is appended to `needed`. This includes the inner blocks of
 * large directories. The wrapper does not use the cache of decoded nodes, because a block that is found in that cache
 * would not be recorded.
 */
export const noting = (blocks: BlockSource, needed: CID[]): BlockSource => ({
  read(cid) {
    needed.push(cid)
    return blocks.read(cid)
  }
})

/** Returns a source of blocks that reads from the IPFS node's own store and then from `elsewhere`. */
export function withoutFetching(
  connector: ReadingConnector,
  elsewhere: (cid: string, signal: AbortSignal) => Promise<Uint8Array | undefined>,
  signal: AbortSignal
): ReadingConnector {
  const { embedded } = connector
  return {
    ...(embedded && { embedded }),
    async getBlock(cid) {
      const bytes = (await localBlock(connector, cid, { signal })) ?? (await elsewhere(cid, signal))
      if (bytes !== undefined) return bytes
      throw new IpfsRequestError(`no member of the cluster has the block ${cid}. Pin the content first`, 'not-found')
    }
  }
}

/**
 * Returns a source of blocks that gives up a read which is hopeless. A read would otherwise wait for ever, in case some
 * node supplies the block later.
 *
 * @param whyHopeless - is called every `intervalMs` while a read waits, unless its last call for that read is still
 *   pending. It returns the error with which the read should end
 */
export function givingUp(
  connector: ReadingConnector,
  signal: AbortSignal,
  intervalMs: number,
  whyHopeless: (cid: string, waitedMs: number, call: { readonly signal: AbortSignal }) => Promise<Error | undefined>
): ReadingConnector {
  const { embedded } = connector
  async function getBlock(cid: string): Promise<Uint8Array> {
    const ended = new AbortController()
    const onAbort = (): void => ended.abort(signal.reason)
    signal.throwIfAborted()
    // Use a plain listener, because `AbortSignal.any` would take longer than reading a block.
    signal.addEventListener('abort', onAbort)
    const waiting = { signal: ended.signal }
    let waitedMs = 0
    let isAsking = false
    const timer = setInterval(() => {
      waitedMs += intervalMs
      if (isAsking) return
      isAsking = true
      void whyHopeless(cid, waitedMs, waiting)
        .catch(() => undefined)
        .then((error) => {
          isAsking = false
          if (error !== undefined) ended.abort(error)
        })
    }, intervalMs)
    try {
      return await connector.getBlock(cid, waiting)
    } catch (error) {
      throw ended.signal.reason ?? error
    } finally {
      clearInterval(timer)
      signal.removeEventListener('abort', onAbort)
    }
  }
  return { ...(embedded && { embedded }), getBlock }
}
