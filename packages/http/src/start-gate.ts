/**
 * Delays requests while the peer is starting. The HTTP listeners open once, before the peer has joined its cluster.
 * Each endpoint therefore states which start phase a request needs, and the request waits briefly for that phase.
 * `service/src/agent/listeners/start-progress.ts` implements the gate.
 */

import type { IncomingMessage } from 'node:http'
import { staleHeader } from '@quorate/client/api'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { abortWithToken } from './authenticate.ts'
import { linkShare } from './request-budget.ts'

/**
 * What must be ready before a request can be answered. The *role* is the part of the node that acts as a server or as a
 * client of the cluster.
 *
 * - `network`: the node knows the other nodes around it.
 * - `identity`: the role is running, or the node can say what it is waiting for.
 * - `catalog`: like `identity`, but the request also waits briefly for the pinset, because by then the leader is known.
 * - `role`: the role and its IPFS node are running.
 * - `content`: the role is running, and the peer has the list of denied content.
 * - `pinset`: in addition, the peer has the pinset of its cluster, which may be stale.
 */
export type StartPhase = 'network' | 'identity' | 'catalog' | 'role' | 'content' | 'pinset'

export interface StartGate {
  /**
   * Checks whether the start phase that a request needs has been reached.
   *
   * @returns undefined if it has, and otherwise a promise that resolves when it is reached. If that does not happen
   *   soon, the promise rejects with a `not-ready` error that gives the reason
   */
  admit(need: StartPhase, request: IncomingMessage): Promise<void> | undefined
  /**
   * Returns a signal that aborts when the node's current role (server or client) ends while the listeners stay open.
   */
  interrupted(): AbortSignal
  /** Whether this peer's pinset may be out of date, because no leader confirms that it is current. */
  isStale(): boolean
}

export interface Gated {
  /**
   * The start gate. If it is omitted, all parts of the peer are assumed to be running for as long as the listener is.
   */
  readonly start?: StartGate | undefined
}

/**
 * Adds a hook that delays each request until the start phase that it needs has been reached.
 *
 * @param needOf - returns the phase that a request needs, or undefined if the request never has to wait
 */
export function holdDuringStart(
  app: FastifyInstance,
  { start }: Gated,
  needOf: (request: IncomingMessage) => StartPhase | undefined
): void {
  if (start === undefined) return
  app.addHook('onRequest', ({ raw }, _reply, done) => {
    const need = needOf(raw)
    const waiting = need === undefined ? undefined : start.admit(need, raw)
    if (waiting === undefined) done()
    else waiting.then(() => done(), done)
  })
}

/**
 * Creates the abort signal for a request. It aborts when the caller disconnects, the listener stops, or the node's role
 * (server or client) ends. For a write request, it also aborts when the access token is revoked or expires.
 */
export function requestSignal(reply: FastifyReply, stopping: AbortSignal, { start }: Gated): AbortSignal {
  const gone = new AbortController()
  reply.raw.on('close', () => gone.abort(new DOMException('the client went away', 'AbortError')))
  abortWithToken(reply.raw.req, reply.raw, gone)
  const signal = AbortSignal.any([gone.signal, stopping, ...(start === undefined ? [] : [start.interrupted()])])
  linkShare(reply.raw.req, signal)
  return signal
}

/**
 * Adds a header to the response if the pinset may be out of date. Call this for responses that are read from the
 * pinset.
 */
export function markIfStale(reply: FastifyReply, { start }: Gated): void {
  if (start?.isStale() === true) reply.header(staleHeader, 'true')
}
