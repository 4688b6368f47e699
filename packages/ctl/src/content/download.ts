/**
 * Gets the blocks of a file or folder from a peer, and verifies each one against its CID.
 *
 * The blocks arrive in one CAR stream, in the order in which `walk.ts` needs them. The stream repeats blocks that occur
 * several times, so that none has to be remembered. It can begin at any block, which is how a download continues after
 * a broken connection and after an earlier attempt.
 */

import { CarReader, CutOffError, inlineBytes, matchesCid, unpackCid } from '@quorate/backup/blocks'
import { MalformedError } from '@quorate/base'
import { nameOfBytes } from '@quorate/base/byte-names'
import { backoffMs, pauseOrThrow } from '@quorate/base/pause'
import { ApiError, parseContentPath, type ReadOptions, TransportError } from '@quorate/client'
import { CID } from 'multiformats/cid'
import type { Context } from '../context.ts'
import { list } from './address.ts'
import { quoted } from './files.ts'
import { BadContentError, decodeNode, type UnixfsNode } from './unixfs.ts'

/** How often one block is requested before the download fails. The first repetition follows without a pause. */
const MAX_ATTEMPTS = 4
const FIRST_PAUSE_MS = 250
/** A limit on the blocks that lead from the CID of a path to its end. Each also counts as `BLOCK_OVERHEAD_BYTES`. */
const MAX_PATH_BYTES = 32 * 1024 * 1024
const BLOCK_OVERHEAD_BYTES = 1024

/** The peer has sent something other than the requested content. */
class WrongAnswerError extends Error {
  override readonly name = 'WrongAnswerError'
}

export class Download implements AsyncDisposable {
  /** The CID of the file or folder. */
  readonly cid: CID
  readonly root: UnixfsNode
  /** A lower bound on the number of entries, if the peer has found that there are very many. Otherwise 0. */
  leastEntries = 0
  readonly #path: string
  readonly #context: Context
  #stream: CarReader | undefined

  private constructor(path: string, cid: CID, root: UnixfsNode, context: Context) {
    this.#path = path
    this.cid = cid
    this.root = root
    this.#context = context
  }

  /**
   * Gets the first block of the content, and verifies every step from the CID in the path to that block. The peer is
   * trusted only for the value of an IPNS name, which is read once, so that the name may change during the download.
   */
  static async open(address: string, context: Context): Promise<Download> {
    const { path: answered, leastEntries = 0 } = await list(address, { limit: 0 }, context)
    const path = address.startsWith('/ipns/') ? answered : address
    const blocks = new Map<string, Uint8Array>()
    await withRetries(context.signal, async () => {
      await using stream = openStream(path, { dagScope: 'block' }, context)
      let bytes = 0
      for (let block = await nextOf(stream); block !== undefined; block = await nextOf(stream)) {
        const { cid } = block
        bytes += cid.bytes.length + block.bytes.length + BLOCK_OVERHEAD_BYTES
        if (bytes > MAX_PATH_BYTES) throw new WrongAnswerError('the peer has sent too many blocks for one path')
        blocks.set(keyOf(cid), verified(cid, new Uint8Array(block.bytes)))
      }
    })
    const { root, segments } = parseContentPath(path)
    const nodeOf = (cid: CID): UnixfsNode => {
      const block = inlineBytes(cid) ?? blocks.get(keyOf(cid))
      if (block === undefined) throw new WrongAnswerError(`the peer has not sent the block ${cid}`)
      return decodeNode(cid, block)
    }
    /** Searches a folder. Of a sharded folder, the peer has sent only those shards that lead to the name. */
    const find = (folder: CID, name: string): CID | undefined => {
      const shards = new Map([[keyOf(folder), folder]])
      for (const shard of shards.values()) {
        const { type, links, entryName } = nodeOf(shard)
        for (let at = 0; type === 'folder' && at < (links?.linkCount ?? 0); at++) {
          if (entryName(at) === name) return unpackCid(links!.link(at))
          const below = entryName(at) === undefined ? unpackCid(links!.link(at)) : undefined
          if (below !== undefined && (blocks.has(keyOf(below)) || inlineBytes(below))) shards.set(keyOf(below), below)
        }
      }
      return undefined
    }
    let cid: CID = CID.parse(root)
    for (const name of segments) {
      const next = find(cid, name)
      if (next === undefined) throw new WrongAnswerError(`the peer has not shown that ${cid} contains ${quoted(name)}`)
      cid = next
    }
    return Object.assign(new Download(path, cid, nodeOf(cid), context), { leastEntries })
  }

  /** The size of all blocks below the root, as the root declares it. It may be wrong. */
  get declaredBytes(): number {
    return this.root.links?.linkedBytes ?? 0
  }

  /** @throws {BadContentError} unless the content is a file */
  requireFile(): void {
    const { type, data } = this.root
    if (type === 'folder') throw new BadContentError('it is a folder. Use "quorate-ctl ls" or "quorate-ctl get"')
    if (type === 'symlink')
      throw new BadContentError(`it is a symbolic link to ${quoted(nameOfBytes(Buffer.from(data)))}`)
  }

  /**
   * Returns the next block, verified. It is valid until the next call. After the first call, the caller must read every
   * further block that is not inlined in its CID.
   *
   * @param position - returns the indexes of the links that lead from the root to the block
   */
  read(cid: CID, position: () => number[]): Promise<Uint8Array> {
    return withRetries(this.#context.signal, async () => {
      this.#stream ??= openStream(this.#path, { dups: true, from: position() }, this.#context)
      try {
        const block = await nextOf(this.#stream)
        if (block === undefined) throw new TransportError('broken-off', `the answer has ended before the block ${cid}`)
        return verified(cid, block.bytes)
      } catch (error) {
        // If the peer has stopped on purpose, for example at a denied block, the next request gets the reason.
        await this[Symbol.asyncDispose]()
        throw error
      }
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const stream = this.#stream
    this.#stream = undefined
    await stream?.[Symbol.asyncDispose]()
  }
}

const keyOf = (cid: CID): string => Buffer.from(cid.multihash.bytes).toString('latin1')

const openStream = (path: string, options: ReadOptions, { client, signal }: Context): CarReader =>
  new CarReader(client.content.read(path, { ...options, format: 'car', signal }), { reusesBuffer: true })

/** Returns undefined if the stream ends before the next block is complete. */
const nextOf = (stream: CarReader): ReturnType<CarReader['next']> =>
  stream.next().catch((error: unknown) => {
    if (error instanceof CutOffError) return undefined
    throw error instanceof MalformedError
      ? new WrongAnswerError(`the peer's answer is damaged: ${error.message}`)
      : error
  })

function verified(cid: CID, block: Uint8Array): Uint8Array {
  if (matchesCid(cid, block)) return block
  throw new WrongAnswerError(`the peer has sent bytes that do not match the CID ${cid}`)
}

/** Repeats a request if its connection fails, or if a proxy cannot reach the peer. */
async function withRetries<T>(signal: AbortSignal, request: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await request()
    } catch (error) {
      const mayPass =
        error instanceof TransportError
          ? error.code !== 'timeout'
          : error instanceof ApiError && (error.status === 502 || error.status === 503)
      if (!mayPass || attempt === MAX_ATTEMPTS) throw error
      if (attempt > 1)
        await pauseOrThrow(backoffMs(FIRST_PAUSE_MS, Number.POSITIVE_INFINITY, 2 * (attempt - 2)), signal)
    }
  }
}
