/** How a client reads and restores the replicated state for a backup, and how a server answers. Each call is safe to repeat at another server. */

import { errorCode } from '@quorate/base'
import { ApiError, type CidString, ConsensusUnavailableError, type Pin } from '@quorate/client/api'
import type { BackupState, PinsetRecords } from '../ports.ts'
import { type RpcRequest, rpcMethods, type StreamMethod, type UnaryMethod } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { MAX_CIDS } from '../rpc/schemas.ts'
import { decodeTokenRecord, encodeTokenRecord } from '../state/access-token.ts'
import { splitBatch } from '../state/ops.ts'
import { decodePin, encodePin } from '../state/pin-codec.ts'
import type { ServerLink, Terms } from './server-link.ts'

/** The server reads all pins before it sends the head. */
const PINSET_TIMEOUT_MS = 120_000
const PAGE_PINS = 256

const { backup } = rpcMethods

/** @param writeTimeoutMs - how long a server may take for a write */
export function remoteBackupState(rpc: PeerRpc, link: ServerLink, writeTimeoutMs: number): BackupState {
  const terms: Terms = { timeoutMs: writeTimeoutMs }
  const call = <M extends UnaryMethod>(what: string, method: M, request: RpcRequest<M>, signal: AbortSignal) =>
    link.call(what, method, request, { signal }, terms).catch(explainRefusal(what))
  const collect = <M extends StreamMethod>(what: string, method: M, request: RpcRequest<M>, signal: AbortSignal) =>
    link.collect(what, method, request, { signal }, terms).catch(explainRefusal(what))
  return {
    pinset: (signal) => openPinset(rpc, link, signal),
    async pins(cids, signal) {
      const found = new Map<CidString, Pin>()
      for (let from = 0; from < cids.length; from += MAX_CIDS) {
        const request = { cids: cids.slice(from, from + MAX_CIDS) }
        const records = await collect('read pins', backup.pins, request, signal)
        for (const { pin } of records.map(decodePin)) found.set(pin.cid, pin)
      }
      return cids.map((cid) => found.get(cid))
    },
    async restorePins(pins, signal) {
      const results: ({ pin: Pin; isNew: boolean } | Error)[] = []
      for (const some of splitBatch(pins.map(encodePin))) {
        const rows = await collect('restore pins', backup.restorePins, { pins: some }, signal)
        for (const row of rows)
          results.push(typeof row === 'string' ? new Error(row) : { pin: decodePin(row.pin).pin, isNew: row.isNew })
      }
      return results
    },
    async tokens(signal) {
      return (await collect('read the tokens', backup.tokens, null, signal)).map((record) => decodeTokenRecord(record))
    },
    restoreToken: (token, signal) =>
      call('restore a token', backup.restoreToken, { record: encodeTokenRecord(token) }, signal),
    async *series(signal) {
      yield* await collect('read the versions and follows', backup.series, null, signal)
    },
    restoreSeries: (json, isPartial, signal) =>
      call('restore the versions and follows', backup.restoreSeries, { json, isPartial }, signal)
  }
}

/** The list fails with its server, because the next one would have another index. */
function openPinset(rpc: PeerRpc, link: ServerLink, signal: AbortSignal): Promise<PinsetRecords> {
  const what = 'read the pinset'
  const opening = link.ask(what, { signal }, async (server, inUse) => {
    const stream = rpc.stream(server, backup.pinset, null, { signal: inUse, timeoutMs: PINSET_TIMEOUT_MS })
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
  return opening.catch(explainRefusal(what))
}

function explainRefusal(what: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ConsensusUnavailableError) || errorCode(error.cause) !== 'forbidden') throw error
    const message = `cannot ${what}: the servers refuse the call. If they run an older release, upgrade them`
    throw new ApiError('bad-request', message, { cause: error })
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
