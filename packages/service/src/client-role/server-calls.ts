/**
 * The parts with which a client reads from the servers and writes through them. There are two guarantees:
 *
 * - A read never returns an older state than this client has already seen.
 * - A write is applied only once, even if its server fails and the write is retried at another one. Each write has a
 *   number in this client's session, and retries reuse that number (see `SessionTable` in `@quorate/raft`).
 */

import { type AbortOptions, errorCode, errorMessage } from '@quorate/base'
import { ConsensusUnavailableError, type PeerIdString } from '@quorate/client/api'
import type { SessionCommand, SessionStamp } from '@quorate/raft'
import type { WriteSession } from '../cluster/consensus/write-session.ts'
import type { RpcRequest, RpcResponse, UnaryMethod } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import { isOfServer, mayHaveArrived, type ServerLink } from './server-link.ts'

/** Records how much of the replicated state a client has seen. */
export class Seen {
  /** The highest log index seen in any response or in the stream of changes. */
  index = 0
  /** The log index up to which the stream of changes has been received. */
  followedIndex = 0
  /** The number of pins in the cluster, as last reported by the stream. */
  pinCount = 0
  leader: PeerIdString | undefined = undefined

  through(index: number): void {
    this.index = Math.max(this.index, index)
  }
}

export interface ServerCallsComponents {
  readonly rpc: PeerRpc
  readonly link: ServerLink
  readonly seen: Seen
  readonly session: WriteSession
  /** Asks a server to open a new write session, and returns the session's number. */
  readonly openSession: (server: PeerIdString, signal: AbortSignal) => Promise<number>
  /** The timeout for one attempt of a write at one server. It includes the time for a leader election. */
  readonly writeTimeoutMs: number
}

export type ServerCalls = ReturnType<typeof serverCalls>

export function serverCalls({ rpc, link, seen, session, openSession, writeTimeoutMs }: ServerCallsComponents) {
  /** Joins again, which sends this client's current settings to the servers. The first write would do the same. */
  async function joinAgain(call: AbortOptions = {}): Promise<void> {
    await link.ask('tell the settings of this client', call, async (server, signal) => {
      const command = await session.begin(() => openSession(server, signal), signal)
      command.end()
    })
  }

  /**
   * Calls a method that changes the replicated state, and adds `stamp` and `after` to its request. The response must
   * have an `index`.
   *
   * @param what - the action, for error messages, such as `create an owner`
   */
  function write<M extends UnaryMethod>(
    what: string,
    method: M,
    request: Omit<RpcRequest<M>, 'stamp' | 'after'>,
    call: AbortOptions
  ): Promise<RpcResponse<M>> {
    return retryWrite(what, call, async (server, stamp, _again, limits) => {
      const answer = await rpc.call(server, method, { ...request, stamp, after: seen.index } as RpcRequest<M>, limits)
      return answer as RpcResponse<M> & { readonly index: number }
    })
  }

  /** Retries a write until a server answers. All attempts use the same number in the session. */
  async function retryWrite<T extends { readonly index: number }>(
    what: string,
    call: AbortOptions,
    send: (
      server: PeerIdString,
      stamp: SessionStamp,
      again: boolean,
      limits: { signal: AbortSignal; timeoutMs: number }
    ) => Promise<T>
  ): Promise<T> {
    let command: SessionCommand | undefined
    /** Whether an earlier attempt may have been applied. */
    let uncertain = false
    try {
      // Allow two timeouts, so that a second server can still be tried if the first one used up its whole timeout.
      const options = { ...call, findMs: 2 * writeTimeoutMs }
      const answer = await link.ask(what, options, async (server, signal) => {
        for (;;) {
          command ??= await session.begin(() => openSession(server, signal), signal)
          const stamp = command.stamp()
          try {
            return await send(server, stamp, uncertain, { signal, timeoutMs: writeTimeoutMs })
          } catch (error) {
            if (!isExpiry(error)) {
              if (mayHaveArrived(error)) uncertain = true
              throw error
            }
            session.expired(stamp.session)
            if (uncertain) throw unknownOutcome(error)
            command.end()
            command = undefined
          }
        }
      })
      seen.through(answer.index)
      return answer
    } finally {
      command?.end()
    }
  }
  return { rpc, link, seen, writeTimeoutMs, joinAgain, write, retryWrite }
}

const isExpiry = (error: unknown): boolean => errorCode(error) === 'session-expired'

/** Whether the server has answered with a definite refusal of the write. */
export const isRefusal = (error: unknown): boolean =>
  (error as { name?: unknown }).name === 'RpcRemoteError' && !isOfServer(error) && !isExpiry(error)

export const unknownOutcome = (cause: unknown): ConsensusUnavailableError =>
  new ConsensusUnavailableError(
    `it is unknown whether the operation was applied: a server failed before it had answered, and the next one refuses it: ${errorMessage(cause)}`,
    { cause }
  )
