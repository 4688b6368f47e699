/** Catches up with a majority before a read that asks for it with the header `X-Quorate-Confirm`. */

import { confirmHeader, staleHeader } from '@quorate/client/api'
import { codeOf, requestSignal } from '@quorate/http'
import type { Pins } from '@quorate/ports'
import type { FastifyInstance } from 'fastify'

const CONFIRM_HEADER = confirmHeader.toLowerCase()

export function confirmReads(app: FastifyInstance, pins: Pick<Pins, 'refresh'>, stopping: AbortSignal): void {
  app.addHook('onRequest', (request, reply, done) => {
    if (request.method !== 'GET' || request.headers[CONFIRM_HEADER] !== 'true') return done()
    const confirm = async (): Promise<void> => {
      const isStale = await pins
        .refresh('default', { signal: requestSignal(reply, stopping, {}) })
        // A storing member may not ask. Its routes refuse whatever needs the pinset.
        .catch((error: unknown) => codeOf(error) !== 'forbidden')
      if (isStale) reply.header(staleHeader, 'true')
      else reply.removeHeader(staleHeader)
    }
    confirm().then(() => done(), done)
  })
}
