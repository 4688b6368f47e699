/**
 * Asks peers to verify their copies of a pin, to confirm that an intact copy remains before another copy is removed.
 * `pins/tracker/copy-checks.ts` answers these requests. Used by `copies-confirmed.ts`, `hand-over.ts`, `all-copies.ts`
 * and `pins/copies/repair-copies.ts`.
 */

import { type AbortOptions, errorCode, errorMessage } from '@quorate/base'
import type { CidString, PeerIdString, PinInfo } from '@quorate/client/api'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'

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

/** The result of `askCheck`. The state `old` means that the peer runs an older release that cannot verify copies. */
export type Answer = CheckAnswer | { readonly state: 'old'; readonly detail: string }

/**
 * True if the error may mean that the peer does not know the RPC method. A peer can reject an unknown method with the
 * same code as a forbidden method.
 */
const isRefusal = (error: unknown): boolean => errorCode(error) === 'forbidden' || errorCode(error) === 'unknown-method'

/**
 * Asks one peer to verify its copy. An error is returned as the state `failed`, so this rejects only if the signal is
 * aborted.
 */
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
    // The peer has rejected the call, either because it is still starting or because it runs an older release. To find
    // out which, ask for the status of its copy. If there is a copy to check, repeat the call. A peer that can report a
    // status has started, so a second rejection means an older release.
    const { status } = await statusAt(peer, cid, options)
    if (status === 'pinned' || reason === 'removed') return (await ask()) ?? { state: 'old', detail: OLD }
    return { state: status === 'pinning' || status === 'pin_queued' ? 'fetching' : 'failed', detail: status }
  } catch (error) {
    options.signal?.throwIfAborted()
    return { state: 'failed', detail: errorMessage(error) }
  }
}

const OLD = 'its release cannot check a copy'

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
 * A holder that runs an older release cannot verify its copy. Its status `pinned` is accepted instead, but only if no
 * other holder is still verifying or fetching its copy.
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
