/**
 * Implements `BackupState` on a client by calling a server, and answers those calls on the server. Each call is
 * idempotent, so it can be retried at another server.
 */

import { errorCode } from '@quorate/base'
import { ApiError, type CidString, ConsensusUnavailableError, type Pin } from '@quorate/client/api'
import type { BackupState, PinsetRecords, RestoreResult, SavedClaim } from '@quorate/ports'
import type { CallPolicy, ServerLink } from '../../client-role/server-link.ts'
import type { RpcRequest, RpcResponse, StreamMethod, UnaryMethod } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { decodeTokenRecord, encodeTokenRecord } from '../../state/access/access-token.ts'
import { OWNERS_ARE_OFF } from '../../state/feature-levels.ts'
import { splitBatch } from '../../state/log/ops.ts'
import { decodePin, encodePin } from '../../state/pins/pin-codec.ts'
import { backupMethods as backup } from './calls.ts'

/** Timeout for the pinset stream. It is long because the server reads all pins before it sends the header. */
const PINSET_TIMEOUT_MS = 120_000
const PAGE_PINS = 256

/** Returns the `BackupState` of a client. @param writeTimeoutMs - the timeout for a write at a server */
export function remoteBackupState(rpc: PeerRpc, link: ServerLink, writeTimeoutMs: number): BackupState {
  const policy: CallPolicy = { timeoutMs: writeTimeoutMs }
  const call = <M extends UnaryMethod>(what: string, method: M, request: RpcRequest<M>, signal: AbortSignal) =>
    link.call(what, method, request, { signal }, policy).catch(explainRefusal(what))
  const collect = <M extends StreamMethod>(what: string, method: M, request: RpcRequest<M>, signal: AbortSignal) =>
    link.collect(what, method, request, { signal }, policy).catch(explainRefusal(what))
  /**
   * Reads the lines of a call that older releases lack, or returns undefined if the server is such a release. A server
   * refuses an unknown call in the same way as it refuses a client. So a refusal counts only if the same server answers
   * a call that every release with backups has, and if that happens twice.
   */
  const linesIfKnown = (what: string, method: typeof backup.owners | typeof backup.series, outer: AbortSignal) =>
    link.ask(what, { signal: outer }, async (server, signal) => {
      for (let attempt = 0; attempt < 2; attempt++) {
        try {
          return await Array.fromAsync(rpc.stream(server, method, null, { ...policy, signal }))
        } catch (error) {
          if (errorCode(error) !== 'forbidden') throw error
        }
        await Array.fromAsync(rpc.stream(server, backup.pins, { cids: [] }, { ...policy, signal }))
      }
      return undefined
    })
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
      const results: RestoreResult[] = []
      for (const some of splitBatch(pins.map(encodePin))) {
        const rows = await collect('restore pins', backup.restorePins, { pins: some }, signal)
        results.push(...rows.map(decodeResult))
      }
      return results
    },
    async claimed(all, signal) {
      const found: (Pin | undefined)[] = []
      for (let from = 0; from < all.length; from += MAX_CIDS) {
        const rows = await collect('read pins', backup.claimed, { asked: all.slice(from, from + MAX_CIDS) }, signal)
        found.push(...rows.map(({ pin }) => pin && decodePin(pin).pin))
      }
      return found
    },
    async restoreClaims(all, signal) {
      const results: RestoreResult[] = []
      for (const some of splitBatch(all.map(({ pin }) => encodePin(pin)))) {
        const claims = some.map((pin, at) => ({ ...all[results.length + at]!, pin }))
        results.push(...(await collect('restore pins', backup.restoreClaims, { claims }, signal)).map(decodeResult))
      }
      return results
    },
    async *owners(signal) {
      // There are no owners while any server runs a release that lacks this call.
      yield* (await linesIfKnown('read the owners', backup.owners, signal)) ?? []
    },
    restoreOwners: (json, signal) =>
      link.call('restore the owners', backup.restoreOwners, { json }, { signal }, { ...policy, ifOff: OWNERS_ARE_OFF }),
    async tokens(signal) {
      return (await collect('read the tokens', backup.tokens, null, signal)).map((record) => decodeTokenRecord(record))
    },
    restoreToken: (token, signal) =>
      call('restore a token', backup.restoreToken, { record: encodeTokenRecord(token) }, signal),
    async *series(signal) {
      const what = 'read the versions and follows'
      // If one server lacks the call, another may have it. The error for a call that all lack is `bad-request`.
      yield* (await linesIfKnown(what, backup.series, signal)) ?? (await collect(what, backup.series, null, signal))
    },
    restoreSeries: (json, isPartial, signal) =>
      call('restore the versions and follows', backup.restoreSeries, { json, isPartial }, signal)
  }
}

type ResultRow = RpcResponse<typeof backup.restorePins>[number]

const decodeResult = (row: ResultRow): RestoreResult =>
  typeof row === 'string' ? new Error(row) : { pin: decodePin(row.pin).pin, isNew: row.isNew }
const encodeResult = (result: RestoreResult): ResultRow =>
  result instanceof Error ? result.message : { pin: encodePin(result.pin), isNew: result.isNew }

/**
 * Opens the stream of the pinset. If its server fails midway, the stream fails too. It cannot continue at another
 * server, whose pinset would be at a different log index.
 */
function openPinset(rpc: PeerRpc, link: ServerLink, signal: AbortSignal): Promise<PinsetRecords> {
  const what = 'read the pinset'
  const opening = link.ask(what, { signal }, async (server, inUse) => {
    const stream = rpc.stream(server, backup.pinset, null, { signal: inUse, timeoutMs: PINSET_TIMEOUT_MS })
    const rows = stream[Symbol.asyncIterator]()
    const close = async (): Promise<void> => void (await rows.return?.())
    const { done, value: head } = await rows.next()
    if (done === true || !('cluster' in head)) {
      await close()
      throw new Error(`server ${server} has sent a pinset without a head`)
    }
    const { count } = head
    async function* records(): AsyncGenerator<readonly (Uint8Array | SavedClaim)[]> {
      let page: (Uint8Array | SavedClaim)[] = []
      for (let left = count; left > 0; left--) {
        const { done, value } = await rows.next()
        if (done === true || 'cluster' in value)
          throw new Error(`server ${server} has left out ${left} of ${count} pins`)
        const row = value instanceof Uint8Array ? value : { ...value, pin: decodePin(value.pin).pin }
        if (page.push(row) < PAGE_PINS && left > 1) continue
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

/** Registers the RPC handlers through which clients use the `BackupState` of this server. */
export function answerBackupState(rpc: PeerRpc, state: BackupState): void {
  rpc.handleStream(backup.pinset, async function* (_request, { signal }) {
    await using pinset = await state.pinset(signal)
    const { cluster, index, count, version } = pinset
    yield { cluster, index, count, version }
    for await (const page of pinset.records())
      for (const row of page) yield row instanceof Uint8Array ? row : { ...row, pin: encodePin(row.pin) }
  })
  rpc.handleStream(backup.pins, async function* ({ cids }, { signal }) {
    for (const pin of await state.pins(cids, signal)) if (pin !== undefined) yield encodePin(pin)
  })
  rpc.handleStream(backup.restorePins, async function* ({ pins }, { signal }) {
    const saved = pins.map((record) => decodePin(record).pin)
    yield* (await state.restorePins(saved, signal)).map(encodeResult)
  })
  rpc.handleStream(backup.claimed, async function* ({ asked }, { signal }) {
    for (const pin of await state.claimed(asked, signal)) yield { pin: pin && encodePin(pin) }
  })
  rpc.handleStream(backup.restoreClaims, async function* ({ claims }, { signal }) {
    const saved = claims.map((claim) => ({ ...claim, pin: decodePin(claim.pin).pin }))
    yield* (await state.restoreClaims(saved, signal)).map(encodeResult)
  })
  rpc.handleStream(backup.owners, (_request, { signal }) => state.owners(signal))
  rpc.handle(backup.restoreOwners, async ({ json }, { signal }) => [...(await state.restoreOwners(json, signal))])
  rpc.handleStream(backup.tokens, async function* (_request, { signal }) {
    yield* (await state.tokens(signal)).map(encodeTokenRecord)
  })
  rpc.handleStream(backup.series, (_request, { signal }) => state.series(signal))
  rpc.handle(backup.restoreSeries, async ({ json, isPartial }, { signal }) => [
    ...(await state.restoreSeries(json, isPartial, signal))
  ])
  rpc.handle(backup.restoreToken, ({ record }, { signal }) => state.restoreToken(decodeTokenRecord(record), signal))
}
