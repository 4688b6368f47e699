/** The API operations on the pinset and on the status of its copies. */

import { type AbortOptions, Semaphore, threadTurns } from '@quorate/base'
import {
  type CidString,
  findShare,
  type Pin,
  PinNotFoundError,
  type PinPage,
  type PinRequest,
  type PinSearch,
  readLinkId,
  shareMarks
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { ListOptions, Pins, PinsApi, WarnOptions } from '@quorate/ports'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { beginAttempt } from '../../pins/requests/pin-attempt.ts'
import { MAX_BATCHES, pinLines } from '../../pins/requests/pin-lines.ts'
import { refusalOf, refuseDenied } from '../../pins/requests/refuse-denied.ts'
import { resolvePath } from '../../pins/requests/resolve-path.ts'
import type { ClusterStatus } from '../../pins/status/cluster-status.ts'
import { cidToBytes, idOfCid } from '../../state/pins/pin-codec.ts'
import { matcherOf, SCAN_RESULT_BYTES } from '../../state/pins/pin-scan.ts'
import { approximateBytes } from '../../state/pins/recent-list.ts'

/**
 * Time limit for one page of a pin search that filters by status. When the time is up, the page is returned as it is,
 * and the caller's next request continues where the search stopped.
 */
const SCAN_STATUS_MS = 250

const PINS_PER_TURN = 32

export interface PinOperationsComponents {
  readonly pins: Pick<
    Pins,
    'pin' | 'attempt' | 'pinMany' | 'unpin' | 'protect' | 'scan' | 'claims' | 'replacements' | 'refresh'
  > & {
    get(cid: CidString, call?: ListOptions): Promise<Pin | undefined>
    list(call?: ListOptions): AsyncIterable<Pin>
  }
  readonly status: Pick<ClusterStatus, 'one' | 'all' | 'count' | 'recover' | 'recoverAll'>
  /**
   * Limits how many batches of bulk pin requests are in progress at a time (see `pinLines`).
   *
   * @default a new semaphore with `MAX_BATCHES` slots
   */
  readonly batchSlots?: Pick<Semaphore, 'acquire'>
  readonly connector: Pick<IpfsConnector, 'resolve'>
  readonly denyList?: DenyListSource | undefined
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseIfReadOnly: () => void
  /**
   * Returns the given error. If there is known advice on how to fix the problem, the advice is first appended to the
   * error's message.
   */
  readonly advised: (error: unknown) => unknown
}

export function pinOperations(components: PinOperationsComponents): PinsApi {
  const { pins, status, connector, refuseIfReadOnly, advised, batchSlots = new Semaphore(MAX_BATCHES) } = components
  const { denyList } = components
  async function pinAllowed(requests: readonly PinRequest[], call: WarnOptions) {
    const refusals = requests.map(({ cid }) => refusalOf(denyList, cid))
    const allowed = requests.filter((_request, at) => refusals[at] === undefined)
    const results = (allowed.length === 0 ? [] : await pins.pinMany(allowed, call)).values()
    return refusals.map((refusal) => refusal ?? results.next().value)
  }
  const api: PinsApi = {
    async pin(cid, options, call = {}) {
      refuseIfReadOnly()
      refuseDenied(denyList, cid)
      try {
        return await pins.pin(cid, options, call)
      } catch (error) {
        throw advised(error)
      }
    },
    async attempt(cid, options, call = {}) {
      refuseIfReadOnly()
      refuseDenied(denyList, cid)
      try {
        return pins.attempt && (await beginAttempt(pins.attempt, cid, options, call))
      } catch (error) {
        throw advised(error)
      }
    },
    async *pinMany(lines, call = {}) {
      refuseIfReadOnly()
      yield* pinLines(lines, (requests, warn) => pinAllowed(requests, { ...call, warn }), batchSlots)
    },
    pinPath: async (path, options, call = {}) => await api.pin(await resolvePath(connector, path, call), options, call),
    async unpin(cid, call = {}) {
      refuseIfReadOnly()
      if (readLinkId(cid) === undefined) return await pins.unpin(cid, call)
      await pins.refresh('default', call)
      const share = await findShare(cid, { search: (query) => pins.scan(query, call), listed: (one) => pins.get(one) })
      // The answer has the pin's CID, which only the share's creator may learn. Others do not see its key.
      return await pins.unpin(share?.metadata[shareMarks.key] === undefined ? cid : share.cid, call)
    },
    unpinPath: async (path, call = {}) => await api.unpin(await resolvePath(connector, path, call), call),
    async protect(cid, isProtected, call = {}) {
      refuseIfReadOnly()
      const pin = await pins.protect(cid, isProtected, call)
      if (isExpired(pin)) {
        const expiry = new Date(pin.expireAtMs!).toISOString()
        call.warn?.(
          `${cid} expired at ${expiry}, so the cluster will now remove it. To keep it: quorate-ctl pin add ${cid}`,
          cid
        )
      }
      return pin
    },
    async allocation(cid, consistency, call = {}) {
      const stale = await pins.refresh(consistency, call)
      const pin = await pins.get(cid, call)
      if (pin === undefined) throw new PinNotFoundError()
      return { pin, stale }
    },
    async claims(cid, call = {}) {
      await pins.refresh('default', call)
      return await pins.claims(cid, call)
    },
    async *replacements(call = {}) {
      await pins.refresh('default', call)
      yield* pins.replacements(call)
    },
    async *allocations(consistency, call = {}) {
      await pins.refresh(consistency, call)
      yield* threadTurns.pace(pins.list(call), PINS_PER_TURN)
    },
    searchPins: (query, call = {}) => searchPins(components, query, call),
    status: status.one.bind(status),
    statusAll: status.all.bind(status),
    statusCount: status.count.bind(status),
    recover: status.recover.bind(status),
    recoverAll: status.recoverAll.bind(status)
  }
  return api
}

/**
 * Returns one page of a pin search. A query without statuses reads only the pinset. A query with statuses asks the
 * peers for the copies with these statuses, and filters the result by name and metadata.
 */
async function searchPins(
  { pins, status }: PinOperationsComponents,
  query: PinSearch,
  call: AbortOptions
): Promise<PinPage> {
  if (query.statuses === undefined) return await pins.scan(query, call)
  const matches = matcherOf(query)
  const cids: CidString[] = []
  let bytes = 0
  const endMs = performance.now() + SCAN_STATUS_MS
  const asked = {
    local: false,
    filter: query.statuses,
    ...(query.after && { after: idOfCid(cidToBytes(query.after)) })
  }
  let next: CidString | undefined
  for await (const page of status.all(asked, call)) {
    for (const { cid, name, metadata } of page) {
      if (!matches.name(name) || matches.metadata?.(metadata) === false) continue
      cids.push(cid)
      bytes += approximateBytes({ name, metadata })
      if (cids.length < query.limit && bytes < SCAN_RESULT_BYTES) continue
      next = cid
      break
    }
    if (next === undefined && performance.now() > endMs) next = page.at(-1)?.cid
    if (next !== undefined) break
  }
  const found = await Promise.all(cids.map((cid) => pins.get(cid)))
  return { pins: found.filter((pin) => pin !== undefined), next }
}
