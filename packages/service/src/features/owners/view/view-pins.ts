/**
 * The operations on one owner's pins, their sizes and its trash. They read only that owner's claims, so a CID that only
 * another claimant has pinned appears to be unknown.
 */

import { type AbortOptions, Backoff, threadTurns } from '@quorate/base'
import {
  ApiError,
  type CidString,
  errorCodes,
  type Pin,
  type PinClaim,
  type PinClaims,
  type PinPage,
  type PinSearch,
  type SizedPin
} from '@quorate/client/api'
import type {
  OwnedPin,
  OwnerRequest,
  PinCall,
  PinsApi,
  SizesApi,
  TrashApi,
  TrashEntry,
  WarnOptions
} from '@quorate/ports'
import { clusterClock, holdMemory, reserveMemory } from '@quorate/rules'
import { pinOperations } from '../../../api/operations/pins.ts'
import { pointsInto } from '../../../state/names/series.ts'
import { cidToBytes, idOfCid } from '../../../state/pins/pin-codec.ts'
import { matcherOf, SCAN_RESULT_BYTES } from '../../../state/pins/pin-scan.ts'
import { approximateBytes } from '../../../state/pins/recent-list.ts'
import { forOperators, refusalOf } from '../owner-request.ts'
import { resolveCounting } from '../resolve-counting.ts'
import type { OwnerViewComponents } from './components.ts'
import { OwnerStatus, shownPin, withHolders } from './view-status.ts'

/**
 * How long a request for a single pin waits for the content to be measured. Content that is quickly available is then
 * pinned or refused within the same request.
 */
const SETTLE_MS = 2_000
/** Time limit for one page of a search. The next request continues where it stopped. */
const SCAN_MS = 100
/** Number of pins that are read concurrently when a request lists CIDs. Each pin may have 64 KiB of metadata. */
const READ_AT_ONCE = 16

/**
 * Returns the owner's pin of a CID. It shows the number of copies that this owner has asked for, regardless of other
 * claimants.
 */
export async function pinOfOwner(
  { peer, members }: Pick<OwnerViewComponents, 'peer' | 'members'>,
  owner: string,
  cid: CidString
): Promise<Pin | undefined> {
  const owned = await peer.ownerClaims.get(owner, cid)
  return owned && shownPin(owned, members)
}

export function ownerPins(parts: OwnerViewComponents, owner: string): PinsApi {
  const { peer, pins, members, refuseIfReadOnly, batchSlots } = parts
  const { ownerClaims } = peer
  return pinOperations({
    connector: { resolve: (path, call = {}) => resolveCounting(parts, owner, path, call) },
    denyList: parts.denyList,
    refuseIfReadOnly,
    batchSlots: { acquire: () => batchSlots.acquire(owner) },
    // Add no advice to errors, because only operators could follow it.
    advised: (error) => error,
    status: new OwnerStatus(parts, owner),
    pins: {
      pin: async (cid, options, { replaces, stated, upload, ...call }: PinCall = {}) =>
        shownPin(
          await pinOne(
            parts,
            owner,
            { cid, options, replaces, upload, stated: options.pinUpdate ? undefined : stated },
            call
          ),
          members
        ),
      async pinMany(requests, call) {
        const refusals = requests.map(({ options }) => refusalOf(owner, options))
        const allowed = requests.filter((_request, at) => refusals[at] === undefined)
        const results = allowed.length === 0 ? [] : await ownerClaims.claim(owner, allowed, call)
        const errors = results.map((result) => (result instanceof Error ? result : undefined)).values()
        return refusals.map((refusal) => refusal ?? errors.next().value)
      },
      unpin: async (cid, call) => withHolders(await ownerClaims.release(owner, cid, call), members),
      replacements() {
        throw forOperators(owner, 'list all replacements')
      },
      protect: () => Promise.reject(forOperators(owner, 'protect a pin')),
      get: (cid) => pinOfOwner(parts, owner, cid),
      async *list(call) {
        for await (const page of ownerClaims.pages(owner, call))
          for (const owned of page) yield shownPin(owned, members)
      },
      scan: (query, call = {}) => scan(parts, owner, query, call),
      claims: (cid, call = {}) => claimsOf(parts, owner, cid, call),
      refresh: (consistency, call) => pins.refresh(consistency, call)
    }
  })
}

/**
 * Makes one claim, and waits briefly for its measurement.
 *
 * @throws {ApiError} `over-quota`, also if the measurement finishes during the wait and exceeds the quota. A newly made
 *   claim is then removed again
 */
async function pinOne(
  { peer: { ownerClaims } }: OwnerViewComponents,
  owner: string,
  request: OwnerRequest,
  call: WarnOptions
): Promise<OwnedPin> {
  const { cid } = request
  const refusal = refusalOf(owner, request.options)
  if (refusal !== undefined) throw refusal
  const isNew = (await ownerClaims.get(owner, cid, call)) === undefined
  const [claimed] = await ownerClaims.claim(owner, [request], call)
  if (claimed instanceof Error) throw claimed
  let owned = claimed!
  const endMs = performance.now() + SETTLE_MS
  const backoff = new Backoff(5, 200)
  while (owned.state === 'pending' && performance.now() < endMs && (await backoff.wait(call.signal))) {
    // The claim is already committed, so a failed read must not fail the request.
    const found = await ownerClaims.get(owner, cid, call).catch(() => undefined)
    if (found === undefined) break
    owned = found
  }
  if (owned.state !== 'failed' || !owned.error.startsWith(errorCodes['over-quota'].message)) return owned
  // If the release fails, the pin remains as a failed pin, which the owner can see and remove.
  if (isNew) await ownerClaims.release(owner, cid, call).catch(() => undefined)
  throw new ApiError('over-quota', owned.error)
}

async function scan(
  { peer, members }: OwnerViewComponents,
  owner: string,
  query: PinSearch,
  call: AbortOptions
): Promise<PinPage> {
  const matches = matcherOf(query)
  const endMs = performance.now() + SCAN_MS
  const after = query.after && idOfCid(cidToBytes(query.after))
  const pins: Pin[] = []
  let bytes = 0
  let next: CidString | undefined
  for await (const page of peer.ownerClaims.pages(owner, { ...call, after })) {
    if (next !== undefined && performance.now() > endMs) return { pins, next }
    for (const owned of page) {
      next = owned.pin.cid
      if (!matches.name(owned.pin.name) || matches.metadata?.(owned.pin.metadata) === false) continue
      bytes += approximateBytes(owned.pin)
      if (pins.push(shownPin(owned, members)) === query.limit || bytes >= SCAN_RESULT_BYTES) return { pins, next }
    }
  }
  return { pins, next: undefined }
}

async function claimsOf(
  { peer, pins, members }: OwnerViewComponents,
  owner: string,
  cid: CidString,
  call: AbortOptions
): Promise<PinClaims> {
  const { trash, names } = peer.ofOwner(owner)
  const owned = await peer.ownerClaims.get(owner, cid, call)
  const claims: PinClaim[] = owned === undefined ? [] : [{ holder: 'owner', id: owner, pin: shownPin(owned, members) }]
  for (const { pin, by, keptUntilMs = 0 } of (await Array.fromAsync(trash.list({ cids: [cid] }, call))).flat())
    if (!clusterClock.hasPassed(keptUntilMs))
      claims.push({ holder: 'trash', id: by, pin: { ...pin, expireAtMs: keptUntilMs } })
  const kept = await pins.claims(cid, call)
  // Hide what comes from the cluster's pin. The allocations and the protection would reveal other claimants.
  for (const claim of kept.claims.filter(({ holder, id }) => holder === 'owner-superseded' && id === owner))
    claims.push({ ...claim, pin: { ...claim.pin, name: '', allocations: [], protected: undefined } })
  const pointing = (await names.list(call)).filter(({ published }) => pointsInto(published?.value, cid))
  return { cid, claims, names: pointing.map(({ label }) => label) }
}

const memories = new WeakMap<OwnedPin, number>()
const memoryOf = (owned: OwnedPin): number =>
  memories.get(owned) ?? memories.set(owned, approximateBytes(owned.pin)).get(owned)!

/**
 * Reports the sizes of an owner's pins as they are counted for its quota. The size of a pending or failed pin is
 * unknown.
 */
export function ownerSizes({ peer: { ownerClaims }, pins, members }: OwnerViewComponents, owner: string): SizesApi {
  const sized = (owned: OwnedPin): SizedPin => ({
    pin: shownPin(owned, members),
    bytes: owned.state === 'pinned' ? owned.bytes : undefined
  })
  async function* named(cids: readonly CidString[], call: AbortOptions = {}): AsyncGenerator<readonly OwnedPin[]> {
    for (let at = 0; at < cids.length; at += READ_AT_ONCE) {
      if (cids.length > READ_AT_ONCE) await reserveMemory('list', call.signal)
      const found = await Promise.all(cids.slice(at, at + READ_AT_ONCE).map((cid) => ownerClaims.get(owner, cid, call)))
      yield found.filter((owned) => owned !== undefined)
    }
  }
  return {
    async *list({ cids, filter }, call) {
      await pins.refresh(cids.length > 0 ? 'default' : 'local', call)
      for await (const page of cids.length > 0 ? named(cids, call) : ownerClaims.pages(owner, call))
        yield page.flatMap((owned) => (filter?.has(owned.pin.type) === false ? [] : sized(owned)))
    },
    async largest(limit, call) {
      await pins.refresh('default', call)
      let largest: OwnedPin[] = []
      let heldBytes = 0
      for await (const page of threadTurns.pace(ownerClaims.pages(owner, call))) {
        const measured = [...largest, ...page.filter(({ state }) => state === 'pinned')]
        largest = measured.sort((a, b) => b.bytes - a.bytes || (a.pin.cid < b.pin.cid ? -1 : 1)).slice(0, limit)
        // Reserve three times the size, because the pins are in memory both as objects and as the text of the response.
        const bytes = 3 * largest.reduce((sum, owned) => sum + memoryOf(owned), 0)
        await holdMemory(Math.max(0, bytes - heldBytes), call?.signal)
        heldBytes = Math.max(heldBytes, bytes)
      }
      return { pins: largest.map(sized), reported: [], gaps: [] }
    }
  }
}

export function ownerTrash({ peer, members }: OwnerViewComponents, owner: string): TrashApi {
  async function* shown(pages: AsyncIterable<readonly TrashEntry[]>): AsyncGenerator<readonly TrashEntry[]> {
    for await (const page of pages) yield page.map((entry) => ({ ...entry, pin: withHolders(entry.pin, members) }))
  }
  return {
    list: (selection, call) => shown(peer.ownerClaims.trashed(owner, selection, call)),
    // `guard.ts` refuses these two on a peer that must not change the cluster.
    restore: (selection, call) => peer.ownerClaims.restore(owner, selection, call),
    purge: (selection, call) => shown(peer.ownerClaims.purge(owner, selection, call))
  }
}
