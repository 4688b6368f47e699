/**
 * Limits how much DNS data goes to one address over UDP. An attacker can send queries in the name of another machine, which then gets the answers, and these are
 * larger than the queries. Beyond the limit a client gets a short answer that sends it to TCP, where the sender is known. Used by `dns-server.ts`.
 */

import { isLoopbackIp } from '@quorate/base'

const MAX_BYTES_PER_SECOND = 64 * 1024
/** Limit of the memory for this. Further addresses get short answers. */
const MAX_ADDRESSES = 10_000

export class AnswerBudget {
  readonly #sent = new Map<string, number>()
  #endMs = 0

  /**
   * Whether an answer may go to this address in full. It counts as sent then.
   *
   * @param nowMs - any clock that does not go back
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
