/**
 * The listeners of a process open once, before the peer has joined its cluster. Each endpoint therefore says what a request needs, and the request
 * waits here briefly for that part to start. `agent/listeners/start-progress.ts` implements the gate.
 */

import type { IncomingMessage } from 'node:http'
import { staleHeader } from '@quorate/client/api'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { abortWithToken } from './authenticate.ts'
import { linkShare } from './request-budget.ts'

/**
 * What must have started before a request can be answered.
 *
 * - `network`: the node knows the nodes around it.
 * - `identity`: the role runs, or the node knows what it waits for.
 * - `catalog`: the same, but the request also waits briefly for the pinset, because the leader is known then.
 * - `role`: the server or client runs, with its IPFS node.
 * - `content`: it also has the list of denied content.
 * - `pinset`: the peer also has the pins of its cluster. They may be stale.
 */
export type StartPhase = 'network' | 'identity' | 'catalog' | 'role' | 'content' | 'pinset'

export interface StartGate {
  /** @returns undefined if the request can be answered now. The promise rejects with `not-ready` and the reason if the need is not met soon */
  admit(need: StartPhase, request: IncomingMessage): Promise<void> | undefined
  /** Aborts when the current role ends while the listeners stay open. */
  interrupted(): AbortSignal
  /** Whether the pinset may lack changes, because no leader confirms it. */
  isStale(): boolean
}

export interface Gated {
  /** Without it, all parts run as long as the listener does. */
  readonly start?: StartGate | undefined
}

/** @param needOf - undefined: the request needs nothing */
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

/** Aborts when the client disconnects, the listener stops, the role ends, or the token of a write ends. */
export function requestSignal(reply: FastifyReply, stopping: AbortSignal, { start }: Gated): AbortSignal {
  const gone = new AbortController()
  reply.raw.on('close', () => gone.abort(new DOMException('the client went away', 'AbortError')))
  abortWithToken(reply.raw.req, reply.raw, gone)
  const signal = AbortSignal.any([gone.signal, stopping, ...(start === undefined ? [] : [start.interrupted()])])
  linkShare(reply.raw.req, signal)
  return signal
}

/** For an answer that is read from the pinset. */
export function markIfStale(reply: FastifyReply, { start }: Gated): void {
  if (start?.isStale() === true) reply.header(staleHeader, 'true')
}
