/**
 * Adds, removes, lists and verifies the pins of the embedded node.
 *
 * When `pin` resolves, the pin and every block of its DAG are durable: they survive a power failure, and garbage
 * collection does not delete them until `unpin` is called. To guarantee this, the block store never writes a pin to
 * disk before the pin's blocks (`store/block-store.ts`).
 *
 * A new version of a large DAG is pinned by its difference from an earlier version (`store/count-tables.ts`). Whenever
 * that is not possible or in doubt, the whole DAG is walked.
 */

import { Deadline, invariant, limitGarbageInSteps } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type {
  CheckedRoot,
  IpfsPinOptions,
  Lease,
  LeaseEnd,
  PinCheck,
  PinPrivacy,
  PinProgress
} from '../../connector.ts'
import { assertHashKnown, blockKey, builtInBytes, parseCid, unpackCid } from '../../dag/cids.ts'
import { DagChecks } from '../../dag/dag-check.ts'
import { assertCodecKnown, isLeafCodec } from '../../dag/links.ts'
import type { NodeSet } from '../../dag/multihash-set.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { CidString, MultiaddrString, PinRoot } from '../../types.ts'
import type { Network } from '../network/network.ts'
import type { BlockLoader } from '../reading/block-loader.ts'
import type { Receipts } from '../receiving/receipts.ts'
import { StaleTableError } from '../store/block-counts.ts'
import type { Change } from '../store/block-index.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { Collector } from '../store/collector.ts'
import type { CountTables, TableHint, TableMove } from '../store/count-tables.ts'
import { despiteBusyDisks } from '../store/disk-io.ts'
import type { Garbage } from '../store/garbage.ts'
import type { IndexRebuild } from '../store/index-rebuild.ts'
import type { LeaseStore } from '../store/lease-store.ts'
import { isComplete } from '../store/pin-audit.ts'
import type { PinStore, StoredPin } from '../store/pin-store.ts'
import { privacyChange } from '../store/pin-store.ts'
import type { Publicity } from '../store/publicity.ts'
import { type FetchControl, LineageTurns } from './lineage-turns.ts'
import type { FetchBlock, FetchedDag, PinFetcher } from './pin-fetcher.ts'

/** `pinSmall` gives up on the DAGs that it has not fetched after this time. */
const SMALL_PINS_MS = 3000

/** The fields of `IpfsPinOptions` that can be sent to the node's worker thread. */
export interface NodePinOptions
  extends TableHint,
    PinPrivacy,
    Pick<IpfsPinOptions, 'mode' | 'isAtRemote' | 'pinnedAtMs'> {
  readonly origins?: readonly MultiaddrString[] | undefined
  /** Set by `pinSmall`. The pin then fails if the DAG is large, or if the sources do not deliver a block at once. */
  readonly isSmall?: boolean
}

interface PinRequest extends NodePinOptions {
  /** Set for a lease. It gets the size of the pin, and returns a change to write together with the pin. */
  readonly withLease?: (bytes: number) => Change
}

export interface PinnerComponents {
  readonly leases: LeaseStore
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly tables: CountTables
  readonly garbage: Garbage
  readonly collector: Collector
  readonly loader: BlockLoader
  readonly fetcher: PinFetcher
  readonly receipts: Receipts
  readonly rebuild: IndexRebuild
  readonly publicity: Publicity
  readonly network: () => Network
  /**
   * Called when all blocks of a public pin are stored, just before the pin is written.
   *
   * @param added - the DAG nodes that the previous version did not have, if they are known
   */
  readonly onFetched: (pin: StoredPin, added: NodeSet | undefined) => void
  readonly onPinsLost: () => void
  /** Aborts when the node stops. */
  readonly stopped: AbortSignal
}

export class Pinner {
  readonly #parts: PinnerComponents
  readonly #turns: LineageTurns
  readonly #checks = new DagChecks()

  constructor(components: PinnerComponents) {
    this.#parts = components
    this.#turns = new LineageTurns(components.stopped)
  }

  /**
   * Fetches the missing blocks of a DAG, and then writes its pin. There is no timeout: it waits for the blocks until
   * the signal aborts.
   */
  async pin(
    cidString: CidString,
    options: PinRequest,
    signal: AbortSignal,
    onProgress: (progress: PinProgress) => void
  ): Promise<void> {
    const { blocks, pins, publicity } = this.#parts
    const cid = parseCid(cidString)
    assertHashKnown(cid)
    if (options.mode === 'recursive') assertCodecKnown(cid)
    // A lease leaves a public pin public, because its write may fail. A public pin that was cancelled or removed has
    // left only its labels.
    const wasPublic = (): boolean => pins.isPublic(cid) || blocks.labels.get(blockKey(cid)) === 'public'
    const withdraws = options.isPrivate === true && options.withLease === undefined
    if (withdraws && wasPublic()) await publicity.withdraw(cid, options.lineage !== undefined && pins.isPublic(cid))
    await this.#pin(cid, options, signal, onProgress)
    // The fetch of a cancelled public pin may still have been running, and a withdrawal spares its blocks.
    if (withdraws && wasPublic()) await publicity.withdraw(cid, false)
  }

  async #pin(
    cid: CID,
    options: PinRequest,
    signal: AbortSignal,
    onProgress: (progress: PinProgress) => void
  ): Promise<void> {
    const { blocks, pins } = this.#parts
    const isPinned = (): boolean => pins.get(cid) === options.mode && (options.isPrivate === true || pins.isPublic(cid))
    // If the CID is already pinned, its DAG need not be walked again. The exception is when the store has lost blocks
    // and has not yet found out which pins needed them, because this pin could be one of those. A lease cannot rely
    // on a pin either, which may be about to end.
    if (!blocks.hasLoss && options.withLease === undefined && isPinned()) {
      // An earlier `unpin` of this CID may have been interrupted while its deletion was still waiting to be written.
      // Wait for all pending writes, and then check that the pin still exists.
      await blocks.commit().catch(() => undefined)
      if (isPinned()) return
    }
    const pin = { cid, mode: options.mode }
    const nextReport = addingUp((progress) => signal.aborted || onProgress(progress))
    const { lineage, updateFrom } = options
    if ((lineage ?? updateFrom) !== undefined && options.mode === 'recursive' && !isLeafCodec(cid)) {
      const fetch = (control: FetchControl) => this.#pinByDifference(pin, options, control, signal)
      const isDone = await (lineage === undefined
        ? fetch({ signal, report: nextReport() })
        : this.#turns.run(lineage, signal, nextReport, fetch))
      signal.throwIfAborted()
      if (isDone) return
    }
    await this.#fetchAndWrite(pin, options, { signal, report: nextReport() }, signal)
  }

  /** Pins a root under a lease, and returns its size. It fails unless the sources deliver a missing block at once. */
  async lease(lease: Lease, isPrivate: boolean, signal: AbortSignal): Promise<number | undefined> {
    const begin = await this.#parts.leases.prepare(lease)
    let size: number | undefined
    const withLease = (bytes: number): Change => {
      size = bytes
      return begin()
    }
    const options = { mode: 'recursive', lineage: lease.lineage || undefined, isPrivate, withLease } as const
    await this.pin(lease.cid, options, signal, () => {})
    return size
  }

  /** Implements `LeaseFeatures.end`. */
  async endLeases(ends: readonly LeaseEnd[]): Promise<void> {
    const { leases, blocks, tables, collector } = this.#parts
    await leases.end(ends, (changes) => blocks.commit(changes))
    for (const { cid, unpins } of ends) if (unpins) tables.unpinned(parseCid(cid))
    collector.noteGarbage()
  }

  /** Implements `EmbeddedFeatures.pinSmall`. The pins share requests and syncs simply because they run together. */
  async pinSmall(
    cids: readonly CidString[],
    arePrivate: readonly boolean[],
    signal: AbortSignal
  ): Promise<('fetched' | 'pinned' | undefined)[]> {
    // So many requests at once would exceed a limit on the rate.
    if (this.#parts.fetcher.isThrottled) return []
    limitGarbageInSteps()
    using deadline = new Deadline(SMALL_PINS_MS, signal)
    return await Promise.all(
      cids.map((cid, at) => {
        let isRead = false
        const onProgress = ({ unreadBlocks }: PinProgress): void => {
          isRead = unreadBlocks === 0
        }
        return this.pin(
          cid,
          { mode: 'recursive', isSmall: true, isPrivate: arePrivate[at] },
          deadline.signal,
          onProgress
        ).then(
          () => (isRead ? 'fetched' : 'pinned'),
          () => undefined
        )
      })
    )
  }

  /** Resolves when the fetches that outlive their cancelled pins have ended. Call it after `stopped` has aborted. */
  ended(): Promise<void> {
    return this.#turns.ended()
  }

  /** Pins with the help of a table of reference counts. Returns false if the whole DAG must be walked instead. */
  async #pinByDifference(
    pin: StoredPin,
    options: PinRequest,
    control: FetchControl,
    wanted: AbortSignal
  ): Promise<boolean> {
    using move = await this.#parts.tables.begin(pin.cid, options, control.signal)
    if (move === undefined) return false
    try {
      await this.#fetchAndWrite(pin, options, control, wanted, move)
      return true
    } catch (error) {
      if (!(error instanceof StaleTableError)) throw error
      move.distrust()
      return false
    }
  }

  /** @param wanted - aborts when the pin is cancelled. A fetch that continues after that only moves the table. */
  async #fetchAndWrite(
    pin: StoredPin,
    options: PinRequest,
    control: FetchControl,
    wanted: AbortSignal,
    move?: TableMove
  ): Promise<void> {
    const { blocks, pins, garbage, loader, fetcher, receipts, rebuild, publicity } = this.#parts
    const { cid } = pin
    const { signal, onRequest } = control
    const { mark: since, losses } = blocks
    const isPublic = options.isPrivate !== true
    const from = move?.from
    // The branches that the walk skips are public only if the previous version is.
    const skipsPrivate = isPublic && from !== undefined && !(pins.get(from) === 'recursive' && pins.isPublic(from))
    const published = !isPublic ? [] : from === undefined || skipsPrivate ? [pin] : [pin, { ...pin, cid: from }]
    const publish = (block: CID): void => {
      // A fetch can outlive its pin, which may have become private.
      if (!wanted.aborted) publicity.publish(block)
    }
    const onStored = isPublic ? publish : undefined
    let isWritten = false
    const work = async (): Promise<void> => {
      const { origins = [], isAtRemote = false, isSmall = false, withLease } = options
      const isRepair = pins.isIncomplete(cid)
      let progress: PinProgress = { blocks: 0, bytes: 0 }
      const report = (change: Partial<PinProgress>): void => {
        progress = { ...progress, ...change }
        control.report(progress)
      }
      const onReport = (providerReport: string): void => report({ providerReport })
      const isSecret = !isPublic && options.isForeign !== true
      const wish = { root: cid, origins, isStoredBefore: isRepair || isAtRemote, isSecret, onReport }
      using supply = isSmall || withLease ? undefined : this.#parts.network().supplyOf(wish, signal)
      const waiting = { blocks, pinnedAtMs: options.pinnedAtMs, onWait: (isWaiting: boolean) => report({ isWaiting }) }
      const fetch: FetchBlock = async (block, fetchSignal) => {
        const finding = rebuild.find(block, fetchSignal, waiting)
        const found = finding && (await finding)
        if (found !== undefined) return { size: found.length, bytes: found }
        onRequest?.(1)
        try {
          return await loader.fetch(block, fetchSignal, isRepair ? 'repair' : 'pin', supply?.ask ?? 'nobody')
        } finally {
          onRequest?.(-1)
        }
      }
      // A table of reference counts needs the walk, because that counts the links.
      const received = move === undefined && pin.mode === 'recursive' ? receipts.totalsOf(cid) : undefined
      if (received !== undefined) report({ blocks: received.blocks, unreadBlocks: received.blocks })
      const { bytes, added }: FetchedDag = await (received ??
        fetcher.fetchAll(pin, fetch, signal, report, { move, isSmall, onStored }))
      if (received !== undefined && isPublic) await this.#publishAll(received.links.cids())
      // The second walk counts from zero, and the progress must not go back.
      const reportAgain = (walked: Partial<PinProgress>): void =>
        report({ blocks: Math.max(progress.blocks, walked.blocks ?? 0) })
      if (skipsPrivate) await fetcher.fetchAll(pin, fetch, signal, reportAgain, { onStored })
      signal.throwIfAborted()
      const isRootHere = blocks.has(cid) || builtInBytes(cid) !== undefined
      const isExplained = blocks.losses !== losses || blocks.mark !== since
      invariant(isRootHere || isExplained, () => `${cid} was about to be pinned without its root block`)
      const checkSynced = blocks.syncCheck('their copy is acknowledged')
      const write = (changes: readonly Change[]): Promise<void> => {
        if (isPublic) this.#parts.onFetched(pin, skipsPrivate ? undefined : added)
        isWritten = !wanted.aborted
        // A direct pin replaces a recursive one.
        if (pin.mode === 'direct') this.#beforeEnd(cid)
        if (!isWritten) return blocks.commit(changes, since)
        const others = [...changes, ...(withLease ? [withLease(bytes)] : [])]
        if (isPublic || withLease === undefined) others.push(privacyChange(cid, isPublic))
        return pins.put(cid, pin.mode, since, bytes, others)
      }
      await (move === undefined ? write([]) : move.finish(write))
      checkSynced()
    }
    await garbage.whilePinning(pin, () => publicity.whilePublishing(published, work))
    if (!isWritten) return
    // When the store loses a block, it checks all stored pins for completeness. A pin that is still being fetched is
    // not stored yet, so that check misses it. If a block was lost during the fetch, this pin is therefore checked
    // here.
    if (blocks.losses !== losses && !(await isComplete(blocks, pin, this.#parts.stopped))) {
      await pins.markIncomplete(cid)
      throw new IpfsRequestError(`a block of ${cid} was lost on this disk while it was being pinned`, 'corrupt')
    }
  }

  /** @param cids - in the encoding of `packCid` */
  async #publishAll(cids: Iterable<string>): Promise<void> {
    const { blocks, publicity } = this.#parts
    for (const packed of cids) {
      publicity.publish(unpackCid(packed))
      if (blocks.labels.isFull) await blocks.commit()
    }
  }

  async unpin(cid: CidString): Promise<void> {
    const root = parseCid(cid)
    this.#beforeEnd(root)
    await this.#parts.pins.delete(root)
    this.#parts.tables.unpinned(root)
    this.#parts.collector.noteGarbage()
  }

  #beforeEnd(cid: CID): void {
    const mode = this.#parts.pins.get(cid)
    if (mode !== undefined) this.#parts.garbage.beforeUnpin({ cid, mode })
  }

  /** Lists the pins, except those that have lost blocks. */
  async *list(): AsyncGenerator<PinRoot> {
    const { pins } = this.#parts
    for await (const { cid, mode } of pins.list()) if (!pins.isIncomplete(cid)) yield { cid: cid.toString(), mode }
  }

  /**
   * Implements `IpfsConnector.verifyPin`: checks that all blocks of a pin are present and intact. A pin that fails the
   * check is reported as not pinned from then on.
   */
  async verify(pin: CheckedRoot, signal: AbortSignal): Promise<PinCheck> {
    const { blocks, pins, onPinsLost } = this.#parts
    const root = parseCid(pin.cid)
    const readIntact = (block: CID): Promise<Uint8Array | undefined> =>
      despiteBusyDisks(() => blocks.readIntact(block), signal)
    // Mark the pin as incomplete now, instead of waiting for the background check of all pins that follows the loss of
    // a block. The caller may pin the CID again at once to repair it, before that check has finished.
    const onDamaged = (): Promise<void> => pins.markIncomplete(root).finally(onPinsLost)
    return await this.#checks.check(pin, { readIntact, heldMode: () => pins.get(root), onDamaged, signal })
  }
}

/**
 * Combines the progress of the fetches that one pin waits for or runs, so that the numbers never go down. Each call of
 * the result returns the function to which the next fetch reports.
 */
function addingUp(onProgress: (progress: PinProgress) => unknown): () => (progress: PinProgress) => void {
  let total: PinProgress = { blocks: 0, bytes: 0 }
  return () => {
    const before = total
    return (progress) => {
      total = { ...progress, blocks: before.blocks + progress.blocks, bytes: before.bytes + progress.bytes }
      onProgress(total)
    }
  }
}
