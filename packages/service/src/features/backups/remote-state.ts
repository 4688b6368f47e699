/**
 * Implements `BackupState` on a client by calling a server, and answers those calls on the server. Each call is
 * idempotent, so it can be retried at another server.
 */

import { type AbortOptions, fallbackOn } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { BackupState, PinsetRecords, RestoreResult, SavedClaim } from '@quorate/ports'
import { answer, inBatches, relay } from '../../client-role/relay.ts'
import type { ServerCalls } from '../../client-role/server-calls.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { splitBatch } from '../../state/log/ops.ts'
import { decodePin, encodePin } from '../../state/pins/pin-codec.ts'
import { backupMethods as backup, backupCalls } from './calls.ts'

/** Timeout for the pinset stream. It is long because the server reads all pins before it sends the header. */
const PINSET_TIMEOUT_MS = 120_000
const PAGE_PINS = 256

export function remoteBackupState(client: ServerCalls): BackupState {
  const { link, writeTimeoutMs } = client
  const policy = { timeoutMs: writeTimeoutMs }
  const state = relay(backupCalls, client, policy)
  /** Reads all lines before it yields any, so that the list can start again if its server fails. */
  async function* linesOf(method: (typeof backupCalls)['owners' | 'series'], call: AbortOptions) {
    yield* await link.collect(method.what, method, null, call, policy)
  }
  return {
    ...state,
    owners: (call) => linesOf(backupCalls.owners, call),
    series: (call) => linesOf(backupCalls.series, call),
    pinset: (call) => openPinset(client, call),
    async pins(all, call) {
      const read = (cids: CidString[]) => link.collect('read pins', backup.pins, { cids }, call, policy)
      const found = new Map((await inBatches(all, MAX_CIDS, read)).map(decodePin).map(({ pin }) => [pin.cid, pin]))
      return all.map((cid) => found.get(cid))
    },
    // For 0.26.0: it lacks this call.
    preparePrivacy: (call) =>
      state.preparePrivacy(call).catch(fallbackOn('unknown-method', ['a server runs a release without private pins'])),
    async publish(all, call) {
      const counts = await inBatches(all, MAX_CIDS, async (some) => [await state.publish(some, call)])
      return counts.reduce((sum, count) => sum + count, 0)
    },
    claimed: (all, call) => inBatches(all, MAX_CIDS, (some) => state.claimed(some, call)),
    restorePins: (all, call) => bySize(all, (some) => state.restorePins(some, call)),
    restoreClaims: (all, call) => bySize(all, (some) => state.restoreClaims(some, call))
  }
}

/** Restores pins or claims in batches that fit into one command. */
async function bySize<T extends Pin | SavedClaim>(
  all: readonly T[],
  send: (some: T[]) => Promise<readonly RestoreResult[]>
) {
  const results: RestoreResult[] = []
  for (const { length } of splitBatch(all.map((one: Pin | SavedClaim) => encodePin('pin' in one ? one.pin : one))))
    results.push(...(await send(all.slice(results.length, results.length + length))))
  return results
}

/**
 * Opens the stream of the pinset. If its server fails midway, the stream fails too. It cannot continue at another
 * server, whose pinset would be at a different log index.
 */
function openPinset({ rpc, link }: ServerCalls, call: AbortOptions): Promise<PinsetRecords> {
  return link.ask('read the pinset', call, async (server, inUse) => {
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
}

/** Registers the RPC handlers through which clients use the `BackupState` of this server. */
export function answerBackupState(rpc: PeerRpc, state: BackupState): void {
  rpc.handleStream(backup.pinset, async function* (_request, { signal }) {
    await using pinset = await state.pinset({ signal })
    const { cluster, index, count, version } = pinset
    yield { cluster, index, count, version }
    for await (const page of pinset.records())
      for (const row of page) yield row instanceof Uint8Array ? row : { ...row, pin: encodePin(row.pin) }
  })
  rpc.handleStream(backup.pins, async function* ({ cids }, { signal }) {
    for (const pin of await state.pins(cids, { signal })) if (pin !== undefined) yield encodePin(pin)
  })
  answer(backupCalls, state, rpc)
}
