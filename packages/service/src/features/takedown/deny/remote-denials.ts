/**
 * The list of denied content on a client, and the server's handlers for its calls. As in `remote-pins.ts`, a read never
 * returns an older state than the client has seen, and a write is applied only once.
 */

import { checkDenial } from '@quorate/client/api'
import type { Denials } from '@quorate/ports'
import { awaitArrival } from '../../../client-role/arrival.ts'
import type { ClientChecks } from '../../../client-role/client-checks.ts'
import type { CallPolicy } from '../../../client-role/server-link.ts'
import { DENIALS_ARE_OFF } from '../../../state/feature-levels.ts'
import type { ServerCalls } from '../../feature.ts'
import { denialMethods as methods } from '../calls.ts'
import type { DenialReceiver } from './followed-denials.ts'

const POLICY: CallPolicy = { ifOff: DENIALS_ARE_OFF }

export function remoteDenials({ link, seen, pins }: ServerCalls, received: DenialReceiver): Denials {
  return {
    isKnown: () => received.isKnown(),
    blocks: () => received.blocks(),
    watch: (listener) => received.watch(listener),
    async *list(call = {}) {
      const all = await link.collect('list the denied content', methods.list, { after: seen.index }, call, POLICY)
      if (all.length > 0) yield all
    },
    async add(request, call = {}) {
      checkDenial(request)
      const { denial } = await pins.write('deny content', methods.add, { request }, { ...call, ...POLICY })
      await awaitArrival(() => received.has(request.cid), call.signal)
      return denial
    },
    async remove(cid, call = {}) {
      const { denial } = await pins.write('remove a denial', methods.remove, { cid }, { ...call, ...POLICY })
      await awaitArrival(() => !received.has(cid), call.signal)
      return denial
    }
  }
}

/** Registers the server's handlers. The writing methods of `denials` must accept the `stamp` of `WriteOptions`. */
export function answerDenials(denials: Denials, { handle, handleStream, withIndex }: ClientChecks): void {
  handleStream(methods.list, async function* (_request, { signal }) {
    for await (const page of denials.list({ signal })) yield* page
  })
  handle(methods.add, async ({ request, stamp }, { signal }) => {
    const call = { signal, stamp }
    return withIndex({ denial: await denials.add(request, call) })
  })
  handle(methods.remove, async ({ cid, stamp }, { signal }) => {
    const call = { signal, stamp }
    return withIndex({ denial: await denials.remove(cid, call) })
  })
}
