/**
 * Decides whether this peer may remove its copy of a pin that was unpinned or moved to other peers. The tracker calls
 * it before each removal.
 *
 * If the pin was moved, this copy may be the only intact copy. It is therefore kept until the new holders have their
 * copies, and one of them has verified its copy (decision 0062). If the pin was removed and `cluster.keep_removed` is
 * set, the content is retained for that period, whether or not the pin was allocated to this peer. The last complete
 * version of a tree of files is kept until this peer has a newer one (decision 0085).
 */

import { type AbortOptions, invariant } from '@quorate/base'
import type { CidString, PeerIdString, Pin, StoringCopies } from '@quorate/client/api'
import type { KeptLookUp, Retention } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { LINEAGE, lineageOf } from '../../state/pins/marks.ts'
import {
  type CopyCalls,
  confirmMovedCopy,
  isComplete,
  peekAtTree,
  type TreeVersions,
  versionsAfter
} from '../copies/checked-copy.ts'
import { onlyStores } from '../holders.ts'
import { concerns, type Peer } from '../tracker/decide.ts'
import type { LastVersions } from '../tracker/last-versions.ts'
import type { HandOverComponents } from './hand-over.ts'
import { askAboutLatest } from './latest-root.ts'

const ASK_TIMEOUT_MS = 5_000
const LAST_VERSION = 'this is the last complete version of a tree on this peer, and is kept until it has a newer one'

export interface CopiesConfirmedComponents extends CopyCalls {
  readonly id: PeerIdString
  /** Returns this peer as a member. @default it may hold private content */
  readonly member?: () => Peer
  /** False on a client that has `pin_content` turned off. */
  readonly holdsPins: boolean
  readonly lookUp: KeptLookUp
  /**
   * Resolves once `lookUp` reflects all changes that were committed before this peer started.
   *
   * @throws if no leader responds
   */
  readonly caughtUp: (options: AbortOptions) => Promise<void>
  /**
   * For a storing member, returns whether its copies count towards the minimum replication factor of a pin. Returns
   * undefined for any other member.
   *
   * @default there are no storing members
   */
  readonly storingOf?: (peer: PeerIdString) => StoringCopies | undefined
  readonly versions: Pick<LastVersions, 'lineagesOf' | 'of' | 'advance' | 'roomFor'>
  /** Returns the size of a pin as another holder has measured it, or undefined if none reports it. */
  readonly sizeOf: (pin: Pin, options: AbortOptions) => Promise<number | undefined>
  /**
   * The last check before this peer's copy is removed. It runs once all holders report the pin as pinned. Returns a
   * reason to keep this peer's copy if no holder has verified the blocks of its own copy yet.
   *
   * @param tree - for a root of a tree, the versions that are newer than this peer's copy
   */
  readonly unchecked: (pin: Pin, signal: AbortSignal, tree?: TreeVersions) => Promise<string | undefined>
}

const isOwn = ({ id, member }: CopiesConfirmedComponents, pin: Pin): boolean => concerns(pin, member?.() ?? id)

/**
 * Decides whether this peer must keep its copy of a CID.
 *
 * @param removed - the pin that this copy belonged to, if it is known
 * @returns undefined if the copy may be removed, a message if the removal must be postponed, or a `Retention` if the
 *   content must be retained until a deadline
 */
export async function reasonToKeep(
  components: CopiesConfirmedComponents,
  cid: CidString,
  signal: AbortSignal,
  removed?: Pin
): Promise<string | Retention | undefined> {
  const { holdsPins, lookUp, caughtUp } = components
  const limited = AbortSignal.any([signal, AbortSignal.timeout(ASK_TIMEOUT_MS)])
  try {
    // Wait for the pinset to catch up. After this peer has rejoined the cluster or lost its state, its pinset is
    // incomplete at first, and content that is still pinned would look as if it had been unpinned.
    await caughtUp({ signal: limited })
  } catch {
    return 'this copy is kept until a leader confirms that it is not needed'
  }
  const { pin, kept } = await lookUp(cid, { signal })
  // The rights of this peer may change while the other holders are asked.
  const self = components.member?.() ?? components.id
  const reason = await reasonIn({ ...components, member: () => self }, { cid, pin, kept, removed }, limited, signal)
  const isAllocated = pin !== undefined && holdsPins && concerns(pin, self)
  invariant(
    reason !== undefined || (!isAllocated && kept === undefined),
    () => `this peer was about to drop its copy of ${cid}, which is ${isAllocated ? 'allocated to it' : 'retained'}`
  )
  return reason
}

/** What a confirmed pinset says about a CID, and the pin that this peer's copy belonged to. */
interface Standing {
  readonly cid: CidString
  readonly pin: Pin | undefined
  readonly kept: Retention | undefined
  readonly removed: Pin | undefined
}

async function reasonIn(
  components: CopiesConfirmedComponents,
  { cid, pin, kept, removed }: Standing,
  limited: AbortSignal,
  signal: AbortSignal
): Promise<string | Retention | undefined> {
  const { holdsPins, lookUp, versions } = components
  const lineages = await versions.lineagesOf(cid, removed, { signal })
  for (const lineage of lineages) {
    const reason = await askAboutLatest(
      lookUp,
      { cid, metadata: { [LINEAGE]: lineage } },
      { signal },
      async (latest) =>
        latest.cid === cid ? undefined : await reasonToKeepVersion(components, lineage, latest, signal)
    )
    if (reason !== undefined) return reason
  }
  // Any other old version of a tree has no pin either. If the tree has moved to other peers, this copy of its files may
  // be the only intact one, so the rule for moved pins applies with the tree's current root.
  if (pin === undefined && kept === undefined && removed !== undefined && lineages.length === 0)
    return await askAboutLatest(lookUp, removed, { signal }, async (latest) =>
      latest.type === 'meta-pin' || (holdsPins && isOwn(components, latest))
        ? undefined
        : await reasonToAwaitHolders(
            components,
            latest,
            limited,
            signal,
            versionsAfter(lineageOf(removed)!, removed.timestampMs)
          )
    )
  // The root of sharded content (`meta-pin`) has no holders. If this peer has a copy of that CID, the copy is left over
  // from an earlier pin, so it is treated like the copy of a removed pin.
  if (pin === undefined || pin.type === 'meta-pin' || kept !== undefined) return kept
  // The tracker wants to remove this copy, but the pin is allocated to this peer. Either the pin has moved back here
  // and the tracker has not seen that change yet, or this peer has stopped holding pins and the leader has not moved
  // the pin away yet.
  if (isOwn(components, pin) && (holdsPins || pin.allocations.length > 0))
    return 'this copy is kept because the pin is allocated to this peer'
  return await reasonToAwaitHolders(components, pin, limited, signal)
}

/** Returns why this peer must keep its last complete version of a tree whose current root is `latest`. */
async function reasonToKeepVersion(
  components: CopiesConfirmedComponents,
  lineage: string,
  latest: Pin,
  signal: AbortSignal
): Promise<string | undefined> {
  const { holdsPins, versions, sizeOf, unchecked } = components
  const limited = AbortSignal.any([signal, AbortSignal.timeout(ASK_TIMEOUT_MS)])
  const newer = versionsAfter(lineage, (versions.of(lineage) ?? latest).timestampMs)
  if (!holdsPins || !isOwn(components, latest))
    return await reasonToAwaitHolders(components, latest, limited, signal, newer)
  if (await versions.advance(lineage, latest, { signal })) return undefined
  // A peer without room for both versions gives up the older one, but only if the current one would then fit.
  const roomBytes = await versions.roomFor(lineage, latest.cid, { signal })
  if (roomBytes === undefined || ((await sizeOf(latest, { signal })) ?? 0) > roomBytes) return LAST_VERSION
  return await unchecked(latest, signal, newer)
}

/** Returns why this peer must keep its copy of a pin that has moved to other peers, or undefined if it need not. */
async function reasonToAwaitHolders(
  components: CopiesConfirmedComponents,
  pin: Pin,
  limited: AbortSignal,
  signal: AbortSignal,
  tree?: TreeVersions
): Promise<string | undefined> {
  const { id, statusAt, unchecked, storingOf = () => undefined } = components
  // If all new holders are storing members, a peer that is not a storing member keeps its copy. Storing members are not
  // trusted, because they could report copies that they do not have.
  if (storingOf(id) === undefined && pin.allocations.length > 0 && pin.allocations.every(storingOf))
    return 'this copy is kept because all peers that the pin is allocated to only store'
  const missing = await Promise.all(
    pin.allocations
      .filter((peer) => storingOf(peer) !== 'uncounted')
      .map(async (peer) => {
        const answer = await statusAt(peer, pin.cid, { signal: limited }).catch(() => undefined)
        if (answer?.status === 'pinned') return undefined
        const newer = tree && peekAtTree(components, peer, pin.cid, tree, { signal: limited })
        return (await newer?.then(isComplete, () => false)) ? undefined : peer
      })
  )
  const unconfirmed = missing.filter((peer) => peer !== undefined)
  return unconfirmed.length === 0
    ? await unchecked(pin, signal, tree)
    : `this copy is kept until these peers have pinned theirs: ${unconfirmed.map(nameOfPeer).join(', ')}`
}

/**
 * Implements `CopiesConfirmedComponents.unchecked`. Returns a reason to keep this peer's copy until another holder has
 * verified its copy, or undefined if this copy may be removed.
 *
 * @param sinceMs - when the removal was queued, as a value of `performance.now()`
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
  signal: AbortSignal,
  tree?: TreeVersions
): Promise<string | undefined> {
  const others = members.list().filter((member) => member.id !== id && concerns(pin, member))
  // A pin without allocations is meant for all peers, so this peer removes its copy only if it has stopped holding
  // pins, or private pins. If blocks of that copy are missing, it cannot be the last intact copy, so do not wait for
  // another peer's check. That does not apply to a tree, of which this peer may have an older version.
  const isPlain = pin.allocations.length === 0 && lineageOf(pin) === undefined
  if (isPlain && (await contentAt(id, [pin], { signal }))[0] === 'collected') return undefined
  const holders = others
    .filter(({ storing, holdsPins }) => storing === undefined && (holdsPins || pin.allocations.length > 0))
    .map((member) => member.id)
  // Storing members are never asked to verify a copy. If this peer and all other holders are storing members, there is
  // nobody to ask, and the status `pinned` that the holders have reported is enough.
  if (onlyStores(members, id) && holders.length === 0) return undefined
  const open = await confirmMovedCopy(calls, holders, { cid: pin.cid, mode: pin.mode, sinceMs, tree }, { signal })
  return open && `this copy is kept until another peer has checked its own. ${open.reason}`
}
