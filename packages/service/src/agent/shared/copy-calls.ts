/**
 * Lets a peer ask any member, including itself, about that member's copies, and answers the same RPC calls from other
 * peers. Called by `holder.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString, StoringCopies } from '@quorate/client/api'
import { isPrivate } from '@quorate/client/api'
import type { Pins, TrashEntry } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import { MAX_ROOTS } from '../../cluster/rpc/schemas.ts'
import type { PeerParts } from '../../features/feature.ts'
import { contentAt, pinLetters, pinnedAt, retryHere, statusAt } from '../../pins/copies/ask.ts'
import { visibilityHere } from '../../pins/copies/visibility-survey.ts'
import type { HandOverComponents, KeptRoot } from '../../pins/placement/hand-over.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { checkContent } from '../../pins/trash/check-content.ts'

/**
 * Maximum silence in a server's stream of trashed roots. The server may scan a large trash before it finds a root to
 * send.
 */
const TRASH_SILENCE_MS = 120_000

export interface CopyCallsComponents extends Pick<PeerParts, 'id' | 'rpc' | 'members' | 'connector'> {
  readonly pins: Pick<Pins, 'refresh'>
  readonly tracker: () => LocalPinTracker
  readonly storingOf: (peer: PeerIdString) => StoringCopies | undefined
  /** Lists all entries of the trash. Undefined on a client. */
  readonly trashPages?: ((options: AbortOptions) => AsyncIterable<readonly TrashEntry[]>) | undefined
}

export type AllCopyCalls = Omit<HandOverComponents, 'members' | 'pins' | 'lookUp' | 'logger'>

export function connectCopyCalls(parts: CopyCallsComponents): AllCopyCalls {
  const { id, rpc, pins, connector, tracker, storingOf, trashPages } = parts
  const check: AllCopyCalls['checkAt'] = async (caller, request, options) => {
    // The caller may know a trash entry that this peer has not seen yet, so this peer catches up first.
    if (request.reason === 'removed' && storingOf(caller) === undefined) await pins.refresh('linearizable', options)
    return await tracker().check(request, caller !== id && storingOf(caller) !== undefined, options)
  }
  rpc.handle(rpcMethods.tracker.check, (request, { peer, signal }) => check(peer, request, { signal }))
  rpc.handle(rpcMethods.ipfs.checkContent, async ({ roots }, { signal }) => ({
    states: await checkContent(connector, roots, { signal })
  }))
  rpc.handle(rpcMethods.ipfs.visibility, ({ cids }, { signal }) => visibilityHere(connector, cids, { signal }))
  rpc.handle(rpcMethods.ipfs.pinned, async ({ cids, retry }, { signal }) => {
    const letters = await pinLetters(connector, cids, { signal })
    const lacking = cids.filter((_cid, at) => letters[at] === '-')
    if (retry) await retryHere(tracker(), lacking, { signal })
    return letters
  })
  if (trashPages !== undefined)
    rpc.handleStream(rpcMethods.pins.kept, (_request, { signal }) => keptRoots(parts, { signal }), 0)
  return {
    checkAt: (peer, request, options) =>
      peer === id ? check(id, request, options) : rpc.call(peer, rpcMethods.tracker.check, request, options),
    statusAt: (...asked) => statusAt({ id, rpc, tracker: tracker() }, ...asked),
    keptRoots: (options) => keptRoots(parts, options),
    contentAt: (...asked) => contentAt(parts, ...asked),
    pinnedAt: (...asked) => pinnedAt(parts, ...asked)
  }
}

/**
 * Lists the roots of the removed pins whose content the trash still retains. A server reads its own state, and a client
 * asks a server.
 */
async function* keptRoots(parts: CopyCallsComponents, options: AbortOptions): AsyncGenerator<KeptRoot[]> {
  const { rpc, members, pins, trashPages } = parts
  if (trashPages !== undefined) {
    // The read is not linearizable, because garbage collection uses this list too and must work without a majority.
    await pins.refresh('default', options)
    for await (const page of trashPages(options)) {
      const roots = page
        .filter(({ pin, keptUntilMs = 0 }) => pin.type !== 'meta-pin' && !clusterClock.hasPassed(keptUntilMs))
        .map(({ pin }) => ({ cid: pin.cid, mode: pin.mode, ...(isPrivate(pin) && { isPrivate: true }) }))
      while (roots.length > 0) yield roots.splice(0, MAX_ROOTS)
    }
    return
  }
  // A storing member may not read the trash. Nothing that the cluster retains depends on it.
  if (parts.storingOf(parts.id) !== undefined) return
  let failure: unknown
  for (const { id, role, status } of members.list()) {
    if (role !== 'server' || status !== 'alive') continue
    try {
      return yield* rpc.stream(id, rpcMethods.pins.kept, null, { ...options, timeoutMs: TRASH_SILENCE_MS })
    } catch (error) {
      failure = error
    }
  }
  if (failure !== undefined) throw failure
}
