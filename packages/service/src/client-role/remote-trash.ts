/** The trash on a client, which asks a server for everything (`answer-trash.ts`). */

import type { AbortOptions } from '@quorate/base'
import type { CidString, TrashOutcome, TrashSelection } from '@quorate/client/api'
import { TRASH_IS_OFF } from '../consensus/feature-levels.ts'
import type { KeptLookUp, Trash, TrashEntry } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { cidToBytes, decodePin, idOfCid } from '../state/pin-codec.ts'
import { decodeEntry } from '../state/removed-pin.ts'
import type { RemotePinsComponents } from './remote-pins.ts'
import type { Terms } from './server-link.ts'

/** A server may read a long trash, or wait for the peers, before it has something to say. */
const TERMS: Terms = { timeoutMs: 120_000, ifUnknown: TRASH_IS_OFF }

const { pins, trash } = rpcMethods

export class RemoteTrash implements Trash {
  readonly #parts: Pick<RemotePinsComponents, 'link' | 'seen'>

  constructor(components: Pick<RemotePinsComponents, 'link' | 'seen'>) {
    this.#parts = components
  }

  readonly lookUp: KeptLookUp = async (cid, call = {}) => {
    const { link, seen } = this.#parts
    const { pin, kept } = await link.call('read a pin', pins.get, () => ({ cid, after: seen.index }), call)
    return { pin: pin && decodePin(pin).pin, kept }
  }

  /** If the server fails, the next one continues after the last entry. */
  async *list(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    let last: CidString | undefined
    const request = () => ({ ...this.#request(selection), last: last && idOfCid(cidToBytes(last)) })
    for await (const row of this.#parts.link.stream('list the removed pins', trash.list, request, call, TERMS)) {
      const entry = decodeEntry(row)
      last = entry.pin.cid
      yield [entry]
    }
  }

  /** If the server fails, the next one restores the rest. */
  async *restore(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashOutcome[]> {
    const { link, seen } = this.#parts
    const rows = link.stream('restore pins', trash.restore, () => this.#request(selection), call, TERMS)
    for await (const { index, ...restored } of rows) {
      seen.through(index)
      yield [restored]
    }
  }

  async *purge(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    const rows = this.#parts.link.stream('purge removed pins', trash.purge, () => this.#request(selection), call, TERMS)
    for await (const row of rows) yield [decodeEntry(row)]
  }

  #request({ cids, sinceMs, by }: TrashSelection) {
    return { selection: { cids: [...cids], sinceMs, by }, after: this.#parts.seen.index }
  }
}
