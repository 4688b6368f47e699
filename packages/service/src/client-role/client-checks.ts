/**
 * The checks that a server makes before it answers a call of a client.
 *
 * Each request names the highest log index that the client has seen, and the server waits until it has applied that
 * index. A client that switches to another server therefore never reads an older state.
 *
 * Each client also has its own session, in which it numbers its writes. If the client retries a write at another
 * server, the number shows that it is the same write, and it is applied only once.
 */

import { ApiError, type CidString, isPrivate, type PeerIdString } from '@quorate/client/api'
import type { Raft, SessionStamp } from '@quorate/raft'
import { ClientSessionExpiredError } from '../cluster/consensus/raft-consensus.ts'
import { pinsAskedIn } from '../cluster/rpc/old-callers.ts'
import type { CallContext, PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { OpResult } from '../state/log/ops.ts'
import type { PeerRecords, PinsetState } from '../state/pinset-state.ts'

export interface ClientChecks {
  /** Resolves once this server has applied the log up to `index`. */
  caughtUp(index: number, signal: AbortSignal): Promise<void>
  /**
   * Registers a handler that runs once this server has applied the log index `after` of the request. A write is refused
   * with a `ClientSessionExpiredError` unless its `stamp` belongs to the client's current session.
   */
  handle: PeerRpc['handle']
  /** Registers the handler of a stream, which starts once this server has applied the log index `after`. */
  handleStream: PeerRpc['handleStream']
  /**
   * Adds the log index that this server has applied to a response. The client sends that index with its later reads, so
   * that they see its write.
   */
  withIndex<T extends object>(response: T): T & { index: number }
  /** Returns `local`, or throws `not-ready` with the reason why this server cannot answer yet. */
  ifReady<T>(local: T): T
}

/** Collects the warnings that a write produces, so that they can be sent in the response. */
export function collectWarnings() {
  const warnings: [message: string, cid: CidString][] = []
  return { warnings, warn: (message: string, cid: CidString): void => void warnings.push([message, cid]) }
}

/**
 * How long a server waits to apply the index that a client has seen. After that it refuses the call, and the client
 * asks another server.
 */
export const CATCH_UP_MS = 3_000

export interface ClientChecksComponents {
  readonly rpc: PeerRpc
  readonly raft: Pick<Raft<OpResult>, 'status' | 'waitApplied'>
  readonly records: PeerRecords
  readonly state?: Pick<PinsetState, 'get'>
  /** `refusal` says why this server cannot answer yet, and returns undefined if it can. */
  readonly readiness: { refusal(): string | undefined }
}

/**
 * Creates the checks for one server.
 *
 * @param self - the peer ID of this server
 */
export function createClientChecks(
  { rpc, raft, records, readiness, state }: ClientChecksComponents,
  self: PeerIdString
): ClientChecks {
  const ifReady: ClientChecks['ifReady'] = (local) => {
    const reason = readiness.refusal()
    if (reason !== undefined) throw new ApiError('not-ready', reason)
    return local
  }
  const caughtUp: ClientChecks['caughtUp'] = async (index, signal) => {
    if (index <= ifReady(raft).status().appliedIndex) return
    try {
      await raft.waitApplied(index, { signal: AbortSignal.any([signal, AbortSignal.timeout(CATCH_UP_MS)]) })
    } catch (error) {
      signal.throwIfAborted()
      throw new ApiError('not-ready', `peer ${self} has not applied the log up to ${index} yet`, { cause: error })
    }
  }

  // A write that used the session of another client could be mistaken for a duplicate of that client's write.
  const checkSession = async (stamp: SessionStamp, { peer, signal }: CallContext): Promise<void> => {
    await caughtUp(stamp.session, signal)
    if (records.get(peer)?.session === stamp.session) return
    throw new ClientSessionExpiredError(`session ${stamp.session} is not the current session of ${peer}`)
  }
  // For 0.26.0: it does not say that an upload is public, so the blocks that it has pushed would look private.
  const keepPublic = async (requests: ReturnType<typeof pinsAskedIn>): Promise<void> => {
    for (const request of requests) {
      const pin = await state?.get(request.cid)
      if (pin === undefined || !isPrivate(pin)) request.options = { ...request.options, private: false }
    }
  }
  return {
    caughtUp,
    ifReady,
    withIndex: (response) => ({ ...response, index: raft.status().appliedIndex }),
    handle: (method, handler) =>
      rpc.handle(method, async (request, context) => {
        const { after = 0, stamp } = (request ?? {}) as { readonly after?: number; readonly stamp?: SessionStamp }
        await caughtUp(after, context.signal)
        if (stamp !== undefined) await checkSession(stamp, context)
        if (context.isOld === true) await keepPublic(pinsAskedIn(method, request))
        return await handler(request, context)
      }),
    handleStream: (method, handler, frameBytes) =>
      rpc.handleStream(
        method,
        async function* (request, context) {
          await caughtUp((request as { readonly after?: number } | null)?.after ?? 0, context.signal)
          yield* handler(request, context)
        },
        frameBytes
      )
  }
}
