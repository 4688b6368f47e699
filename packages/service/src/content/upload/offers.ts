/**
 * The short path of a small upload (decision 0084). The blocks travel to each holder in one call, which is answered
 * when that holder has pinned them. This replaces pushing the blocks between the IPFS nodes, ending the push, and
 * asking for the status. Used by `copies.ts`. The holder's side is `pins/tracker/awaited.ts`.
 *
 * An offer only saves time. A holder that refuses or misses it fetches the blocks like those of any other pin.
 */

import { sendLimit } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import type { IpfsBlock } from '@quorate/ipfs'
import type { PinTracker } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { STATUS_TIMEOUT_MS } from '../../pins/status/global-status.ts'

/**
 * Maximum size of the blocks in all unanswered offers to one peer. They share a connection with the heartbeats of
 * consensus, which must not wait long behind them on a slow link.
 */
const MAX_SENT_BYTES = 512 * 1024
/** If the holders have not answered this long after the commit, the upload asks them for their status instead. */
const ANSWER_MS = 250

type Answers = ReadonlyMap<PeerIdString, Promise<boolean>>

export class Offers {
  readonly #parts: { readonly tracker: Pick<PinTracker, 'offer'>; readonly rpc: PeerRpc }
  readonly #self: PeerIdString
  readonly #answers = new Map<CidString, Answers>()
  readonly #sentBytes = new Map<PeerIdString, number>()

  constructor(parts: { readonly tracker: Pick<PinTracker, 'offer'>; readonly rpc: PeerRpc }, self: PeerIdString) {
    this.#parts = parts
    this.#self = self
  }

  /**
   * Sends the blocks to the holders, before the pin of `cid` is committed. Dispose of the result when the upload ends.
   *
   * @returns undefined, without sending anything, if too many bytes are already on their way to one of the holders,
   *   or if `send_bandwidth` is set
   */
  send(cid: CidString, blocks: readonly IpfsBlock[], holders: readonly PeerIdString[]): Disposable | undefined {
    // The IPFS node obeys the limit when it pushes the blocks instead.
    if (sendLimit.isOn) return undefined
    const size = blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)
    if (holders.some((peer) => (this.#sentBytes.get(peer) ?? 0) + size > MAX_SENT_BYTES)) return undefined
    const request = { cid, blocks: blocks.map((block) => ({ cid: block.cid, bytes: block.bytes })) }
    const ask = async (peer: PeerIdString): Promise<boolean> => {
      // This peer's node has the blocks already.
      if (peer === this.#self) return await this.#parts.tracker.offer(cid, [])
      this.#count(peer, size)
      return await this.#parts.rpc
        .call(peer, rpcMethods.tracker.offer, request, { timeoutMs: STATUS_TIMEOUT_MS })
        .finally(() => this.#count(peer, -size))
    }
    const answers = new Map(holders.map((peer) => [peer, ask(peer).catch(() => false)]))
    this.#answers.set(cid, answers)
    return { [Symbol.dispose]: () => void (this.#answers.get(cid) === answers && this.#answers.delete(cid)) }
  }

  /**
   * Waits until `count` of the holders have answered that they have pinned the offered content.
   *
   * @returns those holders, or undefined if the content was not offered, or if too few have answered so in time
   */
  async confirmed(
    cid: CidString,
    holders: readonly PeerIdString[],
    count: number
  ): Promise<PeerIdString[] | undefined> {
    const asked = [...(this.#answers.get(cid) ?? [])].filter(([peer]) => holders.includes(peer))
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

  #count(peer: PeerIdString, change: number): void {
    const bytes = (this.#sentBytes.get(peer) ?? 0) + change
    if (bytes === 0) this.#sentBytes.delete(peer)
    else this.#sentBytes.set(peer, bytes)
  }
}
