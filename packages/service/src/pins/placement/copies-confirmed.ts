/**
 * Decides whether this peer may remove its copy of a pin that was unpinned, or moved to other peers. It must wait until they have their copies, and one
 * of them has checked its own, because this may be the only intact one (decision 0062).
 * With `cluster.keep_removed`, it also keeps removed content, whether or not the pin was allocated to it. The tracker calls this before each removal.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PeerIdString, Pin, StoringCopies } from '@quorate/client/api'
import type { KeptLookUp, Retention } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { onlyStores } from '../holders.ts'
import { concerns } from '../tracker/decide.ts'
import { type CopyCalls, confirmMovedCopy } from './checked-copy.ts'
import type { HandOverComponents } from './hand-over.ts'

const ASK_TIMEOUT_MS = 5_000

export interface CopiesConfirmedComponents {
  readonly id: PeerIdString
  /** False on a client that has `pin_content` turned off. */
  readonly holdsPins: boolean
  readonly lookUp: KeptLookUp
  /** Resolves once `lookUp` has all changes that were committed before this peer started. @throws if no leader answers */
  readonly caughtUp: (options: AbortOptions) => Promise<void>
  /** See `Member`. @default no member only stores */
  readonly storingOf?: (peer: PeerIdString) => StoringCopies | undefined
  readonly statusAt: CopyCalls['statusAt']
  /** Called last, when all holders say that they have the pin. Returns why their word is not enough yet. */
  readonly unchecked: (pin: Pin, signal: AbortSignal) => Promise<string | undefined>
}

/** @returns why the copy must stay for now, or for how long; undefined if it may be removed */
export async function reasonToKeep(
  { id, holdsPins, lookUp, caughtUp, statusAt, unchecked, storingOf = () => undefined }: CopiesConfirmedComponents,
  cid: CidString,
  signal: AbortSignal
): Promise<string | Retention | undefined> {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(ASK_TIMEOUT_MS)])
  try {
    // A peer that has joined again, or lost its state, holds pins that are not in its pinset yet.
    await caughtUp({ signal: limited })
  } catch {
    return 'this copy is kept until a leader confirms that it is not needed'
  }
  const { pin, kept } = await lookUp(cid, { signal })
  // No peer holds the root of sharded content, so this copy is that of a removed pin.
  if (pin === undefined || pin.type === 'meta-pin' || kept !== undefined) return kept
  // Either the pin has moved back, and the tracker learns of it soon, or the leader still has to move it away.
  if (concerns(pin, id) && (holdsPins || pin.allocations.length > 0))
    return 'this copy is kept because the pin is allocated to this peer'
  // A storing member may claim a copy that it does not have.
  if (storingOf(id) === undefined && pin.allocations.length > 0 && pin.allocations.every(storingOf))
    return 'this copy is kept because all peers that the pin is allocated to only store'
  const missing = await Promise.all(
    pin.allocations
      .filter((peer) => storingOf(peer) !== 'uncounted')
      .map(async (peer) => {
        const answer = await statusAt(peer, cid, { signal: limited }).catch(() => undefined)
        return answer?.status === 'pinned' ? undefined : peer
      })
  )
  const unconfirmed = missing.filter((peer) => peer !== undefined)
  return unconfirmed.length === 0
    ? await unchecked(pin, signal)
    : `this copy is kept until these peers have pinned theirs: ${unconfirmed.map(nameOfPeer).join(', ')}`
}

/**
 * `unchecked` for a copy that this peer is about to remove.
 *
 * @param sinceMs - by `performance.now()`: when the removal was queued
 */
export async function reasonToAwaitCheck(
  {
    id,
    members,
    contentAt,
    ...calls
  }: CopyCalls & Pick<HandOverComponents, 'members' | 'contentAt'> & { readonly id: PeerIdString },
  pin: Pin,
  sinceMs: number,
  signal: AbortSignal
): Promise<string | undefined> {
  const others = members.list().filter((member) => member.id !== id && concerns(pin, member.id))
  // A client that holds no pins any more drops those that every peer holds. It must not wait for content that it has never got.
  if (pin.allocations.length === 0 && (await contentAt(id, [pin], { signal }))[0] === 'collected') return undefined
  const holders = others
    .filter(({ storing, holdsPins }) => storing === undefined && (holdsPins || pin.allocations.length > 0))
    .map((member) => member.id)
  // The word of one storing member replaces that of another.
  if (onlyStores(members, id) && holders.length === 0) return undefined
  const open = await confirmMovedCopy(calls, holders, { cid: pin.cid, mode: pin.mode, sinceMs }, { signal })
  return open && `this copy is kept until another peer has checked its own. ${open.reason}`
}
