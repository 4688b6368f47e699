/**
 * A circuit breaker for Kubo. After a failed connection, all calls fail at once during a pause. Then a single call tries again. The pause
 * doubles from 0.25 s to 5 s. The log reports once that the daemon is unreachable, and once that it answers again.
 * Used by `rpc.ts` for every call.
 */

import type { Logger } from '@quorate/base'
import { Backoff } from '@quorate/base'
import { IpfsDeniedError, IpfsUnavailableError } from '../errors.ts'

const FIRST_PAUSE_MS = 250
const LONGEST_PAUSE_MS = 5000
/** Only errors of the whole daemon open the breaker. A reset or a timeout may concern a single call. */
const CODES_OF_ONE_CALL: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE'])

export class Breaker {
  readonly #address: string
  readonly #logger: Logger | undefined
  /** The commands whose refusal is in the log. */
  readonly #denied = new Set<string>()
  readonly #backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
  /** Undefined while the daemon answers. */
  #down: { pauseMs: number; untilMs: number; readonly reason: string } | undefined

  constructor(address: string, logger?: Logger) {
    this.#address = address
    this.#logger = logger
  }

  /** Must be called before each call. @throws {IpfsUnavailableError} during a pause */
  check(): void {
    const down = this.#down
    if (down === undefined) return
    const nowMs = performance.now()
    if (nowMs < down.untilMs) throw new IpfsUnavailableError(`cannot reach Kubo at ${this.#address}: ${down.reason}`)
    // This call tries to connect. Calls that start meanwhile fail at once.
    down.untilMs = nowMs + down.pauseMs
  }

  /** Must be called after each response, also after an error response. */
  reached(): void {
    if (this.#down === undefined) return
    this.#down = undefined
    this.#backoff.reset()
    this.#logger?.info({ address: this.#address }, 'Kubo answers again')
  }

  /** Returns the error for a response with status 401 or 403. There is no pause, because other commands may be allowed. */
  denied(command: string, reason: string): IpfsDeniedError {
    const error = new IpfsDeniedError(`Kubo at ${this.#address} denies access to ${command}: ${reason}`)
    if (!this.#denied.has(command)) this.#logger?.error({ error: error.message }, 'Kubo denies access')
    this.#denied.add(command)
    return error
  }

  /** Must be called after a call without a response. Returns the error to throw. */
  unreachable(command: string, error: NodeJS.ErrnoException): IpfsUnavailableError {
    const { code } = error
    const reason = messageOf(error)
    if (code !== undefined && !CODES_OF_ONE_CALL.has(code)) {
      if (this.#down === undefined) this.#logger?.warn({ address: this.#address, error: reason }, 'cannot reach Kubo')
      const pauseMs = this.#backoff.next()
      this.#down = { pauseMs, untilMs: performance.now() + pauseMs, reason }
    }
    return new IpfsUnavailableError(`cannot reach Kubo at ${this.#address} for ${command}: ${reason}`, { cause: error })
  }
}

/** When all addresses of a host fail, the error of Node has a code and no message. */
function messageOf({ message, code }: NodeJS.ErrnoException): string {
  return message === '' ? (code ?? 'unknown reason') : message
}
