/**
 * Rate-limits the DNS responses that are sent to one address over UDP, to prevent amplification attacks. An attacker
 * can forge the source address of a query, so that the response, which is larger than the query, goes to a victim.
 * Above the limit, the server sends only a short truncated response. A real client then retries over TCP, where the
 * source address cannot be forged.
 */

import { isLoopbackIp } from '@quorate/base'

const MAX_BYTES_PER_SECOND = 64 * 1024
/**
 * Maximum number of addresses that are tracked in one second, which bounds the memory. Any further address gets
 * truncated responses.
 */
const MAX_ADDRESSES = 10_000

export class AnswerBudget {
  readonly #sent = new Map<string, number>()
  #endMs = 0

  /**
   * Returns whether a full response of `bytes` may be sent to this address. If so, the bytes are charged to the
   * address's budget for the current second.
   *
   * @param nowMs - the time on any monotonic clock
   */
  take(address: string, bytes: number, nowMs: number): boolean {
    if (isLoopbackIp(address)) return true
    if (nowMs >= this.#endMs) {
      this.#sent.clear()
      this.#endMs = nowMs + 1_000
    }
    const sent = (this.#sent.get(address) ?? 0) + bytes
    if (sent > MAX_BYTES_PER_SECOND || (this.#sent.size >= MAX_ADDRESSES && !this.#sent.has(address))) return false
    this.#sent.set(address, sent)
    return true
  }
}
