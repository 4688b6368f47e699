/**
 * Asks peers to read and check their copies (`pins/tracker/copy-checks.ts` answers), and decides whether one of them replaces a copy that is about to go.
 * Used by `copies-confirmed.ts`, `hand-over.ts` and `content/upload/repair-copies.ts`.
 */

import { type AbortOptions, errorCode, errorMessage } from '@quorate/base'
import type { CidString, PeerIdString, PinInfo } from '@quorate/client/api'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'

/** Calls to any member, also to this one. */
export interface CopyCalls {
  readonly checkAt: (peer: PeerIdString, request: CheckRequest, options: AbortOptions) => Promise<CheckAnswer>
  readonly statusAt: (peer: PeerIdString, cid: CidString, options: AbortOptions) => Promise<Pick<PinInfo, 'status'>>
}

/** @param sinceMs - by `performance.now()`: when the reason to ask arose. Earlier checks do not count */
export type CheckQuery = Omit<CheckRequest, 'withinMs'> & { readonly sinceMs: number }

/** `old`: the peer runs a release that cannot check. */
export type Answer = CheckAnswer | { readonly state: 'old'; readonly detail: string }

/** A peer refuses a method that it does not know, like one that the caller may not use. */
const isRefusal = (error: unknown): boolean => errorCode(error) === 'forbidden' || errorCode(error) === 'unknown-method'

/** Rejects only with the reason of the signal. */
export async function askCheck(
  { checkAt, statusAt }: CopyCalls,
  peer: PeerIdString,
  { cid, mode, reason, sinceMs }: CheckQuery,
  options: AbortOptions
): Promise<Answer> {
  const ask = (): Promise<CheckAnswer | undefined> =>
    checkAt(peer, { cid, mode, reason, withinMs: Math.ceil(Math.max(0, performance.now() - sinceMs)) }, options).catch(
      (error: unknown) => (isRefusal(error) ? undefined : Promise.reject(error))
    )
  try {
    const answer = await ask()
    if (answer !== undefined) return answer
    // A peer also refuses while it starts. One that refuses after it has told a status does not know the call.
    const { status } = await statusAt(peer, cid, options)
    if (status === 'pinned' || reason === 'removed') return (await ask()) ?? { state: 'old', detail: OLD }
    return { state: status === 'pinning' || status === 'pin_queued' ? 'fetching' : 'failed', detail: status }
  } catch (error) {
    options.signal?.throwIfAborted()
    return { state: 'failed', detail: errorMessage(error) }
  }
}

const OLD = 'its release cannot check a copy'

/** The same order for every caller, so that they share one check, and another order for each CID, so that the holders share the work. */
export function inOrderFor(cid: CidString, holders: readonly PeerIdString[]): readonly PeerIdString[] {
  const sorted = holders.toSorted()
  const first = [...cid].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % sorted.length
  return [...sorted.slice(first), ...sorted.slice(0, first)]
}

/** Why no checked copy is known. */
export interface UnconfirmedCopy {
  /** A holder is reading or fetching its copy. */
  readonly isPending: boolean
  readonly reason: string
}

/**
 * Lets one holder after the other check its copy, until one is intact. The status of a holder of an older release counts only if no other holder
 * is on its way to a checked copy.
 *
 * @param holders - full members that keep the pin
 * @returns undefined if one of them has a checked copy
 */
export async function confirmCopy(
  calls: CopyCalls,
  holders: readonly PeerIdString[],
  question: CheckQuery,
  options: AbortOptions
): Promise<UnconfirmedCopy | undefined> {
  let pending: UnconfirmedCopy | undefined
  let failed: UnconfirmedCopy = { isPending: false, reason: 'no other peer holds it' }
  let hasOld = false
  for (const peer of inOrderFor(question.cid, holders)) {
    const { state, detail } = await askCheck(calls, peer, question, options)
    if (state === 'intact') return undefined
    if (state === 'checking') return { isPending: true, reason: `${nameOfPeer(peer)} is reading its copy` }
    if (state === 'fetching') pending ??= { isPending: true, reason: `${nameOfPeer(peer)} is fetching blocks` }
    else if (state === 'old') hasOld = true
    else failed = { isPending: false, reason: `${nameOfPeer(peer)}: ${detail}` }
  }
  return pending ?? (hasOld ? undefined : failed)
}

/** The same for a pin that has moved. If one of the holders has just fetched all of it, none has to read it. */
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
