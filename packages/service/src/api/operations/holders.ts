/**
 * Sends requests about stored content to any peer, including this one: disk usage, sizes of pins, pending removals and
 * garbage collection. It also handles the same requests from other peers.
 */

import { type AbortOptions, errorCode } from '@quorate/base'
import type { CidString, PeerIdString, Pin, TrackerStatus } from '@quorate/client/api'
import type { IpfsConnector, RepoGcOptions, RepoStat } from '@quorate/ipfs'
import type { KeptLookUp, Members, Pins, PinTracker } from '@quorate/ports'
import type { CallOptions } from '../../cluster/rpc/method.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { memberIn } from '../../pins/holders.ts'
import { latestRoot } from '../../pins/placement/latest-root.ts'
import { MAX_DETAIL_LENGTH } from '../../pins/tracker/copy-checks.ts'
import { concerns } from '../../pins/tracker/decide.ts'
import { decodePin } from '../../state/pins/pin-codec.ts'
import { dagBytes } from './dag-size.ts'

/**
 * Timeout between two batches of results from a garbage collection on another peer. It is long, because the IPFS node
 * reads every pin before it deletes the first block, which can take a day. The other peer enforces its own timeout,
 * `repogc_timeout`.
 */
const GC_SILENCE_MS = 7 * 24 * 60 * 60 * 1000

/** Timeout for the sizes of pins, which the holder reads from its disk. */
const SIZES_TIMEOUT_MS = 30_000

/**
 * Timeout for counting a peer's pending removals. The peer may first have to catch up with many changes, and then count
 * many copies.
 */
const REMOVALS_TIMEOUT_MS = 30_000

/** Statuses of a copy that is waiting to be removed. */
const UNPINS: ReadonlySet<TrackerStatus> = new Set(['unpin_queued', 'unpinning', 'unpin_error'])

export interface HoldersComponents {
  readonly members: Members
  readonly pins: Pick<Pins, 'allFollowed'>
  readonly tracker: Pick<PinTracker, 'statusPages'>
  readonly connector: IpfsConnector
  readonly rpc: PeerRpc
  readonly lookUp: KeptLookUp
}

export interface HoldersInit {
  readonly id: PeerIdString
  /**
   * Called after a garbage collection on this peer, so that the peer publishes its new free space before more pins are
   * allocated.
   */
  readonly onCollected: () => void
  /** See `Hooks.dropHistory`. */
  readonly dropHistory?: (signal: AbortSignal, isRepeat: boolean) => Promise<boolean>
}

export class Holders {
  readonly #parts: HoldersComponents
  readonly #init: HoldersInit

  constructor(components: HoldersComponents, init: HoldersInit) {
    this.#parts = components
    this.#init = init
    this.#answerPeers()
  }

  repoStat(peer: PeerIdString, call: CallOptions): Promise<RepoStat> {
    const { connector, rpc } = this.#parts
    return peer === this.#init.id ? connector.repoStat(call) : rpc.call(peer, rpcMethods.ipfs.repoStat, null, call)
  }

  /**
   * Returns the number of copies that a peer still has to remove. It takes into account every change that was committed
   * before this call.
   */
  async keptCopies(peer: PeerIdString, call: AbortOptions): Promise<number> {
    return (await this.removals(peer, call)).count
  }

  /** Like `keptCopies`, and also returns why one of the copies is still kept. */
  async removals(peer: PeerIdString, call: AbortOptions): Promise<{ count: number; reason?: string | undefined }> {
    const { pins, rpc, tracker } = this.#parts
    if (peer !== this.#init.id)
      return await rpc.call(peer, rpcMethods.tracker.removals, null, { ...call, timeoutMs: REMOVALS_TIMEOUT_MS })
    await pins.allFollowed(call)
    let [count, reason] = [0, '']
    for await (const page of tracker.statusPages(UNPINS, call))
      for (const { record, copy } of page) {
        // A holder of a busy tree always has old versions to remove. They are not copies that have moved away.
        const latest = await this.latestRoot(decodePin(record).pin, call)
        if (latest !== undefined && concerns(latest, memberIn(this.#parts.members, peer))) continue
        count++
        reason ||= copy.error
      }
    return reason === '' ? { count } : { count, reason: reason.slice(0, MAX_DETAIL_LENGTH) }
  }

  /** Returns the pin of the current root of the tree that `pin` is a version of, or undefined for any other pin. */
  latestRoot(pin: Pin, call: AbortOptions): Promise<Pin | undefined> {
    return latestRoot(this.#parts.lookUp, pin, call)
  }

  /**
   * Returns the sizes of pins that a peer holds. The size is 0 for a pin whose root block the peer's IPFS node cannot
   * read.
   */
  async pinSizes(peer: PeerIdString, cids: readonly CidString[], call: AbortOptions): Promise<readonly number[]> {
    if (peer === this.#init.id) return await this.#pinSizesHere(cids, call)
    const options = { ...call, timeoutMs: SIZES_TIMEOUT_MS }
    return (await this.#parts.rpc.call(peer, rpcMethods.ipfs.pinSizes, { cids: [...cids] }, options)).bytes
  }

  async #pinSizesHere(cids: readonly CidString[], { signal }: AbortOptions): Promise<number[]> {
    const limit = AbortSignal.timeout(SIZES_TIMEOUT_MS / 2)
    const options = { signal: signal === undefined ? limit : AbortSignal.any([signal, limit]) }
    const { connector } = this.#parts
    return await Promise.all(
      cids.map(
        async (cid) =>
          await connector
            .getBlock(cid, options)
            .then((root) => dagBytes(cid, root))
            .catch(() => 0)
      )
    )
  }

  /**
   * Runs a garbage collection on a peer, and yields the deleted blocks.
   *
   * @param call - `collectUnknown` takes effect only if `peer` is this peer
   */
  collectGarbage(peer: PeerIdString, call: RepoGcOptions): AsyncIterable<{ cid: CidString }> {
    return peer === this.#init.id
      ? this.#collectHere(call)
      : this.#parts.rpc.stream(peer, rpcMethods.ipfs.repoGc, null, { ...call, timeoutMs: GC_SILENCE_MS })
  }

  /** Runs a garbage collection on a peer that only has to make room, and so rewrites far fewer packs. */
  async freeSpace(peer: PeerIdString, call: AbortOptions): Promise<void> {
    const deleted =
      peer === this.#init.id
        ? this.#collectHere({ ...call, isForSpace: true })
        : this.#parts.rpc.stream(peer, rpcMethods.ipfs.freeSpace, null, { ...call, timeoutMs: GC_SILENCE_MS })
    try {
      for await (const _cid of deleted);
    } catch (error) {
      if (errorCode(error) !== 'unknown-method') throw error
      // For 0.26.0: it lacks this call, and all its collections spare those packs.
      for await (const _cid of this.collectGarbage(peer, call));
    }
  }

  async *#collectHere(call: RepoGcOptions): AsyncGenerator<{ cid: CidString }> {
    const { connector } = this.#parts
    const { signal = new AbortController().signal } = call
    let rounds = 0
    try {
      // The embedded node asks for room by itself.
      do yield* connector.repoGc(call)
      while (connector.embedded === undefined && (await this.#init.dropHistory?.(signal, rounds++ > 0)))
    } finally {
      this.#init.onCollected()
    }
  }

  /** Registers the RPC methods that other members call. */
  #answerPeers(): void {
    const { rpc, connector } = this.#parts
    rpc.handle(rpcMethods.tracker.removals, (_request, { signal }) => this.removals(this.#init.id, { signal }))
    rpc.handle(rpcMethods.ipfs.repoStat, (_request, { signal }) => connector.repoStat({ signal }))
    rpc.handle(rpcMethods.ipfs.pinSizes, async ({ cids }, { signal }) => ({
      bytes: await this.#pinSizesHere(cids, { signal })
    }))
    rpc.handleStream(rpcMethods.ipfs.repoGc, (_request, { signal }) => this.#collectHere({ signal }))
    rpc.handleStream(rpcMethods.ipfs.freeSpace, (_request, { signal }) =>
      this.#collectHere({ signal, isForSpace: true })
    )
  }
}
