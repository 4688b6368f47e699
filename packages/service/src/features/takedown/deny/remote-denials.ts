/** The list of denied content on a client. A change returns once it has reached the client's own copy of the list. */

import { checkDenial } from '@quorate/client/api'
import type { Denials } from '@quorate/ports'
import { awaitArrival } from '../../../client-role/arrival.ts'
import { relay } from '../../../client-role/relay.ts'
import type { ServerCalls } from '../../feature.ts'
import { denialCalls } from '../calls.ts'
import type { DenialReceiver } from './followed-denials.ts'

export function remoteDenials(client: ServerCalls, received: DenialReceiver): Denials {
  const denials = relay(denialCalls, client)
  return {
    isKnown: () => received.isKnown(),
    blocks: () => received.blocks(),
    watch: (listener) => received.watch(listener),
    list: denials.list,
    async add(request, call = {}) {
      checkDenial(request)
      const denial = await denials.add(request, call)
      await awaitArrival(() => received.has(request.cid), call.signal)
      return denial
    },
    async remove(cid, call = {}) {
      const denial = await denials.remove(cid, call)
      await awaitArrival(() => !received.has(cid), call.signal)
      return denial
    }
  }
}
