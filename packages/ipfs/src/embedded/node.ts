/**
 * An IPFS node with a block store, a pin set and block exchange. It runs in a worker thread (`worker.ts`). Its methods correspond to those of
 * `IpfsConnector`, through which its owner uses it.
 *
 * When `pin` resolves, every block of the DAG and the pin itself survive a loss of power, and no garbage collection
 * removes them until `unpin`. The block store writes a pin together with its last blocks, or after them (`block-store.ts`).
 */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger, WorkerStatus } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { ballastFolderFor, isDamage, keepReserve } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import type {
  AnnounceStatus,
  BlockCopies,
  BlockRemoval,
  Discard,
  DiskInit,
  DiskStatus,
  IpfsBlock,
  PinCheck,
  PinProgress,
  PublicStatus,
  RepoStat,
  SwarmRoles,
  WipeResult
} from '../connector.ts'
import { isOnlyUse, LARGE_BLOCK_BYTES } from '../dag/block-buffers.ts'
import { assertHashKnown, inlineBytes, parseCid, rawCidOf, unpackCid } from '../dag/cids.ts'
import { checkDag, requirePin } from '../dag/dag-check.ts'
import { assertCodecKnown } from '../dag/links.ts'
import { readFile, resolvePath } from '../dag/unixfs.ts'
import { DenyList } from '../deny/deny-list.ts'
import { isDenied } from '../deny/read-guard.ts'
import { releaseTables } from '../deny/rule-table.ts'
import { IpfsRequestError, IpfsUnavailableError } from '../errors.ts'
import type { NodeAddresses } from '../network-features.ts'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, PinMode, PinRoot } from '../types.ts'
import { Bandwidth } from './bandwidth.ts'
import type { AskStrangers } from './exchange/exchange.ts'
import { ServedBlocks } from './exchange/served-blocks.ts'
import { Fetches } from './fetches.ts'
import type { EmbeddedNodeInit } from './init.ts'
import { Network } from './network.ts'
import { PinFetcher } from './pin-fetcher.ts'
import { AnnouncedContent } from './routing/announced-content.ts'
import { Announcer } from './routing/announcer.ts'
import { provide } from './routing/provide.ts'
import { loadSweep, saveSweep } from './routing/sweep-store.ts'
import { Searches } from './searches.ts'
import { BlockStore } from './store/block-store.ts'
import { Collector } from './store/collector.ts'
import { DeletionGate } from './store/deletion-gate.ts'
import { despiteBusyDisks } from './store/disk-io.ts'
import { diskRow } from './store/disk-rows.ts'
import { Disks } from './store/disks.ts'
import { noteLostPins } from './store/folder-notes.ts'
import { Garbage } from './store/garbage.ts'
import { IndexRebuild } from './store/index-rebuild.ts'
import { noteDamagedIndex, openIndex } from './store/open-index.ts'
import type { Place } from './store/pack-format.ts'
import { PackSealer } from './store/pack-sealer.ts'
import { isComplete } from './store/pin-audit.ts'
import { StoredSizes } from './store/pin-sizes.ts'
import { type PinLine, PinStore, pinLine } from './store/pin-store.ts'
import { RepoLimit, spaceOf } from './store/repo-limit.ts'
import { Scrubber } from './store/scrubber.ts'
import { Upkeep } from './store/upkeep.ts'
import { Uploads } from './uploads.ts'

/** How long a garbage collection waits for a missing or damaged pinned block to be fetched. */
const RESTORE_TIMEOUT_MS = 30_000
/** The same while no other node is connected. */
const RESTORE_ALONE_TIMEOUT_MS = 1000
/** How long the start waits for the check of the store. The check of a large store continues in the background. */
const CHECK_AT_START_MS = 3000
/** The check of more packs, 640 GiB, cannot end in that time, so the start does not wait for it. */
const CHECK_AT_START_PACKS = 10_000

const erasedError = (cid: CID): Error =>
  new IpfsRequestError(`block ${cid} is erased, so this node does not store or fetch it`, 'denied')

/** What the node needs from the program that uses it. */
export interface NodeOwner {
  /** The pins that the owner wants, and for which `lacks` is true. @throws if the owner does not know all of its pins */
  missingPins(signal: AbortSignal): AsyncIterable<PinRoot>
  /** Some pins count as absent from now on, because they have lost blocks. */
  onPinsLost(): void
  /** A block was deleted, lost or moved. */
  onRemoval?(): void
  /** The node cannot continue. A new one on the same folder can. */
  onStuck(error: unknown): void
}

export interface NodePinOptions {
  readonly mode: PinMode
  readonly origins?: readonly MultiaddrString[] | undefined
  readonly isAtRemote?: boolean | undefined
  readonly pinnedAtMs?: number | undefined
}

export class EmbeddedNode {
  readonly sizes: StoredSizes
  readonly fetches: Fetches
  readonly searches: Searches
  readonly #init: EmbeddedNodeInit
  readonly #logger: Logger
  readonly #owner: NodeOwner
  readonly #upkeep: Upkeep
  readonly #database: LevelDatastore
  readonly #blocks: BlockStore
  readonly #served: ServedBlocks
  readonly #pins: PinStore
  readonly #gate: DeletionGate
  readonly #garbage: Garbage
  readonly #collector: Collector
  readonly #scrubber: Scrubber
  readonly #sealer: PackSealer
  readonly #rebuild = new IndexRebuild()
  readonly #limit: RepoLimit
  readonly #disks: Disks
  readonly #uploads: Uploads
  readonly #fetcher: PinFetcher
  readonly #stopped = new AbortController()
  #reserve: AsyncDisposable | undefined
  #network: Network | undefined
  #announcer: Announcer | undefined
  #isIndexUnusable = false
  #denyList: DenyList

  constructor(init: EmbeddedNodeInit, logger: Logger, owner: NodeOwner) {
    this.#owner = owner
    this.#init = init
    this.#logger = logger
    this.#denyList = init.awaitsDenyList === true ? DenyList.pending : DenyList.empty
    this.#database = new LevelDatastore(join(init.folder, 'index'), { compression: false })
    this.#blocks = new BlockStore({
      folder: init.folder,
      database: this.#database,
      maxBytes: init.storageMaxBytes || Number.POSITIVE_INFINITY,
      onStuck: (error) => owner.onStuck(error),
      onRemoval: () => owner.onRemoval?.(),
      onPackBack: () => this.#upkeep.checkAgain(),
      onLoss: () => this.#upkeep.audit()
    })
    this.#served = new ServedBlocks(this.#blocks)
    this.#pins = new PinStore({ database: this.#database, blocks: this.#blocks })
    this.sizes = new StoredSizes({ database: this.#database, blocks: this.#blocks, pins: this.#pins })
    this.#upkeep = new Upkeep(
      {
        blocks: this.#blocks,
        pins: this.#pins,
        logger,
        onIndexDamaged: () => {
          logger.warn('the index of the IPFS node has lost entries, and is completed from the packs')
          return noteLostPins(init.folder)
        },
        rebuild: this.#rebuild,
        onFound: (cid) => this.#network?.exchange.found(cid, () => this.#blocks.get(cid)),
        onChecked: () => this.#endWaitsForStored(),
        onPinsLost: () => owner.onPinsLost(),
        settleDuplicates: () => this.#disks.settleDuplicates(),
        onUnusable: (error) => this.noteFailure(error)
      },
      this.#stopped.signal
    )
    this.#gate = new DeletionGate(
      {
        blocks: this.#blocks,
        pins: this.#pins,
        upkeep: this.#upkeep,
        missingPins: (signal) => owner.missingPins(signal)
      },
      init.folder
    )
    this.#garbage = new Garbage(
      {
        blocks: this.#blocks,
        gate: this.#gate,
        isErased: (cid) => this.#isErased(cid),
        restore: (cid, signal) => this.#restore(cid, signal)
      },
      { folder: init.folder }
    )
    this.searches = new Searches({ blocks: this.#blocks, upkeep: this.#upkeep }, init.folder)
    this.#collector = new Collector({ garbage: this.#garbage, repoStat: () => this.repoStat(), logger })
    this.#scrubber = new Scrubber({ blocks: this.#blocks, logger, intervalMs: init.scrubIntervalMs ?? 0 })
    this.#sealer = new PackSealer({ blocks: this.#blocks, repoStat: () => this.repoStat() })
    const shared = { blocks: this.#blocks, garbage: this.#garbage }
    this.#fetcher = new PinFetcher({
      ...shared,
      read: (cid, signal) => this.#read(cid, signal),
      assertNotErased: (cid) => this.#assertNotErased(cid),
      bandwidth: new Bandwidth(init.copyBytesPerSecond ?? 0),
      usefulWants: () => this.#net.usefulWants,
      logger
    })
    this.#uploads = new Uploads({
      ...shared,
      store: (cid, bytes) => this.#store(cid, bytes),
      pushTo: (nodes, uploadId) => this.#net.pushTo(nodes, uploadId),
      onReleased: () => this.#collector.noteGarbage()
    })
    this.fetches = new Fetches({
      holds: this.#uploads,
      supplyOf: (supply, signal) => this.#net.supplyOf(supply, signal),
      read: (cid, signal, ask) => this.#read(cid, signal, ask)
    })
    this.#disks = new Disks(
      {
        blocks: this.#blocks,
        logger,
        isChecked: () => this.#upkeep.doubt === undefined,
        onPacksFound: () => this.#upkeep.checkAgain()
      },
      init.folder,
      this.#stopped.signal
    )
    this.#limit = new RepoLimit(init.storageMaxBytes, () => spaceOf(init.folder), this.#disks)
  }

  async start(): Promise<void> {
    const { folder, reserveFolder } = this.#init
    mkdirSync(folder, { recursive: true })
    if (reserveFolder !== undefined)
      this.#reserve = keepReserve(folder, this.#logger, this.#stopped.signal, ballastFolderFor(folder, reserveFolder))
    try {
      await openIndex(this.#database, folder, this.#logger)
      this.#blocks.open()
      if (await this.#rebuild.open(this.#blocks, this.#database)) await noteLostPins(folder)
      await this.#pins.open()
      await this.#disks.start(this.#init.disks ?? [])
      this.#upkeep.start(() => {
        this.#scrubber.start()
        this.#sealer.start()
      })
      this.#collector.start()
      void this.#upkeep.settled().then(() => this.sizes.worker.start())
      this.#network = await Network.start(
        {
          blocks: this.#blocks,
          served: this.#served,
          keeper: this.#uploads,
          denyList: () => this.#denyList,
          logger: this.#logger
        },
        this.#init
      )
    } catch (error) {
      if (isDamage(error)) await noteDamagedIndex(folder)
      await this.stop()
      throw error
    }
    this.#startAnnouncing()
    if (this.#blocks.packs.sizes.size > CHECK_AT_START_PACKS) return
    await this.#upkeep.settledWithin(CHECK_AT_START_MS, this.#stopped.signal)
  }

  /** Has the index replaced if its damage is the reason of a failure. Some damage is noticed only when a record is read. */
  noteFailure(error: unknown): void {
    // The message of a request error may begin with text of a client, which must not pass for one of LevelDB.
    if (error instanceof IpfsRequestError) this.noteFailure(error.cause)
    else if (isDamage(error) && !this.#isIndexUnusable) this.#replaceIndex(error)
  }

  #replaceIndex(error: unknown): void {
    this.#isIndexUnusable = true
    this.#logger.error(
      { error: errorMessage(error) },
      'the index of the IPFS node is damaged. The node restarts, and makes it again from the packs'
    )
    const stuck = (): void => this.#owner.onStuck(error)
    void noteDamagedIndex(this.#init.folder).then(stuck, stuck)
  }

  #startAnnouncing(): void {
    const { network, announce = 'none' } = this.#init
    if (network === 'private' || announce === 'none') return
    this.#announcer = new Announcer(
      {
        dht: this.#net.dht,
        startStranger: () => this.#net.startStranger(),
        content: new AnnouncedContent({
          strategy: announce,
          blocks: this.#blocks,
          pins: this.#pins,
          denyList: () => this.#denyList
        }),
        loadState: () => loadSweep(this.#database),
        saveState: (state) => saveSweep(this.#blocks, state),
        logger: this.#logger
      },
      { spoolFile: join(this.#init.folder, 'sweep.tmp') }
    )
    if (!this.#denyList.data.isPending) this.#announcer.start()
  }

  setDenyList(list: DenyList): void {
    const { isPending } = this.#denyList.data
    releaseTables(this.#denyList.data.tables, list.data.tables)
    this.#denyList = list
    const exchange = this.#network?.exchange
    for (const cid of exchange?.wanted() ?? []) if (this.#isErased(cid)) exchange?.fail(cid, erasedError(cid))
    if (isPending) this.#announcer?.start()
  }

  /** Undefined if this node does not announce content. */
  get announceStatus(): AnnounceStatus | undefined {
    return this.#announcer?.counts
  }

  /** Undefined for a private node. */
  publicStatus(): PublicStatus | undefined {
    const status = this.#net.publicStatus()
    if (status === undefined) return undefined
    return this.#announcer ? { ...status, announcing: this.#announcer.health } : { ...status, state: 'silent' }
  }

  get hasLostIndex(): boolean {
    return this.#rebuild.hasLostIndex
  }

  workers(): WorkerStatus[] {
    const detail = this.#init.network === 'private' ? 'the network is private' : 'announce is none'
    return [
      this.#scrubber.status(),
      this.#collector.status(),
      this.#rebuild.activity.status(),
      this.#sealer.status(),
      this.sizes.worker.status(),
      this.#announcer?.status() ?? { name: 'announcing', state: 'off', detail },
      ...this.disks().map(diskRow)
    ]
  }

  disks(): DiskStatus[] {
    return this.#disks.statuses()
  }

  /** See `Disks.set`. */
  setDisks(disks: readonly DiskInit[]): Promise<void> {
    return this.#disks.set(disks)
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new IpfsUnavailableError('the IPFS node is stopping'))
    const collected = this.#collector.stop()
    await this.#disks.ended()
    await this.sizes.worker.stop()
    await this.#upkeep.ended()
    await Promise.all([this.#scrubber.stop(), this.#sealer.stop()])
    await this.#announcer?.stop()
    await this.#network?.stop()
    this.#served.close()
    await collected
    await this.#blocks.close()
    await this.#database.close()
    await this.#reserve?.[Symbol.asyncDispose]()
  }

  get #net(): Network {
    if (this.#network === undefined) throw new Error('the node has not been started')
    return this.#network
  }

  id(): IpfsId {
    return { id: this.#net.peerId, addresses: this.#net.addresses(), error: '' }
  }

  // --- pins -----------------------------------------------------------------------------------------------------------------

  async pin(
    cidString: CidString,
    options: NodePinOptions,
    signal: AbortSignal,
    onProgress: (progress: PinProgress) => void
  ): Promise<void> {
    const cid = parseCid(cidString)
    assertHashKnown(cid)
    if (options.mode === 'recursive') assertCodecKnown(cid)
    // After a loss, any pin may be incomplete.
    if (!this.#blocks.hasLoss && this.#pins.get(cid) === options.mode) {
      // An interrupted unpin may not be on disk yet. After this, it is there, or has failed.
      await this.#blocks.commit().catch(() => undefined)
      if (this.#pins.get(cid) === options.mode) return
    }
    const { mark: since, losses } = this.#blocks
    const pin = { cid, mode: options.mode }
    await this.#garbage.whilePinning(pin, async () => {
      const { origins = [], isAtRemote = false } = options
      const isRepair = this.#pins.isIncomplete(cid)
      let progress: PinProgress = { blocks: 0, bytes: 0 }
      const report = (change: Partial<PinProgress>): void => {
        progress = { ...progress, ...change }
        onProgress(progress)
      }
      using supply = this.#net.supplyOf(
        { root: cid, origins, isStoredBefore: isRepair || isAtRemote, onReport: (search) => report({ search }) },
        signal
      )
      const fetch = this.#rebuild.before(
        (block, fetchSignal) => this.#fetch(block, fetchSignal, isRepair ? 'repair' : 'pin', supply.ask),
        { blocks: this.#blocks, pinnedAtMs: options.pinnedAtMs, onWait: (isWaiting) => report({ isWaiting }) }
      )
      const bytes = await this.#fetcher.fetchAll(pin, fetch, signal, report)
      signal.throwIfAborted()
      this.#announcer?.add(pin)
      await this.#pins.put(cid, options.mode, since, bytes)
    })
    // The search that follows a loss has not seen this pin.
    if (this.#blocks.losses !== losses && !(await isComplete(this.#blocks, pin, this.#stopped.signal))) {
      await this.#pins.markIncomplete(cid)
      throw new IpfsRequestError(`a block of ${cid} was lost on this disk while it was being pinned`, 'corrupt')
    }
  }

  async unpin(cid: CidString): Promise<void> {
    await this.#pins.delete(parseCid(cid))
    this.#collector.noteGarbage()
  }

  async *pinLs(): AsyncGenerator<PinLine> {
    for await (const pin of this.#pins.list()) if (!this.#pins.isIncomplete(pin.cid)) yield pinLine(pin)
  }

  async pinLsCid(cid: CidString): Promise<PinMode | undefined> {
    return this.#pins.get(parseCid(cid))
  }

  pinLsMany(cids: readonly CidString[]): Promise<readonly (PinMode | undefined)[]> {
    return this.#pins.getMany(cids)
  }

  async verifyPin({ cid, mode }: PinRoot, signal: AbortSignal): Promise<PinCheck> {
    const root = parseCid(cid)
    const readIntact = (block: CID): Promise<Uint8Array | undefined> =>
      despiteBusyDisks(() => this.#blocks.readIntact(block), signal)
    const check = await checkDag({ root, mode, readIntact, signal })
    // The search that follows a loss takes a while, and the caller may pin again at once.
    if (!check.isWhole && [mode, 'recursive'].includes(this.#pins.get(root) ?? '')) {
      await this.#pins.markIncomplete(root).finally(() => this.#owner.onPinsLost())
    }
    return requirePin(check, mode, this.#pins.get(root))
  }

  /** See `DeletionGate.lacks`. */
  lacks(pins: readonly PinRoot[]): Promise<readonly boolean[]> {
    return this.#gate.lacks(pins)
  }

  async findNear(cids: readonly CidString[]): Promise<readonly CidString[]> {
    const isNear = async (text: CidString): Promise<boolean> => {
      const cid = parseCid(text)
      return inlineBytes(cid) !== undefined || this.#blocks.has(cid) || (await this.#net.isNear(cid))
    }
    const near = await Promise.all(cids.map(isNear))
    return cids.filter((_cid, at) => near[at])
  }

  async isOutOfReach(text: CidString): Promise<boolean> {
    const cid = parseCid(text)
    return (await this.#net.isOutOfReach(cid)) && !this.#blocks.has(cid)
  }

  // --- blocks ---------------------------------------------------------------------------------------------------------------

  /** See `Uploads.put`. */
  putBlocks(
    source: AsyncIterable<IpfsBlock>,
    uploadId: number,
    signal: AbortSignal,
    copyTo?: BlockCopies
  ): Promise<void> {
    return this.#uploads.put(source, uploadId, signal, copyTo)
  }

  release(uploadId: number): void {
    this.#uploads.end(uploadId)
  }

  async getBlock(cidString: CidString, isLocal: boolean, signal: AbortSignal): Promise<Uint8Array> {
    const cid = parseCid(cidString)
    if (!isLocal) return this.#read(cid, signal)
    this.#blocks.pace.noteUse()
    const bytes = inlineBytes(cid) ?? (await this.#blocks.read(cid, signal))
    if (bytes === undefined) throw new IpfsRequestError(`block ${cid} is not on this node`, 'not-found')
    return bytes
  }

  /** For `pack-reader.ts`. A running garbage collection keeps these blocks, like all that are read. @param cids - as `packCid` makes them */
  locate(cids: readonly string[]): (Place | undefined)[] {
    this.#blocks.pace.noteUse()
    return cids.map((packed) => {
      const cid = unpackCid(packed)
      this.#garbage.touchForRead(cid)
      return this.#blocks.locate(cid)
    })
  }

  /** @param cids - as `packCid` makes them */
  async *readFrom(node: PeerIdString, cids: readonly string[], signal: AbortSignal): ReturnType<Network['readFrom']> {
    yield* this.#net.readFrom(node, cids.map(unpackCid), signal)
  }

  cat(cid: CidString, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return readFile(parseCid(cid), (block, readSignal) => this.#read(block, readSignal), signal)
  }

  async resolve(path: string, signal: AbortSignal): Promise<CidString> {
    return (await resolvePath(path, (block, readSignal) => this.#read(block, readSignal), signal)).toString()
  }

  repoGc(signal: AbortSignal, collectsUnknown = false): AsyncGenerator<{ cid: CidString }> {
    return this.#collector.collect(signal, collectsUnknown)
  }

  removeBlocks(cids: readonly CidString[], signal: AbortSignal): Promise<BlockRemoval[]> {
    return this.#garbage.remove(cids.map(parseCid), signal).finally(() => this.#collector.noteGarbage())
  }

  discard(content: Discard, signal: AbortSignal): Promise<number[]> {
    return this.#garbage.discard(content, signal)
  }

  wipe(keys: AsyncIterable<string>, isComplete: boolean, signal: AbortSignal): Promise<WipeResult> {
    return this.#garbage.wipe(keys, isComplete, signal)
  }

  async *listBlocks(): AsyncGenerator<{ cid: CidString }> {
    for await (const multihash of this.#blocks.multihashes()) yield { cid: rawCidOf(multihash).toString() }
  }

  async countBlocks(signal: AbortSignal): Promise<number> {
    let count = 0
    for await (const page of this.#blocks.index.places(signal)) count += page.length
    return count
  }

  repoStat(): RepoStat {
    const { bytes } = this.#blocks
    return { repoSizeBytes: bytes, storageMaxBytes: this.#limit.bytes(bytes) }
  }

  // --- names ----------------------------------------------------------------------------------------------------------------

  async getNameRecords(name: string, signal: AbortSignal): Promise<Uint8Array[]> {
    return (await this.#net.routing?.getNameRecords(name, signal)) ?? []
  }

  async putNameRecord(name: string, record: Uint8Array, signal: AbortSignal): Promise<void> {
    const { routing } = this.#net
    if (routing === undefined)
      throw new IpfsRequestError(`cannot publish the record of ${name}: the network is private`, 'unsupported')
    await routing.putNameRecord(name, record, signal)
  }

  // --- peers ----------------------------------------------------------------------------------------------------------------

  get network(): Pick<Network, 'directory' | 'traffic'> {
    return this.#net
  }

  async findProviders(text: CidString, count: number, signal: AbortSignal): Promise<NodeAddresses[]> {
    const cid = parseCid(text)
    const { directory, peerId, routing } = this.#net
    const own = this.#blocks.has(cid) && !isDenied(this.#denyList, cid) ? [await directory.describe(peerId)] : []
    return [...own, ...((await routing?.findProviders(cid, count - own.length, signal)) ?? [])]
  }

  async provide(text: CidString, isRecursive: boolean, signal: AbortSignal): Promise<void> {
    const cid = parseCid(text)
    const reason = this.#init.network === 'private' ? 'the network is private' : 'announce is none'
    if (this.#announcer === undefined) throw new IpfsRequestError(`cannot provide: ${reason}`, 'unsupported')
    if (inlineBytes(cid) !== undefined) return
    if (!this.#blocks.has(cid))
      throw new IpfsRequestError(`block ${cid} not found locally, cannot provide`, 'not-found')
    const store = { blocks: this.#blocks, pins: this.#pins, denyList: () => this.#denyList }
    await provide({ dht: this.#net.dht, ...store }, cid, isRecursive, signal)
  }

  swarmPeers(): PeerIdString[] {
    return this.#net.peers()
  }

  async connectSwarm(addresses: readonly MultiaddrString[], signal: AbortSignal, roles?: SwarmRoles): Promise<void> {
    await this.#net.connectSwarm(addresses, signal, roles)
  }

  // --- internal ---------------------------------------------------------------------------------------------------------------

  #isErased(cid: CID): boolean {
    return this.#denyList.block(cid) === 'erased'
  }

  #assertNotErased(cid: CID): void {
    if (this.#isErased(cid)) throw erasedError(cid)
  }

  /** A pin or a read may be waiting for a block of a disk that has come back. */
  async #endWaitsForStored(): Promise<void> {
    const exchange = this.#network?.exchange
    for (const cid of exchange?.wanted() ?? []) {
      const bytes = await this.#blocks.read(cid, this.#stopped.signal)
      if (bytes !== undefined) exchange?.stored(cid, bytes)
    }
  }

  /** Reads a block from disk, or fetches it from other nodes. */
  async #read(cid: CID, signal: AbortSignal, supply?: AskStrangers): Promise<Uint8Array> {
    const inline = inlineBytes(cid)
    if (inline !== undefined) return inline
    assertHashKnown(cid)
    this.#blocks.pace.noteUse()
    this.#garbage.touchForRead(cid)
    // On a listed disk each read waits for another thread, and in the pool several can wait at once.
    const [found] =
      this.#blocks.packs.listed.length > 0
        ? await this.#served.readAll([cid], signal)
        : [await this.#blocks.read(cid, signal)]
    if (found !== undefined) return found
    const fetched = await this.#fetch(cid, signal, 'read', supply)
    // The result may move to the main thread. It is copied if others have waited for it too, or if its memory has more blocks.
    return isOnlyUse(fetched) ? fetched : new Uint8Array(fetched)
  }

  /** @param purpose - `repair`: the block replaces a lost one. `storage_max` is ignored, because the lost bytes may still count, and a collection may need the block */
  async #fetch(
    cid: CID,
    signal: AbortSignal,
    purpose: 'read' | 'pin' | 'repair',
    supply?: AskStrangers
  ): Promise<Uint8Array> {
    const isRepair = purpose === 'repair'
    this.#assertNotErased(cid)
    const ask = supply ?? this.#net.supplyOfReads
    const data = await this.#net.exchange.want(cid, signal, isRepair ? ask : this.#net.unlessDenied(ask))
    const isCold = purpose === 'pin' || data.length >= LARGE_BLOCK_BYTES
    await (isRepair ? this.#put(cid, data, true) : this.#store(cid, data, isCold))
    return data
  }

  /** Stores a verified block. Resolves to false if it already existed. */
  async #store(cid: CID, data: Uint8Array, isCold = false): Promise<boolean> {
    this.#assertNotErased(cid)
    const exceeds = (part: number): boolean => {
      const { bytes } = this.#blocks
      return bytes + data.byteLength > part * this.#limit.bytes(bytes) && !this.#blocks.has(cid)
    }
    for (const wait of this.#collector.waitsForRoom(exceeds)) {
      this.#blocks.pace.hurry()
      await wait
    }
    if (exceeds(1)) {
      const { repoSizeBytes, storageMaxBytes } = this.repoStat()
      const why = this.#limit.reason
      const failure = this.#collector.failure === undefined ? '' : `, and ${this.#collector.failure}`
      throw new IpfsRequestError(
        `cannot store block ${cid} of ${data.byteLength} bytes: the repository holds ${repoSizeBytes} of ${storageMaxBytes} bytes (${why})${failure}`,
        'no-space'
      )
    }
    return await this.#put(cid, data, isCold)
  }

  async #put(cid: CID, data: Uint8Array, isCold: boolean): Promise<boolean> {
    this.#assertNotErased(cid)
    // Synchronous with `put`. A running garbage collection keeps the block because it was touched. A later one finds it through its
    // parents.
    this.#garbage.touch(cid)
    const isNew = await this.#blocks.put(cid, data, isCold)
    this.#net.exchange.stored(cid, data)
    return isNew
  }

  async #restore(cid: CID, signal: AbortSignal): Promise<Uint8Array> {
    this.#logger.warn({ cid: cid.toString() }, 'a pinned block is missing or damaged and is fetched again')
    const timeout = AbortSignal.timeout(this.#net.peers().length === 0 ? RESTORE_ALONE_TIMEOUT_MS : RESTORE_TIMEOUT_MS)
    try {
      return await this.#fetch(cid, AbortSignal.any([signal, timeout]), 'repair')
    } catch (cause) {
      signal.throwIfAborted()
      throw new IpfsRequestError(`pinned block ${cid} is missing here, and no other node sends it`, 'corrupt', {
        cause
      })
    }
  }
}
