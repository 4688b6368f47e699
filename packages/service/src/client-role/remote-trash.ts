/** The trash on a client, which asks a server for everything (`answer-trash.ts`). */

import type { AbortOptions } from '@quorate/base'
import { ApiError, type CidString, type TrashOutcome, type TrashSelection } from '@quorate/client/api'
import { TRASH_IS_OFF } from '../consensus/feature-levels.ts'
import type { KeptLookUp, Trash, TrashEntry } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { cidToBytes, decodePin, idOfCid } from '../state/pin-codec.ts'
import { decodeEntry } from '../state/removed-pin.ts'
import type { RemotePinsComponents } from './remote-pins.ts'

/** A server may read a long trash, or wait for the peers, before it has something to say. */
const SILENCE_MS = 120_000

export class RemoteTrash implements Trash {
  readonly #parts: Pick<RemotePinsComponents, 'rpc' | 'link' | 'seen'>

  constructor(components: Pick<RemotePinsComponents, 'rpc' | 'link' | 'seen'>) {
    this.#parts = components
  }

  readonly lookUp: KeptLookUp = async (cid, call = {}) => {
    const { link, rpc, seen } = this.#parts
    const { pin, kept } = await link.ask('read a pin', call, (server, signal) =>
      rpc.call(server, rpcMethods.pins.get, { cid, after: seen.index }, { signal })
    )
    return { pin: pin && decodePin(pin).pin, kept }
  }

  /** If the server fails, the next one continues after the last entry. */
  async *list(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    const { link, rpc } = this.#parts
    let last: CidString | undefined
    const rows = link.stream('list the removed pins', call, (server, signal) => {
      const request = { ...this.#request(selection), last: last && idOfCid(cidToBytes(last)) }
      return whileKnown(rpc.stream(server, rpcMethods.trash.list, request, { signal, timeoutMs: SILENCE_MS }))
    })
    for await (const row of rows) {
      const entry = decodeEntry(row)
      last = entry.pin.cid
      yield [entry]
    }
  }

  /** If the server fails, the next one restores the rest. */
  async *restore(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashOutcome[]> {
    const { link, rpc, seen } = this.#parts
    const rows = link.stream('restore pins', call, (server, signal) =>
      whileKnown(
        rpc.stream(server, rpcMethods.trash.restore, this.#request(selection), { signal, timeoutMs: SILENCE_MS })
      )
    )
    for await (const { index, ...restored } of rows) {
      seen.through(index)
      yield [restored]
    }
  }

  async *purge(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    const { link, rpc } = this.#parts
    const rows = link.stream('purge removed pins', call, (server, signal) =>
      whileKnown(
        rpc.stream(server, rpcMethods.trash.purge, this.#request(selection), { signal, timeoutMs: SILENCE_MS })
      )
    )
    for await (const row of rows) yield [decodeEntry(row)]
  }

  #request({ cids, sinceMs, by }: TrashSelection) {
    return { selection: { cids: [...cids], sinceMs, by }, after: this.#parts.seen.index }
  }
}

/** @throws {ApiError} `not-ready` if the server runs a release without the trash */
async function* whileKnown<T>(rows: AsyncIterable<T>): AsyncGenerator<T> {
  try {
    yield* rows
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'unknown-method') throw error
    throw new ApiError('not-ready', TRASH_IS_OFF, { cause: error })
  }
}
