/** The trash on a client, which sends every operation to a server. `answer-trash.ts` is the server's side. */

import type { CidString, TrashSelection } from '@quorate/client/api'
import type { Trash } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { TRASH_IS_OFF } from '../state/feature-levels.ts'
import { cidToBytes, decodePin, idOfCid } from '../state/pins/pin-codec.ts'
import { decodeEntry } from '../state/pins/removed-pin.ts'
import type { RemotePinsComponents } from './remote-pins.ts'
import type { CallPolicy } from './server-link.ts'

/**
 * The timeout is long, because a server may have to read a large trash or wait for other peers before it sends the
 * first row.
 */
const POLICY: CallPolicy = { timeoutMs: 120_000, ifUnknown: TRASH_IS_OFF }

const { pins, trash } = rpcMethods

export function remoteTrash({ link, seen }: Pick<RemotePinsComponents, 'link' | 'seen'>): Trash {
  const requestOf = ({ cids, sinceMs, by }: TrashSelection) => ({
    selection: { cids: [...cids], sinceMs, by },
    after: seen.index
  })
  return {
    async lookUp(cid, { lineage, ...call } = {}) {
      const request = () => ({ cid, after: seen.index, ...(lineage && { lineage }) })
      const { pin, kept, latest, versionAtMs } = await link.call('read a pin', pins.get, request, call)
      return {
        pin: pin && decodePin(pin).pin,
        kept,
        ...(latest && { latest: decodePin(latest).pin }),
        ...(lineage && { versionAtMs })
      }
    },
    /** If the server fails, the next server continues after the last entry received. */
    async *list(selection, call = {}) {
      let last: CidString | undefined
      const request = () => ({ ...requestOf(selection), last: last && idOfCid(cidToBytes(last)) })
      for await (const row of link.stream('list the removed pins', trash.list, request, call, POLICY)) {
        const entry = decodeEntry(row)
        last = entry.pin.cid
        yield [entry]
      }
    },
    /** If the server fails, the next server restores the remaining pins. */
    async *restore(selection, call = {}) {
      const rows = link.stream('restore pins', trash.restore, () => requestOf(selection), call, POLICY)
      for await (const { index, ...restored } of rows) {
        seen.through(index)
        yield [restored]
      }
    },
    async *purge(selection, call = {}) {
      const rows = link.stream('purge removed pins', trash.purge, () => requestOf(selection), call, POLICY)
      for await (const row of rows) yield [decodeEntry(row)]
    }
  }
}
