/**
 * Confirms that the cluster needs no content of a member that is down. Called by `retirement.ts`.
 *
 * Nobody knows what that member has, because its pins are allocated to others once it is lost, even if they cannot fetch them. So this checks one copy of
 * every pin, and of all content that the trash keeps.
 */

import { type AbortOptions, each, errorMessage } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import type { PinsetReader } from '@quorate/ports'
import { concerns } from '../tracker/decide.ts'
import { confirmMovedCopy, type UnconfirmedCopy } from './checked-copy.ts'
import { HandOver, type HandOverComponents, stayingPeers } from './hand-over.ts'

const CONCURRENT_PINS = 8

/** Repeats a step until it returns undefined. Rejects only if the work is aborted. */
export type RetryUntilConfirmed = (step: () => Promise<UnconfirmedCopy | undefined>) => Promise<void>

export interface AllCopiesInit {
  readonly lost: PeerIdString
  /** It must have fetched its own pins. */
  readonly successor: PeerIdString
  /** Gets each peer that has confirmed a copy. The result is void if one of them fails. */
  readonly witnesses: Set<PeerIdString>
  readonly retryUntilConfirmed: RetryUntilConfirmed
  readonly onPin: () => void
  /** Called when the pins are done. Content of the trash that no peer has takes long to fail, because each peer tries to fetch it. */
  readonly onTrash: () => void
}

/** Resolves only when everything is confirmed, which may be never. */
export async function confirmAllCopies(
  components: HandOverComponents & { readonly pins: Pick<PinsetReader, 'get'> },
  { lost, successor, witnesses, retryUntilConfirmed, onPin, onTrash }: AllCopiesInit,
  options: AbortOptions
): Promise<void> {
  const { members, pins, statusAt } = components
  const checkAt: HandOverComponents['checkAt'] = async (peer, request, call) => {
    // A drain accepts the status of a peer that refuses the check as unknown to its release. Here that is a failure.
    const answer = await components.checkAt(peer, request, call).catch((error: unknown) => {
      call.signal?.throwIfAborted()
      return { state: 'failed', detail: errorMessage(error) } as const
    })
    if (answer.state === 'intact') witnesses.add(peer)
    return answer
  }
  const parts = { ...components, checkAt }
  const sinceMs = performance.now()

  async function confirmPin(cid: CidString): Promise<UnconfirmedCopy | undefined> {
    // The pin may have moved since it was listed. If it was removed, the check of the trash covers it.
    const pin = await pins.get(cid)
    if (pin === undefined || pin.type === 'meta-pin') return undefined
    const holders = stayingPeers(members, lost).filter((peer) => concerns(pin, peer))
    const open = await confirmMovedCopy(parts, holders, { cid, mode: pin.mode, sinceMs }, options)
    if (open !== undefined) return { ...open, reason: `${cid} has no checked copy on another peer: ${open.reason}` }
    if (!holders.includes(successor)) return undefined
    const { status } = await statusAt(successor, cid, options)
    return status === 'pinned' ? undefined : { isPending: true, reason: `${cid} is ${status} on its replacement` }
  }

  await each(pins.list(options), CONCURRENT_PINS, async ({ cid }) => {
    options.signal?.throwIfAborted()
    await retryUntilConfirmed(() => confirmPin(cid))
    onPin()
  })
  onTrash()
  // For a peer that is down, a drain checks nothing. So this treats the member as one that runs and may keep every entry.
  const trash = new HandOver({ ...parts, contentAt: async () => [] }, lost, false)
  await retryUntilConfirmed(async () => {
    let count = 0
    await trash.passRemoved((isSafe) => isSafe || count++, options)
    const reason = `no other peer keeps the content of ${count} removed ${count === 1 ? 'pin' : 'pins'}. "pin purge" gives it up`
    return count === 0 ? undefined : { isPending: false, reason }
  })
}
