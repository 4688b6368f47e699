/**
 * Adds content that is larger than one peer (`add` with `shard=true`). Called by `content/operations.ts`.
 *
 * The blocks are grouped into shards, in the order in which the importer makes them. A shard is a list of blocks and a pin of its own (`shard-pin`), so each
 * shard can be on other peers. The list links to its blocks as raw bytes. With their own codecs, a pin of the list would also need all blocks
 * below them, which are in other shards. IPFS nodes store blocks by their hash, so a garbage collection keeps them.
 *
 * The root is a pin that no peer holds (`meta-pin`). It references the last shard, and each shard the one before. It is committed last. Until then, the
 * upload has the claims on the shards, and they expire after a day. An upload that is repeated within this time continues with them. The server ends the
 * claims of the root with the root (`shards/shard-claims.ts`).
 *
 * An upload does not take the shards of a pinned root, because a server of an earlier release removes them with that root. A number in the list makes
 * the difference.
 */

import {
  type AddedOutput,
  type AddOptions,
  type CidString,
  InvalidPinError,
  type PeerIdString,
  PinNotFoundError,
  type Shortfall
} from '@quorate/client/api'
import type { AddEntry, IpfsBlock, IpfsConnector } from '@quorate/ipfs'
import { blockKey, DeniedBlockError, inlineBytes, parseCid, RAW } from '@quorate/ipfs/dag'
import { AddError, BlockQueue, type ImportCall, importFiles, isTopEntry } from '@quorate/ipfs/import'
import { clusterClock, type Pins, type PinsetRequest, type RefusedUpload } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { SHARD_OF } from '../../state/marks.ts'
import { blockOf } from './car-parts.ts'
import { type Copies, worse } from './copies.ts'
import { UploadedDag } from './uploaded-dag.ts'

/** The size of a shard if the request has none. `ipfs-cluster-ctl` always sends this one. */
const DEFAULT_SHARD_BYTES = 100 * 1024 * 1024
/** Smaller shards would only fill the pinset. */
const MIN_SHARD_BYTES = 1024 * 1024
/** The list of so many blocks has less than 1 MiB, which every IPFS node accepts. */
const MAX_SHARD_BLOCKS = 16_384
/** How long the shards of an unfinished upload stay. */
const UNFINISHED_MS = 24 * 60 * 60 * 1000
/** While one shard is copied to its peers, the next one is read. */
const CONCURRENT_COPIES = 2

export interface ShardedUploadsComponents {
  readonly connector: Pick<IpfsConnector, 'putBlocks' | 'getBlock'>
  readonly pins: Pick<Pins, 'get' | 'listed' | 'pinMany'>
  readonly copies: Pick<Copies, 'wait' | 'repairer'>
  readonly onRefused?: (refusal: RefusedUpload) => void
}

export class ShardedUploads {
  readonly #parts: ShardedUploadsComponents
  readonly #self: PeerIdString
  /** The shards of the uploads in progress. */
  readonly #taken = new Set<CidString>()

  constructor(components: ShardedUploadsComponents, self: PeerIdString) {
    this.#parts = components
    this.#self = self
  }

  /** Yields the output for the caller. The root is the last item, when all shards have enough copies and the root is pinned. */
  async *add(entries: AsyncIterable<AddEntry>, options: AddOptions, call: ImportCall): AsyncGenerator<AddedOutput> {
    const abandoned = new AbortController()
    const signal = call.signal === undefined ? abandoned.signal : AbortSignal.any([call.signal, abandoned.signal])
    const upload = new Upload(this.#parts, { self: this.#self, taken: this.#taken, options, signal })
    const importing = importFiles(entries, options, call)
    let last: AddedOutput | undefined
    let hasTop = false
    let denied: CID | undefined
    try {
      for (;;) {
        const step = await importing.next()
        if (step.done === true) {
          await upload.finish(step.value)
          const { shortfall } = upload
          if (last !== undefined) yield { ...last, ...(shortfall && { shortfall }) }
          return
        }
        if ('block' in step.value) await upload.add(step.value.block)
        else {
          const { output } = step.value
          if (isTopEntry(output)) {
            // The shards belong to one root, so the others would be removed with it.
            if (hasTop)
              throw new AddError(
                'invalid-content',
                'shard=true needs a single file or directory: wrap several in a directory, or add them one by one'
              )
            hasTop = true
          }
          if (last !== undefined) yield last
          last = { ...output, allocations: [] }
        }
      }
    } catch (error) {
      if (error instanceof DeniedBlockError) denied = error.cid
      throw error
    } finally {
      abandoned.abort()
      await importing.return('').catch(() => undefined)
      await upload.end()
      if (denied !== undefined) this.#parts.onRefused?.({ cid: denied.toString(), shards: upload.shards })
    }
  }
}

interface UploadInit {
  readonly self: PeerIdString
  readonly taken: Set<CidString>
  readonly options: AddOptions
  readonly signal: AbortSignal
}

/** The shard that is being filled. */
interface OpenShard {
  readonly blocks: Map<string, CID>
  readonly queue: BlockQueue
  readonly storing: ReturnType<IpfsConnector['putBlocks']>
  bytes: number
}

class Upload {
  /** Of the shard with the fewest copies. */
  shortfall: Shortfall | undefined
  readonly #parts: ShardedUploadsComponents
  readonly #init: UploadInit
  readonly #shardBytes: number
  readonly #shards: CidString[] = []
  readonly #copying: Promise<void>[] = []
  /** Only for a CAR file, because the blocks of other uploads are made here. */
  readonly #dag: UploadedDag | undefined
  #open: OpenShard | undefined

  constructor(components: ShardedUploadsComponents, init: UploadInit) {
    this.#parts = components
    this.#init = init
    this.#shardBytes = Math.max(MIN_SHARD_BYTES, init.options.shardSizeBytes || DEFAULT_SHARD_BYTES)
    this.#dag = init.options.format === 'car' ? new UploadedDag() : undefined
  }

  get shards(): readonly CidString[] {
    return this.#shards
  }

  async add(block: IpfsBlock): Promise<void> {
    const cid = parseCid(block.cid)
    const key = blockKey(cid)
    this.#dag?.add(cid, block.bytes)
    if (inlineBytes(cid) !== undefined || this.#open?.blocks.has(key)) return
    const { length } = block.bytes
    if (this.#open !== undefined && this.#open.bytes + length > this.#shardBytes) await this.#close(this.#open)
    this.#open ??= this.#begin()
    this.#open.blocks.set(key, CID.createV1(RAW, cid.multihash))
    this.#open.bytes += length
    await this.#open.queue.push(block)
    if (this.#open.blocks.size === MAX_SHARD_BLOCKS) await this.#close(this.#open)
  }

  /** Pins the root when all shards have copies. */
  async finish(root: CidString): Promise<void> {
    const { connector, pins, copies } = this.#parts
    const { options, signal } = this.#init
    // Content that is all in its CID gets an empty shard, because a root refers to its last one.
    if (this.#shards.length === 0) this.#open ??= this.#begin()
    if (this.#open !== undefined) await this.#close(this.#open)
    await Promise.all(this.#copying)
    await this.#dag?.assertComplete(root, connector, { signal })
    const before = await pins.listed(root)
    if (before !== undefined && before.type !== 'meta-pin')
      throw new InvalidPinError(`${root} is pinned already, in one piece. Unpin it to spread it over several peers`)
    // The new shards of a pinned root may consist of damaged blocks that their holders had already. They are repaired while the old shards exist.
    const repair = await copies.repairer(before === undefined ? [root] : this.#shards.slice(-1), { signal })
    if (before !== undefined) this.shortfall = worse(this.shortfall, await repair())
    const ofRoot = { expireAtMs: undefined, metadata: { [SHARD_OF]: root } }
    await this.#pin(this.#shards.map((_cid, at) => this.#shard(at, ofRoot)))
    await this.#pin([{ cid: root, options, part: { type: 'meta-pin', reference: this.#shards.at(-1) } }])
    if (before === undefined) this.shortfall = worse(this.shortfall, await repair())
  }

  /** Releases everything. */
  async end(): Promise<void> {
    const { queue, storing } = this.#open ?? {}
    queue?.end()
    await storing?.then(
      ({ release }) => release(),
      () => undefined
    )
    await Promise.allSettled(this.#copying)
    for (const cid of this.#shards) this.#init.taken.delete(cid)
  }

  #begin(): OpenShard {
    const queue = new BlockQueue()
    const storing = this.#parts.connector.putBlocks(queue, { signal: this.#init.signal })
    storing.catch((error) => queue.fail(error))
    return { blocks: new Map(), queue, storing, bytes: 0 }
  }

  async #close(shard: OpenShard): Promise<void> {
    const list = await this.#list([...shard.blocks.values()])
    this.#shards.push(list.cid)
    await shard.queue.push(list)
    shard.queue.end()
    this.#open = undefined
    const copying = this.#copy(shard, this.#shards.length - 1)
    copying.catch(() => undefined)
    this.#copying.push(copying)
    await this.#copying.at(-CONCURRENT_COPIES)
  }

  /** Makes the list of a shard, with the lowest number that no other root uses. */
  async #list(blocks: readonly CID[]): Promise<IpfsBlock> {
    const { taken, self } = this.#init
    for (let number = 0; ; number++) {
      // The name of the peer, because only this peer knows which shards its uploads use.
      // The shard before, as text and not as a link, so that all roots that share this shard share that one too.
      const { cid, bytes } = blockOf({ blocks, number, peer: self, previous: this.#shards.at(-1) ?? '' })
      if (taken.has(cid)) continue
      taken.add(cid)
      const pin = await this.#parts.pins.get(cid)
      const root = pin?.metadata[SHARD_OF]
      if (root === undefined || (await this.#parts.pins.get(root))?.type !== 'meta-pin') return { cid, bytes }
      taken.delete(cid)
    }
  }

  /** Pins a shard, and keeps its blocks here until the other peers have them. */
  async #copy(shard: OpenShard, at: number): Promise<void> {
    const { signal } = this.#init
    const { release } = await shard.storing
    try {
      await this.#pin([this.#shard(at, unfinished())])
      const pin = await this.#parts.pins.get(this.#shards[at]!)
      if (pin === undefined) throw new PinNotFoundError()
      const shortfall = await this.#parts.copies.wait(pin, { signal })
      this.shortfall = worse(this.shortfall, shortfall)
    } finally {
      release()
    }
  }

  #shard(at: number, more: Pick<AddOptions, 'expireAtMs' | 'metadata'>): PinsetRequest {
    const { options } = this.#init
    return {
      cid: this.#shards[at]!,
      options: { ...options, name: `${options.name}-shard-${at}`, protected: undefined, ...more },
      part: { type: 'shard-pin', reference: this.#shards[at - 1] }
    }
  }

  async #pin(requests: readonly PinsetRequest[]): Promise<void> {
    const refusals = await this.#parts.pins.pinMany(requests, { signal: this.#init.signal })
    const refusal = refusals.find((error) => error !== undefined)
    if (refusal !== undefined) throw refusal
  }
}

const unfinished = (): Pick<AddOptions, 'expireAtMs' | 'metadata'> => ({
  expireAtMs: clusterClock.after(UNFINISHED_MS),
  metadata: {}
})
