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
import type { UnaryMethod } from '../cluster/rpc/methods.ts'
import type { CallContext, Handler, PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { OpResult } from '../state/ops.ts'
import type { PeerRecords } from '../state/pinset-state.ts'

export interface ClientChecks {
  /** Resolves once this server has applied the log up to `index`. */
  caughtUp(index: number, signal: AbortSignal): Promise<void>
  /** @throws {ClientSessionExpiredError} if the session is not that of the client */
  checkSession(stamp: SessionStamp, context: CallContext): Promise<void>
}

/** Registers handlers that answer once this server has the state that the client has seen. A write must be in the session of the client. */
export const checkedHandlers =
  (rpc: PeerRpc, { caughtUp, checkSession }: ClientChecks) =>
  <M extends UnaryMethod>(method: M, handler: Handler<M>): void =>
    rpc.handle(method, async (request, context) => {
      const { after, stamp } = request as { readonly after: number; readonly stamp?: SessionStamp }
      await caughtUp(after, context.signal)
      if (stamp !== undefined) await checkSession(stamp, context)
      return await handler(request, context)
    })

/** Collects the warnings of a write for its answer. */
export function collectWarnings() {
  const warnings: [message: string, cid: CidString][] = []
  return { warnings, warn: (message: string, cid: CidString): void => void warnings.push([message, cid]) }
}

/** A server that has not applied an index by then lags behind, and the client asks another one. */
export const CATCH_UP_MS = 3_000

/** Returns a function that returns `local`, or throws `not-ready` with the reason why this server cannot answer yet. */
export function whenReady<T>(local: T, notReady: () => string | undefined): () => T {
  return () => {
    const reason = notReady()
    if (reason !== undefined) throw new ApiError('not-ready', reason)
    return local
  }
}

export interface ClientChecksComponents {
  readonly raft: Pick<Raft<OpResult>, 'status' | 'waitApplied'>
  readonly records: PeerRecords
  /** Why this server cannot answer yet; undefined when it can. */
  readonly notReady: () => string | undefined
}

/** @param self - this server */
export function createClientChecks(
  { raft, records, notReady }: ClientChecksComponents,
  self: PeerIdString
): ClientChecks {
  const readyRaft = whenReady(raft, notReady)
  const caughtUp: ClientChecks['caughtUp'] = async (index, signal) => {
    if (index <= readyRaft().status().appliedIndex) return
    try {
      await raft.waitApplied(index, { signal: AbortSignal.any([signal, AbortSignal.timeout(CATCH_UP_MS)]) })
    } catch (error) {
      signal.throwIfAborted()
      throw new ApiError('not-ready', `peer ${self} has not applied the log up to ${index} yet`, { cause: error })
    }
  }

  // A write in the session of another client would be taken for one that is answered already.
  const checkSession: ClientChecks['checkSession'] = async (stamp, { peer, signal }) => {
    await caughtUp(stamp.session, signal)
    if (records.get(peer)?.session === stamp.session) return
    throw new ClientSessionExpiredError(`session ${stamp.session} is not the current session of ${peer}`)
  }
  return { caughtUp, checkSession }
}
