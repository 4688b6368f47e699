/**
 * A circuit breaker for Kubo, used by `rpc.ts` for every call. After a connection has failed, all calls fail
 * immediately for the length of a pause. After the pause, a single call is allowed to try again. The pause starts at
 * 0.25 s and doubles up to 5 s. An outage is logged only twice: when the daemon becomes unreachable, and when it
 * answers again.
 */

import { Backoff, type Logger } from '@quorate/base'
import { IpfsDeniedError, IpfsUnavailableError } from '../errors.ts'

const FIRST_PAUSE_MS = 250
const LONGEST_PAUSE_MS = 5000
/**
 * The error codes that do not open the breaker. A reset connection, like a timeout, may affect only a single call, and
 * the breaker is for failures of the whole daemon.
 */
const CODES_OF_ONE_CALL: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE'])

export class Breaker {
  readonly #address: string
  readonly #logger: Logger | undefined
  /** The commands for which a denial of access has already been logged. */
  readonly #denied = new Set<string>()
  readonly #backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
  /** The state of the current outage. Undefined while the daemon answers. */
  #down: { pauseMs: number; untilMs: number; readonly reason: string } | undefined

  constructor(address: string, logger?: Logger) {
    this.#address = address
    this.#logger = logger
  }

  /**
   * Must be called before each call.
   *
   * @throws {IpfsUnavailableError} while the breaker is open
   */
  check(): void {
    const down = this.#down
    if (down === undefined) return
    const nowMs = performance.now()
    if (nowMs < down.untilMs) throw new IpfsUnavailableError(`cannot reach Kubo at ${this.#address}: ${down.reason}`)
    // This call is allowed to try the daemon. The pause is extended, so that other calls still fail immediately in the
    // meantime.
    down.untilMs = nowMs + down.pauseMs
  }

  /** Closes the breaker. Must be called after every response, including an error response. */
  reached(): void {
    if (this.#down === undefined) return
    this.#down = undefined
    this.#backoff.reset()
    this.#logger?.info({ address: this.#address }, 'Kubo answers again')
  }

  /**
   * Returns the error for a response with status 401 or 403. The breaker stays closed, because other commands may be
   * allowed.
   */
  denied(command: string, reason: string): IpfsDeniedError {
    const error = new IpfsDeniedError(`Kubo at ${this.#address} denies access to ${command}: ${reason}`)
    if (!this.#denied.has(command)) this.#logger?.error({ error: error.message }, 'Kubo denies access')
    this.#denied.add(command)
    return error
  }

  /**
   * Must be called when a call has failed without any response. Opens the breaker if the error concerns the whole
   * daemon, and returns the error to throw.
   */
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

/**
 * Returns the message of an error, or its code if the message is empty. Node.js leaves the message empty when
 * connecting has failed for all addresses of a host.
 */
function messageOf({ message, code }: NodeJS.ErrnoException): string {
  return message === '' ? (code ?? 'unknown reason') : message
}
