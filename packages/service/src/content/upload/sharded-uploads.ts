/**
 * Uploads content that is too large for one peer, by splitting it into shards (`add` with `shard=true`). Called by
 * `content/operations.ts`.
 *
 * Blocks are grouped into shards in the order in which the importer produces them. A shard is a list of blocks with its
 * own pin (`shard-pin`), so each shard can be allocated to different peers.
 *
 * The list links to its blocks with the `raw` codec. If it used their real codecs, pinning the list would also pin all
 * their descendants, which belong to other shards. A `raw` link still protects a block from garbage collection, because
 * IPFS nodes store blocks by hash.
 *
 * The root gets a pin that no peer holds (`meta-pin`), which is committed last. The root's pin references the last
 * shard, and each shard references the previous shard.
 *
 * Until the root is committed, the claims on the shards belong to the upload and expire after a day. If an interrupted
 * upload is repeated within that day, it reuses those shards. Once the root is committed, the claims belong to the
 * root, and are removed together with it (`pins/shards/shard-claims.ts`).
 *
 * An upload never reuses a shard that belongs to a pinned root. So uploading the content again replaces shards that
 * are lost. To get a shard with a different CID, the upload increases a counter that is stored in the list.
 *
 * An upload without `shard=true` does not contain the lists, and lost lists cannot be built again, because they depend
 * on the order of the blocks and on the peer. Such an upload repairs sharded content by giving its root new shards.
 */

import type { AbortOptions } from '@quorate/base'
import {
  type AddedOutput,
  type AddOptions,
  type CidString,
  defaultAddOptions,
  InvalidPinError,
  type PeerIdString,
  type Pin,
  PinNotFoundError,
  type PinOptions,
  type Shortfall
} from '@quorate/client/api'
import { type AddEntry, type IpfsBlock, type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import { blockKey, DeniedBlockError, inlineBytes, linksOf, NodeSet, parseCid, RAW } from '@quorate/ipfs/dag'
import { AddError, BlockQueue, type ImportCall, importFiles, isTopEntry } from '@quorate/ipfs/import'
import type { ClaimOptions, Pins, PinsetRequest, RefusedUpload, UploadPinOptions, WarnOptions } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import { hasSameFactors } from '../../pins/requests/pin-request.ts'
import { type ContentGap, chainOf } from '../../pins/status/shard-chain.ts'
import { merge, withCopiesOfRoot } from '../../state/pins/claims.ts'
import { SHARD_OF } from '../../state/pins/marks.ts'
import { blockOf } from './car-parts.ts'
import { type Copies, worse } from './copies.ts'
import { mergeOf, optionsOfRoot, type TopNames } from './default-name.ts'
import { UploadedDag } from './uploaded-dag.ts'

/** The shard size to use if the request specifies none. It is the value that `ipfs-cluster-ctl` always sends. */
const DEFAULT_SHARD_BYTES = 100 * 1024 * 1024
/** The minimum shard size. Smaller shards would only bloat the pinset. */
const MIN_SHARD_BYTES = 1024 * 1024
/**
 * Maximum number of blocks in a shard. The block that lists them then stays below 1 MiB, a size that every IPFS node
 * accepts.
 */
const MAX_SHARD_BLOCKS = 16_384
/** How long the shards of an unfinished upload stay pinned. */
const UNFINISHED_MS = 24 * 60 * 60 * 1000
/** Number of shards in progress at a time. One shard is replicated to its holders while the next is being read. */
const CONCURRENT_COPIES = 2
/** During a repair, a block that no peer sends within this time counts as lost. */
const LOST_MS = 5_000

export interface ShardedUploadsComponents {
  readonly connector: Pick<IpfsConnector, 'putBlocks' | 'getBlock'>
  readonly pins: Pick<Pins, 'get' | 'claims' | 'listed' | 'pinMany' | 'switchShards'>
  readonly copies: Pick<Copies, 'wait' | 'repairer'>
  /** Returns why a shard of the root has no confirmed copy, or undefined if all shards have one. */
  readonly gapOf: (root: Pin, call: AbortOptions) => Promise<ContentGap | undefined>
  readonly onRefused?: (refusal: RefusedUpload) => unknown
}

export class ShardedUploads {
  readonly #parts: ShardedUploadsComponents
  readonly #self: PeerIdString
  /** The shards that uploads in progress on this peer are using. */
  readonly #taken = new Set<CidString>()

  constructor(components: ShardedUploadsComponents, self: PeerIdString) {
    this.#parts = components
    this.#self = self
  }

  /**
   * Imports the entries as sharded content, and yields the output for the caller. The last item is the root. It is
   * yielded after the shards have been replicated and the root has been pinned.
   *
   * @param names - provides the default name of the pin, if it should get one
   */
  async *add(
    entries: AsyncIterable<AddEntry>,
    options: AddOptions,
    { warn, ...call }: ImportCall & WarnOptions,
    names?: TopNames
  ): AsyncGenerator<AddedOutput> {
    const abandoned = new AbortController()
    const signal = call.signal === undefined ? abandoned.signal : AbortSignal.any([call.signal, abandoned.signal])
    const upload = new Upload(this.#parts, { self: this.#self, taken: this.#taken, options, signal })
    let last: AddedOutput | undefined
    let root = ''
    let denied: CID | undefined
    try {
      for await (const event of importFiles(entries, options, call)) {
        if ('block' in event) await upload.add(event.block)
        else {
          const { output } = event
          if (isTopEntry(output)) {
            // Only one top-level file or directory is allowed. All shards of an upload belong to a single root. With
            // several top-level entries, unpinning that root would also remove the content of the other entries.
            if (root !== '')
              throw new AddError(
                'invalid-content',
                'shard=true needs a single file or directory: wrap several in a directory, or add them one by one'
              )
            root = output.cid!
          }
          if (last !== undefined) yield last
          last = { ...output, allocations: [] }
        }
      }
      const named = { ...options, defaultName: names?.nameOf }
      await upload.finish(root, optionsOfRoot(root, named), { upload: mergeOf(named), warn })
      const { shortfall } = upload
      if (last !== undefined) yield { ...last, ...(shortfall && { shortfall }) }
    } catch (error) {
      if (error instanceof DeniedBlockError) denied = error.cid
      throw error
    } finally {
      abandoned.abort()
      await upload.end()
      if (denied !== undefined) await this.#parts.onRefused?.({ cid: denied.toString(), shards: upload.shards })
    }
  }

  /** Pins a sharded root again for the operators, as `add` does, but with blocks that are already stored. */
  async addStored(
    root: Pin,
    { defaultName, ...asked }: UploadPinOptions,
    call: WarnOptions
  ): Promise<Shortfall | undefined> {
    const options = { ...withCopiesOfRoot(asked, root), shardSizeBytes: root.shardSizeBytes }
    const named = { ...options, defaultName }
    const finish = (upload: Upload) =>
      upload.finish(root.cid, optionsOfRoot(root.cid, named), { ...call, upload: mergeOf(named) })
    return await this.#split(root.cid, options, finish, call)
  }

  /** Gives sharded content new shards if one is lost, and leaves its claims as they are. Call it during an upload. */
  async mend(cid: CidString, call: AbortOptions): Promise<void> {
    const { pins } = this.#parts
    const root = await pins.get(cid)
    if (root?.type !== 'meta-pin' || !(await this.#isLost(root, call))) return
    const { replicationFactorMin, replicationFactorMax, shardSizeBytes } = root
    const copies = { replicationFactorMin, replicationFactorMax }
    const options = { ...defaultAddOptions, ...copies, shardSizeBytes, private: root.private === true }
    const own = (await pins.claims(cid, call)).claims.find(({ holder }) => holder === 'operators')?.pin
    await this.#split(cid, options, (upload) => upload.switchFrom(root, own?.name ?? ''), call)
  }

  async #isLost(root: Pin, call: AbortOptions): Promise<boolean> {
    if ((await this.#parts.gapOf(root, call)) !== undefined) return true
    // A holder may not have noticed its loss yet. It can fetch every block from the upload, except for the list.
    for (const shard of (await chainOf(root, this.#parts, call)).shards)
      if ((await this.#read(shard.cid, call).catch(() => call.signal?.throwIfAborted())) === undefined) return true
    return false
  }

  async #read(cid: CidString, call: AbortOptions): Promise<Uint8Array> {
    using deadline = ipfsDeadline('block/get', LOST_MS, call.signal)
    return await this.#parts.connector.getBlock(cid, { signal: deadline.signal })
  }

  /** Puts the blocks of a stored DAG into new shards, and calls `finish` to switch the root to them. */
  async #split(
    root: CidString,
    ofShards: PinOptions,
    finish: (upload: Upload) => Promise<void>,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    const abandoned = new AbortController()
    const signal = call.signal === undefined ? abandoned.signal : AbortSignal.any([call.signal, abandoned.signal])
    const options = { ...defaultAddOptions, ...ofShards, format: 'unixfs' } as const
    const upload = new Upload(this.#parts, { self: this.#self, taken: this.#taken, options, signal })
    const seen = new NodeSet()
    try {
      for (const open = [parseCid(root)]; open.length > 0; ) {
        const cid = open.pop()!
        if (!seen.add(cid)) continue
        const bytes = inlineBytes(cid) ?? (await this.#read(cid.toString(), { signal }))
        await upload.add({ cid: cid.toString(), bytes })
        for (const link of linksOf(cid, bytes).toReversed()) open.push(link)
      }
      await finish(upload)
      return upload.shortfall
    } finally {
      abandoned.abort()
      await upload.end()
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
  /** The report about missing copies for the shard that has the fewest copies. Undefined if no shard lacks copies. */
  shortfall: Shortfall | undefined
  readonly #parts: ShardedUploadsComponents
  readonly #init: UploadInit
  readonly #shardBytes: number
  readonly #shards: CidString[] = []
  readonly #copying: Promise<void>[] = []
  /**
   * Checks that the upload is complete. It is needed only for a CAR file, because this peer generates the blocks of all
   * other uploads itself.
   */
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

  /** Closes the last shard, waits until all shards have copies, and pins the root. */
  async finish(root: CidString, options: PinOptions, call: ClaimOptions): Promise<void> {
    const { connector, pins, copies } = this.#parts
    const { signal } = this.#init
    await this.#closeLast()
    await this.#dag?.assertComplete(root, connector, { signal })
    const before = await pins.listed(root)
    if (before !== undefined && before.type !== 'meta-pin')
      throw new InvalidPinError(`${root} is pinned already, in one piece. Unpin it to spread it over several peers`)
    const factors = before && (await this.#copyLike(before))
    // If the root is already pinned, this upload gives it new shards. Their holders may have reused damaged blocks that
    // they already had. Repair the new shards before the root switches to them, while the old shards still exist.
    const repair = await copies.repairer(before === undefined ? [root] : this.#shards.slice(-1), { signal })
    if (before !== undefined) this.shortfall = worse(this.shortfall, await repair())
    await this.#handOver(root, (call.upload === 'keep-name' && before?.name) || options.name, factors)
    await this.#pin([{ cid: root, options, part: { type: 'meta-pin', reference: this.#shards.at(-1) } }], call)
    if (before === undefined) this.shortfall = worse(this.shortfall, await repair())
  }

  /** Like `finish`, but only replaces the shards of an existing root, unless it has been removed or replaced since. */
  async switchFrom({ cid, reference }: Pin, name: string): Promise<void> {
    const { pins, copies } = this.#parts
    const { signal } = this.#init
    await this.#closeLast()
    const before = await pins.get(cid)
    const factors = before && (await this.#copyLike(before))
    await (await copies.repairer(this.#shards.slice(-1), { signal }))()
    await this.#handOver(cid, name, factors)
    await pins.switchShards(cid, reference, this.#shards.at(-1)!, { signal })
  }

  async #closeLast(): Promise<void> {
    // Content that is inlined in its CID has no blocks. It gets an empty shard, because a root must reference a last
    // shard.
    if (this.#shards.length === 0) this.#open ??= this.#begin()
    if (this.#open !== undefined) await this.#close(this.#open)
    await Promise.all(this.#copying)
  }

  /** Turns the upload's claims on the shards into claims of the root. */
  async #handOver(root: CidString, name: string, factors: Partial<PinOptions> | undefined): Promise<void> {
    const ofRoot = { ...factors, expireAtMs: undefined, metadata: { [SHARD_OF]: root } }
    await this.#pin(this.#shards.map((_cid, at) => this.#shard(at, ofRoot, name)))
  }

  /**
   * Gives the new shards as many copies as the existing root has, before they replace its old shards.
   *
   * @returns the replication factors of the new shards
   */
  async #copyLike(root: Pin): Promise<Partial<PinOptions>> {
    const first = (await this.#parts.pins.get(this.#shards[0]!)) ?? root
    const { replicationFactorMin, replicationFactorMax } = merge([first, root])
    const factors = { replicationFactorMin, replicationFactorMax }
    if (hasSameFactors(factors, first)) return {}
    for (const at of this.#shards.keys()) await this.#replicate(at, factors)
    return factors
  }

  /**
   * Releases the blocks and shards that this upload has reserved. It must be called whether or not the upload has
   * succeeded.
   */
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
    const { signal, options } = this.#init
    const storing = this.#parts.connector.putBlocks(queue, { signal, isPublic: options.private !== true })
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

  /**
   * Builds the block that lists the blocks of a shard. Its CID must not be in use as a shard of a pinned root or of
   * another running upload. The block therefore contains a counter, `number`, which is increased until the CID is free.
   */
  async #list(blocks: readonly CID[]): Promise<IpfsBlock> {
    const { taken, self } = this.#init
    for (let number = 0; ; number++) {
      // The list includes this peer's ID, so that uploads on different peers never produce the same shard. A peer knows
      // only which shards its own uploads are using.
      //
      // The list also includes the CID of the previous shard. A shard's pin can reference only one previous shard, so
      // all roots that share this shard must have the same one before it. That CID is stored as text, because a link
      // would make this shard's holders pin the previous shard too.
      const { cid, bytes } = blockOf({ blocks, number, peer: self, previous: this.#shards.at(-1) ?? '' })
      if (taken.has(cid)) continue
      taken.add(cid)
      const pin = await this.#parts.pins.get(cid)
      const root = pin?.metadata[SHARD_OF]
      if (root === undefined || (await this.#parts.pins.get(root))?.type !== 'meta-pin') return { cid, bytes }
      taken.delete(cid)
    }
  }

  /** Pins a shard, and protects its blocks on this peer until the holders have their copies. */
  async #copy(shard: OpenShard, at: number): Promise<void> {
    const { release } = await shard.storing
    await this.#replicate(at).finally(release)
  }

  async #replicate(at: number, factors: Partial<PinOptions> = {}): Promise<void> {
    await this.#pin([this.#shard(at, { ...factors, ...unfinished() })])
    const pin = await this.#parts.pins.get(this.#shards[at]!)
    if (pin === undefined) throw new PinNotFoundError()
    const shortfall = await this.#parts.copies.wait(pin, { signal: this.#init.signal })
    this.shortfall = worse(this.shortfall, shortfall)
  }

  #shard(at: number, more: Partial<PinOptions>, name = this.#init.options.name): PinsetRequest {
    const { options } = this.#init
    return {
      cid: this.#shards[at]!,
      options: { ...options, name: `${name}-shard-${at}`, protected: undefined, ...more },
      part: { type: 'shard-pin', reference: this.#shards[at - 1] }
    }
  }

  async #pin(requests: readonly PinsetRequest[], call: ClaimOptions = {}): Promise<void> {
    const refusals = await this.#parts.pins.pinMany(requests, { ...call, signal: this.#init.signal })
    const refusal = refusals.find((error) => error !== undefined)
    if (refusal !== undefined) throw refusal
  }
}

const unfinished = (): Pick<AddOptions, 'expireAtMs' | 'metadata'> => ({
  expireAtMs: clusterClock.after(UNFINISHED_MS),
  metadata: {}
})
