/** How a client reads and restores the replicated state for a backup, and how a server answers. Each call is safe to repeat at another server. */

import { ApiError, type CidString, ConsensusUnavailableError, type PeerIdString, type Pin } from '@quorate/client/api'
import type { BackupState, PinsetRecords, StoredToken } from '../ports.ts'
import { MAX_CIDS, rpcMethods } from '../rpc/methods.ts'
import type { CallOptions, PeerRpc } from '../rpc/peer-rpc.ts'
import { decodeTokenRecord, encodeTokenRecord } from '../state/access-token.ts'
import { splitBatch } from '../state/ops.ts'
import { decodePin, encodePin } from '../state/pin-codec.ts'
import type { ServerLink } from './server-link.ts'

/** The server reads all pins before it sends the head. */
const PINSET_TIMEOUT_MS = 120_000
const PAGE_PINS = 256

const { backup } = rpcMethods

export class RemoteBackupState implements BackupState {
  readonly #rpc: PeerRpc
  readonly #link: ServerLink
  readonly #writeTimeoutMs: number

  /** @param writeTimeoutMs - how long a server may take for a write */
  constructor(rpc: PeerRpc, link: ServerLink, writeTimeoutMs: number) {
    this.#rpc = rpc
    this.#link = link
    this.#writeTimeoutMs = writeTimeoutMs
  }

  /** The list fails with its server, because the next one would have another index. */
  pinset(signal: AbortSignal): Promise<PinsetRecords> {
    return this.#ask('read the pinset', signal, async (server, call) => {
      const stream = this.#rpc.stream(server, backup.pinset, null, { ...call, timeoutMs: PINSET_TIMEOUT_MS })
      const rows = stream[Symbol.asyncIterator]()
      const close = async (): Promise<void> => void (await rows.return?.())
      const { done, value: head } = await rows.next()
      if (done === true || head instanceof Uint8Array) {
        await close()
        throw new Error(`server ${server} has sent a pinset without a head`)
      }
      const { count } = head
      async function* records(): AsyncGenerator<readonly Uint8Array[]> {
        let page: Uint8Array[] = []
        for (let left = count; left > 0; left--) {
          const { value } = await rows.next()
          if (!(value instanceof Uint8Array)) throw new Error(`server ${server} has left out ${left} of ${count} pins`)
          if (page.push(value) < PAGE_PINS && left > 1) continue
          yield page
          page = []
        }
      }
      return { ...head, records, [Symbol.asyncDispose]: close }
    })
  }

  async pins(cids: readonly CidString[], signal: AbortSignal): Promise<readonly (Pin | undefined)[]> {
    const found = new Map<CidString, Pin>()
    for (let from = 0; from < cids.length; from += MAX_CIDS) {
      const records = await this.#ask('read pins', signal, (server, call) =>
        Array.fromAsync(this.#rpc.stream(server, backup.pins, { cids: cids.slice(from, from + MAX_CIDS) }, call))
      )
      for (const { pin } of records.map(decodePin)) found.set(pin.cid, pin)
    }
    return cids.map((cid) => found.get(cid))
  }

  async restorePins(pins: readonly Pin[], signal: AbortSignal): ReturnType<BackupState['restorePins']> {
    const results: ({ pin: Pin; isNew: boolean } | Error)[] = []
    for (const some of splitBatch(pins.map(encodePin))) {
      const rows = await this.#ask('restore pins', signal, (server, call) =>
        Array.fromAsync(this.#rpc.stream(server, backup.restorePins, { pins: some }, call))
      )
      for (const row of rows)
        results.push(typeof row === 'string' ? new Error(row) : { pin: decodePin(row.pin).pin, isNew: row.isNew })
    }
    return results
  }

  tokens(signal: AbortSignal): Promise<readonly StoredToken[]> {
    return this.#ask('read the tokens', signal, (server, call) =>
      Array.fromAsync(this.#rpc.stream(server, backup.tokens, null, call), (record) => decodeTokenRecord(record))
    )
  }

  restoreToken(token: StoredToken, signal: AbortSignal): ReturnType<BackupState['restoreToken']> {
    return this.#ask('restore a token', signal, (server, call) =>
      this.#rpc.call(server, backup.restoreToken, { record: encodeTokenRecord(token) }, call)
    )
  }

  async *series(signal: AbortSignal): AsyncGenerator<string> {
    yield* await this.#ask('read the versions and follows', signal, (server, call) =>
      Array.fromAsync(this.#rpc.stream(server, backup.series, null, call))
    )
  }

  restoreSeries(json: string, isPartial: boolean, signal: AbortSignal): Promise<readonly string[]> {
    return this.#ask('restore the versions and follows', signal, (server, call) =>
      this.#rpc.call(server, backup.restoreSeries, { json, isPartial }, call)
    )
  }

  async #ask<T>(
    what: string,
    signal: AbortSignal,
    ask: (server: PeerIdString, call: CallOptions) => Promise<T>
  ): Promise<T> {
    try {
      return await this.#link.ask(what, { signal }, (server, inUse) =>
        ask(server, { signal: inUse, timeoutMs: this.#writeTimeoutMs })
      )
    } catch (error) {
      if (!(error instanceof ConsensusUnavailableError) || (error.cause as { code?: unknown })?.code !== 'forbidden')
        throw error
      const message = `cannot ${what}: the servers refuse the call. If they run an older release, upgrade them`
      throw new ApiError('bad-request', message, { cause: error })
    }
  }
}

export function answerBackupState(rpc: PeerRpc, state: BackupState): void {
  rpc.handleStream(backup.pinset, async function* (_request, { signal }) {
    await using pinset = await state.pinset(signal)
    const { cluster, index, count, version } = pinset
    yield { cluster, index, count, version }
    for await (const page of pinset.records()) yield* page
  })
  rpc.handleStream(backup.pins, async function* ({ cids }, { signal }) {
    for (const pin of await state.pins(cids, signal)) if (pin !== undefined) yield encodePin(pin)
  })
  rpc.handleStream(backup.restorePins, async function* ({ pins }, { signal }) {
    const saved = pins.map((record) => decodePin(record).pin)
    for (const result of await state.restorePins(saved, signal))
      yield result instanceof Error ? result.message : { pin: encodePin(result.pin), isNew: result.isNew }
  })
  rpc.handleStream(backup.tokens, async function* (_request, { signal }) {
    yield* (await state.tokens(signal)).map(encodeTokenRecord)
  })
  rpc.handleStream(backup.series, (_request, { signal }) => state.series(signal))
  rpc.handle(backup.restoreSeries, async ({ json, isPartial }, { signal }) => [
    ...(await state.restoreSeries(json, isPartial, signal))
  ])
  rpc.handle(backup.restoreToken, ({ record }, { signal }) => state.restoreToken(decodeTokenRecord(record), signal))
}
