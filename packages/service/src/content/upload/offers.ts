/**
 * The short path of a small upload (decision 0084). The blocks travel to each holder in one call, which is answered
 * when that holder has pinned them. This replaces pushing the blocks between the IPFS nodes, ending the push, and
 * asking for the status. Used by `copies.ts`. The holder's side is `pins/tracker/awaited.ts`.
 *
 * An offer only saves time. A holder that refuses or misses it fetches the blocks like those of any other pin.
 */

import { addToCount, CallGroups, Deadline, sendLimit } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import { type IpfsBlock, sizeOfBlocks } from '@quorate/ipfs'
import type { PinTracker } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { OFFER_GROUP } from '../../cluster/rpc/schemas.ts'
import { EARLY_COPY_MS } from '../../pins/placement/confirmed-pinset.ts'
import { STATUS_TIMEOUT_MS } from '../../pins/status/global-status.ts'

/**
 * Maximum size of the blocks that may be on their way to one peer. They share a connection with the heartbeats of
 * consensus, which must not wait long behind them on a slow link.
 */
const MAX_SENT_BYTES = 512 * 1024
/** If the holders have not answered this long after the commit, the upload asks them for their status instead. */
const ANSWER_MS = 250
/** Limits the whole call for a group. Its timeout only limits silence, which a holder could fill with empty frames. */
const GROUP_CALL_MS = 30_000

/** An early copy saves a round trip but costs a further sync, so it pays only if a holder is this far away. */
const FAR_MS = 30

interface Answers {
  readonly byPeer: ReadonlyMap<PeerIdString, Promise<boolean>>
  /** The answers count only for a pin that is committed before this `performance.now()`. */
  readonly validUntilMs: number
}

interface Upload {
  readonly cid: CidString
  readonly blocks: readonly IpfsBlock[]
  readonly holders: readonly PeerIdString[]
  readonly earlyAs?: 'files' | 'outer' | undefined
}

export class Offers {
  readonly #parts: { readonly tracker: Pick<PinTracker, 'offer'>; readonly rpc: PeerRpc }
  readonly #self: PeerIdString
  readonly #answers = new Map<CidString, Answers>()
  readonly #sentBytes = new Map<PeerIdString, number>()
  readonly #groups = new CallGroups(async (uploads: () => readonly Upload[]) => this.#sendAll(uploads()), {
    ...OFFER_GROUP,
    bytesOf: ({ blocks }) => sizeOfBlocks(blocks),
    busyCount: () => this.#answers.size
  })

  constructor(parts: { readonly tracker: Pick<PinTracker, 'offer'>; readonly rpc: PeerRpc }, self: PeerIdString) {
    this.#parts = parts
    this.#self = self
  }

  /**
   * Sends the blocks to the holders, before the pin of `cid` is committed. Dispose of the result when the upload ends.
   *
   * @param lineage - for a version of the operators' tree. Distant holders then answer before they get its pin
   * @returns undefined, without sending anything, if too many bytes are already on their way to one of the holders,
   *   or if `send_bandwidth` is set
   */
  send(
    cid: CidString,
    blocks: readonly IpfsBlock[],
    holders: readonly PeerIdString[],
    lineage?: Upload['earlyAs']
  ): Disposable | undefined {
    const isFar = lineage && holders.some((peer) => this.#parts.rpc.roundTripMs(peer) >= FAR_MS)
    const upload = { cid, blocks, holders, earlyAs: isFar ? lineage : undefined }
    return this.#sendAll([upload]).get(upload)
  }

  /**
   * Like `send`, but while other uploads are in progress it waits briefly for more. The uploads of a group share one
   * call to each holder. They also continue at the same moment, and so share a sync and a log entry.
   */
  async sendInGroup(
    cid: CidString,
    blocks: readonly IpfsBlock[],
    holders: readonly PeerIdString[]
  ): Promise<Disposable | undefined> {
    if (this.#answers.size === 0) return this.send(cid, blocks, holders)
    const upload = { cid, blocks, holders }
    // This call passes no signal. An upload that stopped waiting would leave its entry in `#answers` forever.
    return (await this.#groups.add(upload, undefined)).get(upload)
  }

  #sendAll(uploads: readonly Upload[]): ReadonlyMap<Upload, Disposable> {
    const sentAtMs = performance.now()
    // The IPFS node obeys the limit when it pushes the blocks instead.
    const sent = sendLimit.isOn ? [] : uploads.filter((upload) => this.#reserve(upload))
    const answers = new Map(sent.map((upload) => [upload, new Map<PeerIdString, Promise<boolean>>()]))
    for (const peer of new Set(sent.flatMap(({ holders }) => holders))) {
      const own = sent.filter(({ holders }) => holders.includes(peer))
      const asking = this.#ask(peer, own).catch(() => [])
      const isPinned = async (at: number): Promise<boolean> => (await asking)[at] === true
      for (const [at, upload] of own.entries()) answers.get(upload)!.set(peer, isPinned(at))
    }
    return new Map(sent.map((upload) => [upload, this.#remember(upload, answers.get(upload)!, sentAtMs)]))
  }

  #reserve({ blocks, holders }: Upload): boolean {
    const size = sizeOfBlocks(blocks)
    if (holders.some((peer) => (this.#sentBytes.get(peer) ?? 0) + size > MAX_SENT_BYTES)) return false
    for (const peer of new Set(holders)) if (peer !== this.#self) addToCount(this.#sentBytes, peer, size)
    return true
  }

  #remember({ cid, earlyAs }: Upload, byPeer: Answers['byPeer'], sentAtMs: number): Disposable {
    const answers = { byPeer, validUntilMs: earlyAs ? sentAtMs + EARLY_COPY_MS : Number.POSITIVE_INFINITY }
    this.#answers.set(cid, answers)
    return { [Symbol.dispose]: () => void (this.#answers.get(cid) === answers && this.#answers.delete(cid)) }
  }

  async #ask(peer: PeerIdString, uploads: readonly Upload[]): Promise<readonly boolean[]> {
    const { tracker, rpc } = this.#parts
    // This peer's node has the blocks already.
    if (peer === this.#self) return await tracker.offer(uploads.map(({ cid }) => ({ cid, blocks: [] })))
    using reserved = new DisposableStack()
    const size = sizeOfBlocks(uploads.flatMap(({ blocks }) => blocks))
    reserved.defer(() => addToCount(this.#sentBytes, peer, -size))
    const offers = uploads.map(({ cid, blocks, earlyAs }) => ({
      cid,
      blocks: blocks.map(({ cid, bytes }) => ({ cid, bytes })),
      ...(earlyAs && { earlyAs })
    }))
    const call = { timeoutMs: STATUS_TIMEOUT_MS }
    if (offers.length === 1) return [await rpc.call(peer, rpcMethods.tracker.offer, offers[0]!, call)]
    const rows: boolean[][] = []
    using deadline = new Deadline(GROUP_CALL_MS, undefined)
    const { signal } = deadline
    for await (const row of rpc.stream(peer, rpcMethods.tracker.offers, { offers }, { ...call, signal })) {
      reserved.dispose()
      if (rows.push(row) > 2) break
    }
    return rows[1] ?? []
  }

  /**
   * Waits until `count` of the holders have answered that they have the offered content. Call it after the commit.
   *
   * @returns those holders, or undefined if the content was not offered, or if too few have answered so in time
   */
  async confirmed(
    cid: CidString,
    holders: readonly PeerIdString[],
    count: number
  ): Promise<PeerIdString[] | undefined> {
    const answers = this.#answers.get(cid)
    if (answers === undefined || performance.now() > answers.validUntilMs) return undefined
    const asked = [...answers.byPeer].filter(([peer]) => holders.includes(peer))
    if (asked.length < Math.max(1, count)) return undefined
    const { promise, resolve } = Promise.withResolvers<PeerIdString[] | undefined>()
    const timer = setTimeout(() => resolve(undefined), ANSWER_MS)
    const pinned: PeerIdString[] = []
    let spare = asked.length - count
    for (const [peer, answer] of asked) {
      void answer.then((isPinned) => {
        if (isPinned && pinned.push(peer) >= count) resolve([...pinned])
        else if (!isPinned && --spare < 0) resolve(undefined)
      })
    }
    return await promise.finally(() => clearTimeout(timer))
  }
}
