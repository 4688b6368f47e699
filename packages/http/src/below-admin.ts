/**
 * The view of a peer for operators whose role is below `admin`. Whoever has a token can read any content whose CID it
 * knows, so this view lists no CID of an owner's private content. An operation on a CID that the caller names stays as
 * it is, and so do the numbers of pins and copies. Used by `peerFor`.
 */

import { type AbortOptions, forwardTo } from '@quorate/base'
import {
  ApiError,
  type CidString,
  type GlobalPinInfo,
  type PeerMetric,
  type Pin,
  type PinPage,
  type PinSearch
} from '@quorate/client/api'
import type { ClusterPeer, PinsApi } from '@quorate/ports'
import { isOwnersContent, withoutCids } from '@quorate/rules'

/** The metrics whose values contain error messages. */
const WITH_MESSAGES: ReadonlySet<string | undefined> = new Set(['collection', 'backups', 'mirrors'])
/** A search that has met hidden pins reads at least this many pins at a time. */
const SEARCHED_PINS = 256
/** Approximate maximum size of the names, metadata and origins in one page of a search. */
const PAGE_BYTES = 256 * 1024

const isShown = (pin: Pick<Pin, 'cid' | 'name'>): boolean => !isOwnersContent(pin)
const hasShownPin = ({ pin }: { readonly pin: Pin }): boolean => isShown(pin)

/** A copy that is being removed has no date if its peer does not know whose pin it was. */
const isShownStatus = (info: GlobalPinInfo): boolean =>
  isShown(info) && (info.createdMs > 0 || !Object.values(info.peerMap).some(({ status }) => status.startsWith('unpin')))

/** Whether a CID is pinned, and is no private content of an owner. It is false if that cannot be found out. */
export const isShownCid = (pins: Pick<PinsApi, 'allocation'>, cid: CidString, call?: AbortOptions): Promise<boolean> =>
  pins.allocation(cid, 'local', { ...call, withHidden: true }).then(hasShownPin, () => {
    call?.signal?.throwIfAborted()
    return false
  })

const withoutCidsInValue = <T extends PeerMetric>(metric: T): T => ({ ...metric, value: withoutCids(metric.value) })

const views = new WeakMap<ClusterPeer, ClusterPeer>()

export const belowAdmin = (peer: ClusterPeer): ClusterPeer => views.getOrInsertComputed(peer, viewOf)

/** The members of `peer` are read at each call, because they are replaced when the peer takes a role. */
function viewOf(peer: ClusterPeer): ClusterPeer {
  return forwardTo(() => peer, {
    pins: forwardTo(() => peer.pins, {
      allocations: (...asked) => only(peer.pins.allocations(...asked), isShown),
      searchPins: (query, call) => search(peer.pins, query, call),
      statusAll: (...asked) => inPages(peer.pins.statusAll(...asked), isShownStatus),
      recoverAll: (...asked) => only(peer.pins.recoverAll(...asked), isShownStatus),
      async *replacements(call) {
        for await (const page of inPages(peer.pins.replacements(call), isShown))
          yield await filter(
            page,
            async ({ owner, successor }) => owner === '' || isShownCid(peer.pins, successor, call)
          )
      }
    }),
    sizes: {
      list: (query, call) => inPages(peer.sizes.list(query, call), (row) => query.cids.length > 0 || hasShownPin(row)),
      largest: (limit, call) => peer.sizes.largest(limit, { ...call, includes: isShown })
    },
    // The operators' trash gets an owner's content if a mirror has copied it, or if it was protected.
    trash: forwardTo(() => peer.trash, {
      list: (...asked) => inPages(peer.trash.list(...asked), hasShownPin),
      restore: (selection, call) =>
        inPages(peer.trash.restore(selection, call), (outcome) => selection.cids.length > 0 || isShown(outcome))
    }),
    audit: forwardTo(() => peer.audit, {
      lackingRetained: (call) => inPages(peer.audit.lackingRetained(call), hasShownPin),
      async *unexplained(call) {
        for await (const row of peer.audit.unexplained(call)) {
          if (row.pin !== undefined) throw unexplainedRefusal(row.peername || row.peer)
          yield row
        }
      }
    }),
    trees: forwardTo(() => peer.trees, { lost: (call) => only(peer.trees.lost(call), ({ owner }) => owner === '') }),
    health: forwardTo(() => peer.health, {
      async report(metric, call) {
        const { alerts, names, metrics } = await peer.health.report(metric, call)
        return {
          names,
          alerts: alerts.map(withoutCidsInValue),
          metrics: WITH_MESSAGES.has(metric) ? metrics.map(withoutCidsInValue) : metrics
        }
      },
      checks: async (scope, call) =>
        await Array.fromAsync((await peer.health.checks?.(scope, call)) ?? [], async (node) => ({
          ...node,
          stalledPins: await filter(node.stalledPins, ({ cid }) => isShownCid(peer.pins, cid, call))
        }))
    })
  })
}

const unexplainedRefusal = (peer: string): ApiError =>
  new ApiError(
    'role-missing',
    `${peer} has pins that nothing explains. Listing them needs the role admin, because they may be private content of an owner`
  )

/**
 * Searches until the page is full. Where a page ends must not depend on hidden pins: its `next` could be a hidden CID,
 * and its length would let a caller find one by bisection with `after`.
 */
async function search(pins: PinsApi, query: PinSearch, call: AbortOptions | undefined): Promise<PinPage> {
  const found: Pin[] = []
  let bytes = 0
  for (let asked = query; ; ) {
    const { pins: matches, next } = await pins.searchPins(asked, call)
    for (const pin of matches.filter(isShown)) {
      bytes += JSON.stringify([pin.name, pin.metadata, pin.origins]).length
      if (found.push(pin) === query.limit || bytes >= PAGE_BYTES) return { pins: found, next: pin.cid }
    }
    if (next === undefined) return { pins: found, next }
    call?.signal?.throwIfAborted()
    asked = { ...query, after: next, limit: Math.max(query.limit, SEARCHED_PINS) }
  }
}

async function* only<T>(items: AsyncIterable<T>, stays: (item: T) => boolean): AsyncGenerator<T> {
  for await (const item of items) if (stays(item)) yield item
}

async function* inPages<T>(pages: AsyncIterable<readonly T[]>, stays: (item: T) => boolean): AsyncGenerator<T[]> {
  for await (const page of pages) yield page.filter(stays)
}

async function filter<T>(items: readonly T[], stays: (item: T) => Promise<boolean>): Promise<T[]> {
  const verdicts = await Array.fromAsync(items, stays)
  return items.filter((_item, at) => verdicts[at])
}
