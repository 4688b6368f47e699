/**
 * Finds a server for each call of a client. The client stays with one server. When it fails, the calls to it end and are repeated at the next one.
 * So every call through this file must be safe to repeat. Used by `remote-pins.ts`, `remote-servers.ts` and `follower.ts`.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { AbortOptions, Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import {
  ConsensusUnavailableError,
  createApiError,
  type ErrorCode,
  errorCodes,
  type PeerIdString
} from '@quorate/client/api'
import { nameOfPeer } from '../peer-names.ts'

/** No attempt begins after this time, unless the caller has more. It is much longer than an election. */
const FIND_SERVER_MS = 10_000
const PAUSE_FIRST_MS = 20
const PAUSE_LONGEST_MS = 500

export interface ServerLinkComponents {
  /** The servers that the client knows. */
  readonly servers: () => readonly PeerIdString[]
  readonly logger: Logger
  /** In [0, 1). @default Math.random */
  readonly random?: () => number
}

/** The client uses another server now. The call may have been carried out. */
class ServerChangedError extends Error {
  static override readonly name = 'ServerChangedError'
  override readonly name = ServerChangedError.name
}

/** Errors of a server that another server may not have. */
const passingCodes: ReadonlySet<unknown> = new Set(['not-ready', 'shutting-down', 'no-leader', 'consensus-unavailable'])

/** Whether the server had the request and may have carried it out. */
export function mayHaveArrived(error: unknown): boolean {
  const { name, code } = error as { name?: unknown; code?: unknown }
  return name !== 'RpcRefusedError' && code !== 'dial-failed' && code !== 'not-ready'
}

/** Whether another server may answer. */
export function isOfServer(error: unknown): boolean {
  const { name, code } = error as { name?: unknown; code?: unknown }
  switch (name) {
    case 'RpcUnreachableError':
    case 'RpcTimeoutError':
    case ServerChangedError.name:
      return true
    case 'RpcRefusedError':
      return code !== 'too-large'
    case 'RpcRemoteError':
      return passingCodes.has(code)
    default:
      return false
  }
}

/** The error of the API that a server has sent. */
export const asApiError = (code: string, message: string, cause?: unknown): Error =>
  Object.hasOwn(errorCodes, code)
    ? createApiError(code as ErrorCode, message, { cause })
    : new Error(message, { cause })

const asThrownThere = (error: unknown): unknown =>
  (error as { name?: unknown }).name === 'RpcRemoteError'
    ? asApiError(String((error as { code?: unknown }).code), errorMessage(error), error)
    : error

export class ServerLink {
  readonly #parts: ServerLinkComponents
  /** The server in use is the first. One that fails becomes the last. */
  #order: PeerIdString[] = []
  /** Servers that have failed and not answered since. The log names each once. */
  readonly #silent = new Set<PeerIdString>()
  #inUse = new AbortController()

  constructor(components: ServerLinkComponents) {
    this.#parts = components
  }

  /** The server in use; undefined if the client knows none. */
  server(): PeerIdString | undefined {
    const { servers, random = Math.random } = this.#parts
    const known = servers()
    const order = this.#order.filter((server) => known.includes(server))
    const added = known.filter((server) => !order.includes(server))
    // Shuffled, so that the clients spread over the servers.
    for (let left = added.length; left > 0; left--) order.push(...added.splice(Math.floor(random() * left), 1))
    if (this.#order[0] !== undefined && this.#order[0] !== order[0])
      this.#change(`${this.#order[0]} is no server any more`)
    this.#order = order
    return order[0]
  }

  /** Uses another server from now on, if this one is in use. */
  leave(server: PeerIdString, reason: unknown): void {
    if (this.#order[0] !== server) return
    this.#order = [...this.#order.slice(1), server]
    this.#change(`server ${nameOfPeer(server)} has failed: ${errorMessage(reason)}`)
    if (this.#silent.has(server)) return
    this.#silent.add(server)
    this.#parts.logger.info(
      { server, reason: errorMessage(reason), next: this.#order[0] },
      'this client changes to another server'
    )
  }

  /** Tells that a server has answered. */
  answered(server: PeerIdString): void {
    this.#silent.delete(server)
  }

  /** Aborts when the client uses another server. */
  get inUse(): AbortSignal {
    return this.#inUse.signal
  }

  #change(reason: string): void {
    this.#inUse.abort(new ServerChangedError(reason))
    this.#inUse = new AbortController()
  }

  /**
   * Calls `ask` with the server in use. If that server fails, calls it again with the next one.
   *
   * @param what - for the error message, like `read the pins`
   * @param options - `findMs`: no attempt begins after this time
   * @throws {ConsensusUnavailableError} when no server answers
   * @throws {ApiError} the error of a server that answered
   */
  async ask<T>(
    what: string,
    { signal, findMs = FIND_SERVER_MS }: AbortOptions & { readonly findMs?: number },
    ask: (server: PeerIdString, signal: AbortSignal) => Promise<T>
  ): Promise<T> {
    const endMs = performance.now() + findMs
    let failure: unknown
    /** Servers that this call passes over. They answer, and could not carry it out, so other calls stay with them. */
    let passed = 0
    for (let pauseMs = PAUSE_FIRST_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_LONGEST_MS)) {
      signal?.throwIfAborted()
      const current = this.server()
      const server = this.#order[passed % this.#order.length]
      if (server !== undefined) {
        const limits = [signal, server === current ? this.#inUse.signal : undefined].filter((one) => one !== undefined)
        try {
          const answer = await ask(server, AbortSignal.any(limits))
          this.answered(server)
          return answer
        } catch (error) {
          signal?.throwIfAborted()
          if (!isOfServer(error)) throw asThrownThere(error)
          const { name } = error as Error
          // The answer of a server, such as the missing voters, says more than the silence of another.
          if (name === 'RpcRemoteError' || (failure as Error | undefined)?.name !== 'RpcRemoteError') failure = error
          if (name === 'RpcUnreachableError' && server === current) this.leave(server, error)
          else if (name !== ServerChangedError.name) passed++
        }
      }
      if (performance.now() + pauseMs > endMs) break
      await delay(pauseMs, undefined, signal === undefined ? {} : { signal }).catch(() => signal?.throwIfAborted())
    }
    const known = this.#parts.servers().length
    const reason =
      known === 0
        ? 'this client knows no servers yet'
        : `none of ${known} servers answers. The last one failed with: ${errorMessage(failure)}`
    throw new ConsensusUnavailableError(`cannot ${what}: ${reason}`, { cause: failure })
  }

  /**
   * Yields the items that a server answers. If the server fails, calls `open` again with the next one.
   *
   * @param open - has to continue after the last item that it has yielded
   */
  async *stream<T>(
    what: string,
    { signal }: AbortOptions,
    open: (server: PeerIdString, signal: AbortSignal) => AsyncIterable<T>
  ): AsyncGenerator<T> {
    for (;;) {
      const { server, items, first } = await this.ask(what, { ...(signal && { signal }) }, async (server, inUse) => {
        const items = open(server, inUse)[Symbol.asyncIterator]()
        return { server, items, first: await items.next() }
      })
      try {
        for (let item = first; item.done !== true; item = await items.next()) yield item.value
        return
      } catch (error) {
        signal?.throwIfAborted()
        if (!isOfServer(error)) throw asThrownThere(error)
        this.leave(server, error)
      } finally {
        await items.return?.()
      }
    }
  }
}
