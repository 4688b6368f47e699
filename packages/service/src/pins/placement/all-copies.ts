/**
 * Confirms that a member which is down can be removed without losing content. Called by `retirement.ts`.
 *
 * The pinset does not show what that member stores. Once a member is considered lost, its pins are allocated to other
 * peers, even if they cannot fetch the content. This file therefore verifies one copy of every pin, and one copy of all
 * removed content that the trash retains.
 */

import { type AbortOptions, each } from '@quorate/base'
import type { PeerIdString, Pin } from '@quorate/client/api'
import type { PinsetReader } from '@quorate/ports'
import {
  confirmMovedCopy,
  isComplete,
  peekAtTree,
  type TreeVersions,
  type UnconfirmedCopy
} from '../copies/checked-copy.ts'
import { memberIn } from '../holders.ts'
import { concerns } from '../tracker/decide.ts'
import { HandOver, type HandOverComponents, stayingPeers } from './hand-over.ts'
import { askAboutLatest, comingVersions } from './latest-root.ts'

const CONCURRENT_PINS = 8

/**
 * Repeats a step until the step returns undefined, which means that it is confirmed. Rejects only if the work is
 * aborted.
 */
export type RetryUntilConfirmed = (step: () => Promise<UnconfirmedCopy | undefined>) => Promise<void>

export interface AllCopiesInit {
  readonly lost: PeerIdString
  /** The peer that replaces the lost member. It must have fetched all pins that are allocated to it. */
  readonly successor: PeerIdString
  /**
   * Collects the peers that have confirmed a copy. The confirmation becomes invalid if one of these peers goes down.
   */
  readonly witnesses: Set<PeerIdString>
  readonly retryUntilConfirmed: RetryUntilConfirmed
  readonly onPin: () => void
  /**
   * Called when all pins are confirmed and the check of the trash starts. That check can take long if no peer has some
   * content, because every peer tries to fetch it.
   */
  readonly onTrash: () => void
}

/**
 * Resolves when every pin and all retained content of the trash has a verified copy on another member. It keeps
 * retrying, so it may never resolve.
 */
export async function confirmAllCopies(
  components: HandOverComponents & { readonly pins: Pick<PinsetReader, 'get'> },
  { lost, successor, witnesses, retryUntilConfirmed, onPin, onTrash }: AllCopiesInit,
  options: AbortOptions
): Promise<void> {
  const { members, pins, statusAt, lookUp } = components
  const checkAt: HandOverComponents['checkAt'] = async (peer, request, call) => {
    const answer = await components.checkAt(peer, request, call)
    if (answer.state === 'intact') witnesses.add(peer)
    return answer
  }
  const parts = { ...components, checkAt }
  const sinceMs = performance.now()
  /** Every attempt asks for the same versions, so that a holder that lags behind a busy tree reaches them. */
  const trees = new WeakMap<Pin, TreeVersions>()

  async function confirmPin(listed: Pin): Promise<UnconfirmedCopy | undefined> {
    const coming = trees.get(listed) ?? (await comingVersions(lookUp, listed, options))
    if (coming !== undefined) trees.set(listed, coming)
    const ofTree = await askAboutLatest(lookUp, listed, options, (latest) => confirm(latest, coming))
    if (ofTree !== undefined) return ofTree
    // Read the pin again, because it may have moved since it was listed. If it was removed, the check of the trash
    // covers it.
    const pin = await pins.get(listed.cid)
    return pin && (await confirm(pin))
  }

  async function confirm(pin: Pin, tree?: TreeVersions): Promise<UnconfirmedCopy | undefined> {
    const { cid } = pin
    if (pin.type === 'meta-pin') return undefined
    const holders = stayingPeers(members, lost).filter((peer) => concerns(pin, memberIn(members, peer)))
    const open = await confirmMovedCopy(parts, holders, { cid, mode: pin.mode, sinceMs, tree }, options)
    if (open !== undefined) return { ...open, reason: `${cid} has no checked copy on another peer: ${open.reason}` }
    if (!holders.includes(successor)) return undefined
    if (tree !== undefined && isComplete(await peekAtTree(components, successor, cid, tree, options))) return undefined
    const { status } = await statusAt(successor, cid, options)
    return status === 'pinned' ? undefined : { isPending: true, reason: `${cid} is ${status} on its replacement` }
  }

  await each(pins.list(options), CONCURRENT_PINS, async (pin) => {
    options.signal?.throwIfAborted()
    await retryUntilConfirmed(() => confirmPin(pin))
    onPin()
  })
  onTrash()
  // `HandOver` verifies nothing for a peer that is down. So pretend that the lost member is running, and that it may
  // store the content of every trash entry.
  const trash = new HandOver({ ...parts, contentAt: async () => [] }, lost, false)
  await retryUntilConfirmed(async () => {
    let count = 0
    await trash.passRemoved((isSafe) => isSafe || count++, options)
    const reason = `no other peer keeps the content of ${count} removed ${count === 1 ? 'pin' : 'pins'}. "pin purge" gives it up`
    return count === 0 ? undefined : { isPending: false, reason }
  })
}
