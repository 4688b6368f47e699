/**
 * Assembles the embedded IPFS node from its parts, and starts and stops them in the right order. The node runs in a
 * worker thread (`thread/worker.ts`), where `thread/calls.ts` routes each call of the connector to the part that does
 * the work:
 *
 * - `pinning/` for pins, and `receiving/` for uploads
 * - `reading/` for reading and fetching single blocks
 * - `store/` for the disks and garbage collection
 * - `network/` for connections, `exchange/` for the protocols that move blocks, and `routing/` for providers and names
 */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { errorMessage, InvariantWatch, type Logger, SendLimit, type WorkerStatus } from '@quorate/base'
import { ballastFolderFor, FEW_MAPPED_TABLES, isDamage, keepReserve, spaceOf } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import { blockKey } from '../dag/cids.ts'
import { DenyList } from '../deny/deny-list.ts'
import { releaseTables } from '../deny/rule-table.ts'
import { erasedError, IpfsRequestError, IpfsUnavailableError } from '../errors.ts'
import type { IpfsId, PinRoot } from '../types.ts'
import { ServedBlocks } from './exchange/served-blocks.ts'
import type { EmbeddedNodeInit } from './init.ts'
import { Network } from './network/network.ts'
import { NodeRouting } from './network/node-routing.ts'
import { Bandwidth } from './pinning/bandwidth.ts'
import { Leasing } from './pinning/leasing.ts'
import { PinFetcher } from './pinning/pin-fetcher.ts'
import { Pinner } from './pinning/pinner.ts'
import { BlockLoader } from './reading/block-loader.ts'
import { Fetches } from './reading/fetches.ts'
import { Searches } from './reading/searches.ts'
import { BlockWriter } from './receiving/block-writer.ts'
import { Receipts } from './receiving/receipts.ts'
import { Uploads } from './receiving/uploads.ts'
import { BlockStore } from './store/block-store.ts'
import { Collector } from './store/collector.ts'
import { type CountLimits, CountTables } from './store/count-tables.ts'
import { DeletionGate } from './store/deletion-gate.ts'
import { diskRow } from './store/disk-rows.ts'
import { Disks } from './store/disks.ts'
import { noteLostPins } from './store/folder-notes.ts'
import { Garbage } from './store/garbage.ts'
import { IndexRebuild } from './store/index-rebuild.ts'
import { LeaseStore } from './store/lease-store.ts'
import { noteDamagedIndex, openIndex } from './store/open-index.ts'
import { PackSealer } from './store/pack-sealer.ts'
import { StoredSizes } from './store/pin-sizes.ts'
import { PinStore } from './store/pin-store.ts'
import { Publicity } from './store/publicity.ts'
import { RepoLimit } from './store/repo-limit.ts'
import { Scrubber } from './store/scrubber.ts'
import { Upkeep } from './store/upkeep.ts'

/**
 * How long `start` waits for the startup check of the block store. If the check takes longer, it continues in the
 * background.
 */
const CHECK_AT_START_MS = 3000
/**
 * With more pack files than this (about 640 GiB), the startup check cannot finish within `CHECK_AT_START_MS`, so
 * `start` does not wait for it at all.
 */
const CHECK_AT_START_PACKS = 10_000

/** What the node needs from its embedder, the program that runs it. */
export interface NodeEmbedder {
  /**
   * Yields the pins that the embedder expects this node to have, but that the node lacks.
   *
   * @throws if the embedder does not know all of its pins
   */
  missingPins(signal: AbortSignal): AsyncIterable<PinRoot>
  /** Called when some pins have lost blocks. From then on, the node reports those pins as not pinned. */
  onPinsLost(): void
  /** See `Embedder.onLease`. Resolves to undefined if the node must not grant leases now. */
  onLease?(): Promise<string | undefined>
  /** See `Embedder.makeRoom`. */
  makeRoom?(signal: AbortSignal, isRepeat: boolean): Promise<boolean>
  /** See `Embedder.mayReveal`. */
  mayReveal?(cid: string, signal: AbortSignal): Promise<boolean>
  /** Called when a block was deleted, lost, moved or made private. */
  onRemoval?(): void
  /**
   * Called when this instance of the node cannot continue. The embedder can recover by starting a new node on the same
   * folder.
   */
  onStuck(error: unknown): void
}

/** The embedded IPFS node. It owns the block store, the pins, the background work and the network. */
export class EmbeddedNode {
  readonly pinner: Pinner
  readonly loader: BlockLoader
  readonly writer: BlockWriter
  readonly routing: NodeRouting
  readonly sizes: StoredSizes
  readonly fetches: Fetches
  readonly searches: Searches
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly publicity: Publicity
  readonly tables: CountTables
  readonly gate: DeletionGate
  readonly garbage: Garbage
  readonly collector: Collector
  readonly disks: Disks
  readonly uploads: Uploads
  readonly leases: LeaseStore
  readonly leasing: Leasing
  readonly #init: EmbeddedNodeInit
  readonly #logger: Logger
  readonly #embedder: NodeEmbedder
  readonly #upkeep: Upkeep
  readonly #database: LevelDatastore
  readonly #served: ServedBlocks
  readonly #scrubber: Scrubber
  readonly #sealer: PackSealer
  readonly #rebuild = new IndexRebuild()
  readonly #stopped = new AbortController()
  #invariants: InvariantWatch | undefined
  #reserve: AsyncDisposable | undefined
  #network: Network | undefined
  #isIndexUnusable = false
  #denyList: DenyList

  constructor(init: EmbeddedNodeInit, logger: Logger, embedder: NodeEmbedder, countLimits?: CountLimits) {
    this.#embedder = embedder
    this.#init = init
    this.#logger = logger
    this.#denyList = init.awaitsDenyList === true ? DenyList.pending : DenyList.empty
    this.#database = new LevelDatastore(join(init.folder, 'index'), { compression: false, ...FEW_MAPPED_TABLES })
    this.blocks = new BlockStore({
      folder: init.folder,
      database: this.#database,
      maxBytes: init.storageMaxBytes || Number.POSITIVE_INFINITY,
      onStuck: (error) => embedder.onStuck(error),
      onRemoval: () => embedder.onRemoval?.(),
      onPackBack: () => this.#upkeep.checkAgain(),
      onLoss: () => this.#upkeep.audit()
    })
    this.pins = new PinStore({ database: this.#database, blocks: this.blocks })
    const { blocks, pins } = this
    const onWithdrawn = (): void => embedder.onRemoval?.()
    const onPublished = (cid: CID): void => this.#network?.onPublished(cid)
    const publicity = new Publicity({ blocks, pins, folder: init.folder, onPublished, onWithdrawn, logger })
    this.publicity = publicity
    this.#served = new ServedBlocks(blocks, publicity)
    const denyList = (): DenyList => this.#denyList
    const network = (): Network => this.network
    this.leases = new LeaseStore({ database: this.#database, pins, onLease: async () => await embedder.onLease?.() })
    this.sizes = new StoredSizes({ database: this.#database, blocks, pins })
    this.#upkeep = new Upkeep(
      {
        blocks,
        pins,
        logger,
        onIndexDamaged: async () => {
          logger.warn('the index of the IPFS node has lost entries, and is completed from the packs')
          await noteLostPins(init.folder)
          await publicity.onIndexDamaged(this.#stopped.signal)
          embedder.onPinsLost()
        },
        rebuild: this.#rebuild,
        onFound: (cid) => this.#network?.exchange.stored(cid, () => this.blocks.get(cid)),
        onChecked: () => this.#endWaitsForStored(),
        onPinsLost: () => embedder.onPinsLost(),
        settleDuplicates: () => this.disks.settleDuplicates(),
        onUnusable: (error) => this.noteFailure(error)
      },
      this.#stopped.signal
    )
    this.tables = new CountTables(
      { database: this.#database, blocks, pins, upkeep: this.#upkeep, denyList, logger, stopped: this.#stopped.signal },
      countLimits
    )
    this.gate = new DeletionGate(
      {
        blocks,
        pins,
        upkeep: this.#upkeep,
        missingPins: (signal) => embedder.missingPins(signal)
      },
      init.folder
    )
    this.garbage = new Garbage(
      {
        blocks,
        gate: this.gate,
        leases: this.leases,
        isErased: (cid) => this.writer.isErased(cid),
        beforeDeletion: () => this.tables.beforeDeletion(),
        afterCollection: (signal) => publicity.afterCollection(signal),
        restore: (cid, signal) => this.loader.restore(cid, signal)
      },
      { folder: init.folder }
    )
    this.searches = new Searches({ blocks, upkeep: this.#upkeep }, init.folder)
    this.collector = new Collector({
      garbage: this.garbage,
      repoStat: () => this.writer.repoStat(),
      makeRoom: async (signal, isRepeat) => (await embedder.makeRoom?.(signal, isRepeat)) ?? false,
      logger
    })
    this.#scrubber = new Scrubber({ blocks, logger, intervalMs: init.scrubIntervalMs ?? 0 })
    this.#sealer = new PackSealer({ blocks, repoStat: () => this.writer.repoStat() })
    const shared = {
      blocks,
      pins,
      publicity,
      garbage: this.garbage,
      collector: this.collector,
      denyList,
      network,
      logger
    }
    this.disks = new Disks(
      {
        blocks,
        logger,
        isChecked: () => this.#upkeep.doubt === undefined,
        onPacksFound: () => this.#upkeep.checkAgain()
      },
      init.folder,
      this.#stopped.signal
    )
    this.writer = new BlockWriter({
      ...shared,
      folder: init.folder,
      limit: new RepoLimit(init.storageMaxBytes, () => spaceOf(init.folder), this.disks),
      onStored: (cid, bytes) => this.network.exchange.stored(cid, () => bytes)
    })
    this.loader = new BlockLoader({ ...shared, served: this.#served, writer: this.writer })
    this.routing = new NodeRouting({ ...shared, database: this.#database, mayReveal: this.#mayReveal }, init)
    const fetcher = new PinFetcher({
      ...shared,
      read: this.loader.read,
      assertNotErased: (cid) => this.writer.assertNotErased(cid),
      bandwidth: new Bandwidth(init.copyBytesPerSecond ?? 0),
      usefulWants: () => this.network.usefulWants
    })
    const receipts = new Receipts({ ...shared, onReleased: () => this.collector.noteGarbage() })
    this.pinner = new Pinner({
      ...shared,
      receipts,
      leases: this.leases,
      loader: this.loader,
      fetcher,
      tables: this.tables,
      rebuild: this.#rebuild,
      onFetched: (pin, added) => this.routing.announcer?.add(pin, added),
      onPinsLost: () => embedder.onPinsLost(),
      stopped: this.#stopped.signal
    })
    this.uploads = new Uploads({
      ...shared,
      writer: this.writer,
      receipts,
      pushTo: (...upload) => this.network.pushTo(...upload)
    })
    this.leasing = new Leasing({ uploads: this.uploads, pinner: this.pinner, network, stopped: this.#stopped.signal })
    this.fetches = new Fetches({
      holds: receipts,
      supplyOf: (supply, signal) => this.network.supplyOfFetch(supply, signal),
      read: this.loader.read
    })
  }

  readonly #mayReveal = async (cid: CID, signal: AbortSignal): Promise<boolean> =>
    (await this.#embedder.mayReveal?.(cid.toString(), signal).catch(() => false)) ?? true

  async start(): Promise<void> {
    const { folder, reserveFolder } = this.#init
    mkdirSync(folder, { recursive: true })
    this.#invariants = new InvariantWatch(this.#logger)
    if (reserveFolder !== undefined)
      this.#reserve = keepReserve(folder, this.#logger, this.#stopped.signal, ballastFolderFor(folder, reserveFolder))
    try {
      await openIndex(this.#database, folder, this.#logger)
      this.blocks.open()
      if (await this.#rebuild.open(this.blocks, this.#database)) await noteLostPins(folder)
      await this.pins.open()
      await this.publicity.open(this.hasLostIndex)
      await this.leases.open()
      await this.disks.start(this.#init.disks ?? [])
      await this.tables.open()
      this.#upkeep.start(() => {
        this.#scrubber.start()
        this.#sealer.start()
        this.publicity.resume()
      })
      this.collector.start()
      void this.#upkeep.settled().then(() => this.sizes.worker.start())
      const isPublic = (cid: CID): boolean => this.publicity.isPublic(blockKey(cid))
      this.#network = await Network.start(
        {
          blocks: this.blocks,
          publicBlocks: {
            has: (cid) => isPublic(cid) && this.blocks.has(cid),
            get: (cid) => (isPublic(cid) ? this.blocks.get(cid) : undefined)
          },
          labels: this.blocks.labels,
          mayReveal: this.#mayReveal,
          served: this.#served,
          uploads: this.uploads,
          answerLease: (...request) => this.leasing.answer(...request),
          denyList: () => this.#denyList,
          sendLimit: new SendLimit(this.#init.sendLimit),
          logger: this.#logger
        },
        this.#init
      )
    } catch (error) {
      if (isDamage(error)) await noteDamagedIndex(folder)
      await this.stop()
      throw error
    }
    this.routing.start()
    if (this.blocks.packs.sizes.size > CHECK_AT_START_PACKS) return
    await this.#upkeep.settledWithin(CHECK_AT_START_MS, this.#stopped.signal)
  }

  /**
   * Checks whether an error was caused by a damaged index. If so, asks the embedder to restart the node, which then
   * rebuilds the index. A check at startup would not be enough, because some damage shows only when a record is read.
   */
  noteFailure(error: unknown): void {
    // The message of an `IpfsRequestError` may begin with text that a caller supplied, and that text could look like a
    // LevelDB error. So only the cause of such an error is examined.
    if (error instanceof IpfsRequestError) this.noteFailure(error.cause)
    else if (isDamage(error) && !this.#isIndexUnusable) this.#replaceIndex(error)
  }

  #replaceIndex(error: unknown): void {
    this.#isIndexUnusable = true
    this.#logger.error(
      { error: errorMessage(error) },
      'the index of the IPFS node is damaged. The node restarts, and makes it again from the packs'
    )
    const stuck = (): void => this.#embedder.onStuck(error)
    void noteDamagedIndex(this.#init.folder).then(stuck, stuck)
  }

  /** Replaces the deny list, and fails the requests that are waiting for a block that is now erased. */
  setDenyList(list: DenyList): void {
    const { isPending } = this.#denyList.data
    releaseTables(this.#denyList.data.tables, list.data.tables)
    this.#denyList = list
    const exchange = this.#network?.exchange
    for (const cid of exchange?.wanted() ?? []) if (this.writer.isErased(cid)) exchange?.fail(cid, erasedError(cid))
    if (isPending) this.routing.announcer?.start()
  }

  get hasLostIndex(): boolean {
    return this.#rebuild.hasLostIndex
  }

  /** Returns the status of each kind of background work. */
  workers(): WorkerStatus[] {
    const progress = { done: this.#invariants?.failureCount ?? 0, unit: 'internal checks failed' }
    return [
      this.#scrubber.status(),
      this.garbage.status(),
      this.#rebuild.activity.status(),
      this.#sealer.status(),
      this.sizes.worker.status(),
      this.routing.status(),
      ...this.disks.statuses().map(diskRow),
      ...(progress.done > 0 ? [{ name: 'checks', state: 'failing', detail: 'see the log', progress } as const] : [])
    ]
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new IpfsUnavailableError('the IPFS node is stopping'))
    const collected = this.collector.stop()
    await this.disks.ended()
    await this.sizes.worker.stop()
    await this.#upkeep.ended()
    await Promise.all([this.#scrubber.stop(), this.#sealer.stop(), this.publicity.stop()])
    await this.routing.announcer?.stop()
    await this.#network?.stop()
    this.#served.close()
    await Promise.all([collected, this.pinner.ended()])
    await this.tables.settled()
    await this.blocks.close()
    await this.#database.close()
    await this.#reserve?.[Symbol.asyncDispose]()
    this.#invariants?.[Symbol.dispose]()
  }

  /**
   * The networking of the node.
   *
   * @throws if the node has not started yet
   */
  get network(): Network {
    if (this.#network === undefined) throw new Error('the node has not been started')
    return this.#network
  }

  id(): IpfsId {
    return { id: this.network.peerId, addresses: this.network.addresses(), error: '' }
  }

  /**
   * Looks on disk for each block that is being requested from other nodes, and completes the request if the block is
   * found. This happens when a missing disk returns while a pin or a read is waiting for one of its blocks.
   */
  async #endWaitsForStored(): Promise<void> {
    const exchange = this.#network?.exchange
    for (const cid of exchange?.wanted() ?? []) {
      const bytes = await this.blocks.read(cid, this.#stopped.signal)
      if (bytes !== undefined) exchange?.stored(cid, () => bytes)
    }
  }
}
