/**
 * The checks that a server makes before it answers a call of a client.
 *
 * A client names the log index that it has seen, and the server answers once it has applied that index. So a client
 * that changes to another server never reads an older state. A client numbers its writes in a session that belongs to
 * it alone, so a write that it repeats at another server is applied only once.
 */

import { ApiError, type CidString, type PeerIdString } from '@quorate/client/api'
import type { Raft, SessionStamp } from '@quorate/raft'
import { ClientSessionExpiredError } from '../cluster/consensus/raft-consensus.ts'
import type { CallContext, PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { OpResult } from '../state/ops.ts'
import type { PeerRecords } from '../state/pinset-state.ts'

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
  /** Adds the log index that this server has applied to a response, so that the client's later reads include its write. */
  withIndex<T extends object>(response: T): T & { index: number }
  /** Returns `local`, or throws `not-ready` with the reason why this server cannot answer yet. */
  ifReady<T>(local: T): T
}

/** Collects the warnings of a write for its answer. */
export function collectWarnings() {
  const warnings: [message: string, cid: CidString][] = []
  return { warnings, warn: (message: string, cid: CidString): void => void warnings.push([message, cid]) }
}

/** A server that has not applied an index by then lags behind, and the client asks another one. */
export const CATCH_UP_MS = 3_000

export interface ClientChecksComponents {
  readonly rpc: PeerRpc
  readonly raft: Pick<Raft<OpResult>, 'status' | 'waitApplied'>
  readonly records: PeerRecords
  /** `refusal` says why this server cannot answer yet, and returns undefined if it can. */
  readonly readiness: { refusal(): string | undefined }
}

/** @param self - this server */
export function createClientChecks(
  { rpc, raft, records, readiness }: ClientChecksComponents,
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

  // A write in the session of another client would be taken for one that is answered already.
  const checkSession = async (stamp: SessionStamp, { peer, signal }: CallContext): Promise<void> => {
    await caughtUp(stamp.session, signal)
    if (records.get(peer)?.session === stamp.session) return
    throw new ClientSessionExpiredError(`session ${stamp.session} is not the current session of ${peer}`)
  }
  return {
    caughtUp,
    ifReady,
    withIndex: (response) => ({ ...response, index: raft.status().appliedIndex }),
    handle: (method, handler) =>
      rpc.handle(method, async (request, context) => {
        const { after, stamp } = request as { readonly after: number; readonly stamp?: SessionStamp }
        await caughtUp(after, context.signal)
        if (stamp !== undefined) await checkSession(stamp, context)
        return await handler(request, context)
      }),
    handleStream: (method, handler, frameBytes) =>
      rpc.handleStream(
        method,
        async function* (request, context) {
          await caughtUp((request as { readonly after: number }).after, context.signal)
          yield* handler(request, context)
        },
        frameBytes
      )
  }
}
