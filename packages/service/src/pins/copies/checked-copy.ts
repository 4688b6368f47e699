/**
 * Asks peers to verify their copies of a pin, to confirm that an intact copy remains before another copy is removed.
 * `pins/tracker/copy-checks.ts` answers these requests. Used by `copies-confirmed.ts`, `hand-over.ts`, `all-copies.ts`
 * and `pins/copies/repair-copies.ts`.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import type { CidString, PeerIdString, PinInfo } from '@quorate/client/api'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'
import { siblingLineage } from '../../state/pins/marks.ts'

/** The calls that ask a member about its copy of a pin. The member may be this peer. */
export interface CopyCalls {
  readonly checkAt: (peer: PeerIdString, request: CheckRequest, options: AbortOptions) => Promise<CheckAnswer>
  readonly statusAt: (peer: PeerIdString, cid: CidString, options: AbortOptions) => Promise<Pick<PinInfo, 'status'>>
}

/**
 * A request to verify a copy. `sinceMs` is the time at which the check became necessary, as a value of
 * `performance.now()`. A check that finished before that time is not accepted.
 */
export type CheckQuery = Omit<CheckRequest, 'withinMs'> & { readonly sinceMs: number }

/** The versions of a tree that may stand in for the root in a request. */
export type TreeVersions = NonNullable<CheckRequest['tree']>

/** A pin has the time of its version rounded down to this unit. */
export const PIN_TIME_MS = 1000

/** Returns the versions of a tree that are certainly newer than the version with this time. */
export const versionsAfter = (lineage: string, timestampMs: number): TreeVersions => ({
  lineage,
  fromMs: Math.ceil(timestampMs) + PIN_TIME_MS
})

/** Asks whether a holder has completed a root of a tree, or a version that may stand in for it. No block is read. */
export const peekAtTree = (
  calls: CopyCalls,
  peer: PeerIdString,
  cid: CidString,
  tree: TreeVersions,
  options: AbortOptions
): Promise<CheckAnswer> =>
  askCheck(calls, peer, { cid, mode: 'recursive', reason: 'peek', sinceMs: performance.now(), tree }, options)

export const isComplete = ({ state }: CheckAnswer): boolean => state === 'intact' || state === 'unread'

/**
 * Asks one peer to verify its copy. Every error, including a refusal of the call, is returned as the state `failed`, so
 * this rejects only if the signal is aborted.
 */
export async function askCheck(
  { checkAt }: CopyCalls,
  peer: PeerIdString,
  { cid, mode, reason, sinceMs, tree }: CheckQuery,
  options: AbortOptions
): Promise<CheckAnswer> {
  const withinMs = Math.ceil(Math.max(0, performance.now() - sinceMs))
  try {
    return await checkAt(peer, { cid, mode, reason, withinMs, ...(tree && { tree }) }, options)
  } catch (error) {
    options.signal?.throwIfAborted()
    return { state: 'failed', detail: errorMessage(error) }
  }
}

/**
 * Returns the order in which to ask the holders of a CID for a check. All requesters use the same order, so that they
 * share one check. The order differs between CIDs, so that the work is spread over the holders.
 */
export function inOrderFor(cid: CidString, holders: readonly PeerIdString[]): readonly PeerIdString[] {
  const sorted = holders.toSorted()
  const first = [...cid].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % sorted.length
  return [...sorted.slice(first), ...sorted.slice(0, first)]
}

/** Explains why a pin has no verified copy yet. */
export interface UnconfirmedCopy {
  /** True if a holder is still verifying or fetching its copy. */
  readonly isPending: boolean
  readonly reason: string
}

/**
 * Asks the holders one at a time to verify their copies, until one copy is found intact.
 *
 * @param holders - the holders to ask. They must not be storing members
 * @returns undefined if a copy is confirmed, and otherwise the reason why none is
 */
export async function confirmCopy(
  calls: CopyCalls,
  holders: readonly PeerIdString[],
  question: CheckQuery,
  options: AbortOptions
): Promise<UnconfirmedCopy | undefined> {
  let pending: UnconfirmedCopy | undefined
  let failed: UnconfirmedCopy = { isPending: false, reason: 'no other peer holds it' }
  // All versions of a tree have the same order. Otherwise each new root would start a check on another holder.
  const subject = question.tree === undefined ? question.cid : siblingLineage(question.tree.lineage, 'files')
  for (const peer of inOrderFor(subject, holders)) {
    const { state, detail } = await askCheck(calls, peer, question, options)
    if (state === 'intact') return undefined
    if (state === 'checking') return { isPending: true, reason: `${nameOfPeer(peer)} is reading its copy` }
    if (state === 'fetching') pending ??= { isPending: true, reason: `${nameOfPeer(peer)} is fetching blocks` }
    else failed = { isPending: false, reason: `${nameOfPeer(peer)}: ${detail}` }
  }
  return pending ?? failed
}

/**
 * Like `confirmCopy`, for a pin that has moved to other peers. It first asks all holders whether they already know that
 * their copy is intact, as a holder does that has just fetched the whole content. If one holder knows that, no holder
 * has to read its copy.
 */
export async function confirmMovedCopy(
  calls: CopyCalls,
  holders: readonly PeerIdString[],
  question: Omit<CheckQuery, 'reason'>,
  options: AbortOptions
): Promise<UnconfirmedCopy | undefined> {
  const peek = (peer: PeerIdString) => askCheck(calls, peer, { ...question, reason: 'peek' }, options)
  const known = holders.length > 1 ? await Promise.all(holders.map(peek)) : []
  if (known.some(({ state }) => state === 'intact')) return undefined
  return await confirmCopy(calls, holders, { ...question, reason: 'move' }, options)
}
