/** The list of denied content on a client, and the server's side of it. Reads and writes have the guarantees of `remote-pins.ts`. */

import { type AbortOptions, pause } from '@quorate/base'
import { type CidString, checkDenial } from '@quorate/client/api'
import type { Denials } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { type ClientChecks, checkedHandlers } from '../../../client-role/client-checks.ts'
import type { Terms } from '../../../client-role/server-link.ts'
import type { PeerRpc } from '../../../cluster/rpc/peer-rpc.ts'
import { DENIALS_ARE_OFF } from '../../../state/feature-levels.ts'
import type { OpResult } from '../../../state/ops.ts'
import type { ServerCalls } from '../../feature.ts'
import { denialMethods as methods } from '../calls.ts'
import type { DenialReceiver } from './followed-denials.ts'

const TERMS: Terms = { ifOff: DENIALS_ARE_OFF }
/** The stream may be changing to another server. The change is committed, so it is answered in any case. */
const ARRIVAL_MS = 3_000
const ARRIVAL_PAUSE_MS = 5

export function remoteDenials({ rpc, link, seen, pins }: ServerCalls, received: DenialReceiver): Denials {
  async function arrival(cid: CidString, isDenied: boolean, { signal }: AbortOptions): Promise<void> {
    const endMs = performance.now() + ARRIVAL_MS
    while (received.has(cid) !== isDenied && performance.now() < endMs && (await pause(ARRIVAL_PAUSE_MS, signal)));
  }
  return {
    isKnown: () => received.isKnown(),
    blocks: () => received.blocks(),
    watch: (listener) => received.watch(listener),
    async *list(call = {}) {
      const all = await link.collect('list the denied content', methods.list, { after: seen.index }, call, TERMS)
      if (all.length > 0) yield all
    },
    async add(request, call = {}) {
      checkDenial(request)
      const { denial } = await pins.write('deny content', { ...call, ...TERMS }, (server, stamp, _again, limits) =>
        rpc.call(server, methods.add, { request, stamp, after: seen.index }, limits)
      )
      await arrival(request.cid, true, call)
      return denial
    },
    async remove(cid, call = {}) {
      const { denial } = await pins.write('remove a denial', { ...call, ...TERMS }, (server, stamp, _again, limits) =>
        rpc.call(server, methods.remove, { cid, stamp, after: seen.index }, limits)
      )
      await arrival(cid, false, call)
      return denial
    }
  }
}

export interface AnswerDenialsComponents {
  readonly rpc: PeerRpc
  readonly raft: Pick<Raft<OpResult>, 'status'>
  /** Its writes take the `stamp` of `WriteOptions`. */
  readonly denials: Denials
}

export function answerDenials({ rpc, raft, denials }: AnswerDenialsComponents, checks: ClientChecks): void {
  const handle = checkedHandlers(rpc, checks)
  rpc.handleStream(methods.list, async function* ({ after }, { signal }) {
    await checks.caughtUp(after, signal)
    for await (const page of denials.list({ signal })) yield* page
  })
  handle(methods.add, async ({ request, stamp }, { signal }) => {
    const call = { signal, stamp }
    return { denial: await denials.add(request, call), index: raft.status().appliedIndex }
  })
  handle(methods.remove, async ({ cid, stamp }, { signal }) => {
    const call = { signal, stamp }
    return { denial: await denials.remove(cid, call), index: raft.status().appliedIndex }
  })
}
