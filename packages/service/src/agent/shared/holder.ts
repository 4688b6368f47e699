/**
 * Creates the parts with which a peer stores its copies, and connects them to the rules that decide when a copy may be
 * deleted.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PeerIdString, Pin, StoringCopies } from '@quorate/client/api'
import { parseCid } from '@quorate/ipfs/dag'
import type { KeptLookUp, Pins, Retention } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { OpenFeatures } from '../../features/feature.ts'
import { noteLeases } from '../../node/data-folder/markers.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { sizesAt } from '../../pins/copies/ask.ts'
import { answerPublish, createBeforeFetch } from '../../pins/copies/barred-holders.ts'
import { memberIn } from '../../pins/holders.ts'
import {
  type CopiesConfirmedComponents,
  reasonToAwaitCheck,
  reasonToKeep
} from '../../pins/placement/copies-confirmed.ts'
import { stayingPeers } from '../../pins/placement/hand-over.ts'
import { createWantedPins } from '../../pins/placement/wanted-pins.ts'
import { concerns } from '../../pins/tracker/decide.ts'
import { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { adviceOf, type PeerComponents, type RoleComponents, storingIn } from './components.ts'
import { type AllCopyCalls, connectCopyCalls } from './copy-calls.ts'
import type { IpfsNode } from './ipfs-node.ts'

/** The pin tracker of this peer, and the calls that ask members about their copies. */
export interface Holder {
  readonly tracker: LocalPinTracker
  readonly calls: AllCopyCalls
}

/** Creates the pin tracker, and tells the tracker and the IPFS node which copies must be kept. */
export function createHolder(
  { config, network, endpoints, logger }: PeerComponents,
  { connector, swarm }: IpfsNode,
  sources: RoleComponents,
  { hooks }: OpenFeatures,
  onProblemsChanged: () => void
): Holder {
  const { id, rpc } = network
  const { clusterId, members, pins, trash, holdsPins } = sources
  const storingOf = (peer: PeerIdString): StoringCopies | undefined => storingIn(network, peer)
  /** Whether a leader has confirmed the pinset since the start. Until then, it may lack pins that this peer holds. */
  let isConfirmed = false
  const caughtUp = async (options: AbortOptions): Promise<void> => {
    if (!isConfirmed) await pins.refresh('linearizable', options)
    isConfirmed = true
  }
  const folders = folderLayout(config.folder)
  const member = () => memberIn(members, id)
  const lookUp: KeptLookUp = async (cid, options) => {
    const found = await trash.lookUp(cid, options)
    return found.kept !== undefined && tracker.soft?.isReleased(found.kept) ? { ...found, kept: undefined } : found
  }
  const calls = connectCopyCalls({ ...sources, id, rpc, connector, storingOf, tracker: () => tracker })
  const sizeOf: CopiesConfirmedComponents['sizeOf'] = async (pin, options) => {
    const roots = [{ cid: pin.cid, mode: pin.mode }]
    for (const peer of stayingPeers(members, id).filter((peer) => concerns(pin, memberIn(members, peer)))) {
      const [bytes] = await sizesAt({ id, rpc, connector }, peer, roots, options).catch(() => [])
      if (bytes !== undefined) return bytes
    }
    return undefined
  }
  const keepsUnless = async (
    unchecked: CopiesConfirmedComponents['unchecked'],
    cid: CidString,
    signal: AbortSignal,
    removed?: Pin
  ): Promise<string | Retention | undefined> =>
    hooks.pausedFor() ??
    (await reasonToKeep(
      { ...calls, id, member, holdsPins, lookUp, caughtUp, storingOf, unchecked, sizeOf, versions: tracker.versions },
      cid,
      signal,
      removed
    ))
  // This is the rule for garbage collection, which never starts a check of other peers' copies. It keeps a copy until
  // the tracker has removed it, even if the IPFS node has lost the pin.
  const keepsCopy = (cid: CidString, signal: AbortSignal): Promise<string | Retention | undefined> =>
    keepsUnless(async () => ((await tracker.holds(cid)) ? 'this copy is not removed yet' : undefined), cid, signal)
  let marking: Promise<void> | undefined
  connector.embedded?.setEmbedder({
    missingPins: createWantedPins({
      id,
      member,
      clusterId,
      holdsPins,
      folders,
      pinset: pins,
      caughtUp,
      reasonToKeep: keepsCopy,
      keptPins: keptPinsOf(pins, connector, calls, () => tracker)
    }),
    onPinsLost: () => tracker.compare(),
    makeRoom: async (signal, isRepeat) =>
      (await tracker.soft?.release(signal)) || ((await hooks.dropHistory?.(signal, isRepeat)) ?? false),
    // A storing member may not ask a server about a block.
    mayReveal: async (cid, signal) => storingOf(id) !== undefined || (await pins.mayReveal(cid, { signal })),
    async onLease() {
      if (!holdsPins || storingOf(id) !== undefined) throw new Error('this peer holds no leases')
      marking ??= noteLeases(config.folder).catch((error: unknown) => {
        marking = undefined
        throw error
      })
      await marking
      return await tracker.onLease()
    }
  })
  const tracker: LocalPinTracker = new LocalPinTracker(
    {
      peerId: id,
      member,
      beforeFetch: createBeforeFetch({
        id,
        members,
        rpc,
        connector,
        hasTrees: () => tracker.versions.list().length > 0
      }),
      peername: () => config.cluster.peername,
      connector,
      pinset: sources.ownPins,
      missesChanges: sources.pinset === undefined,
      folder: folders.tracker,
      logger: logger('pintracker'),
      ipfsId: () => swarm.id(),
      reasonToKeep: (cid, signal, waitedMs, removed) => {
        const sinceMs = performance.now() - waitedMs
        return keepsUnless(
          (pin, _signal, tree) => reasonToAwaitCheck({ ...calls, id, members }, pin, sinceMs, signal, tree),
          cid,
          signal,
          removed
        )
      },
      lookUp: async (cid, options = {}) => {
        await caughtUp(options)
        return await lookUp(cid, options)
      },
      fences: pins.fences,
      async passFence(fence, options) {
        await pins.fences?.pass(fence, options)
        const reached = (await pins.fences?.passed(options)) ?? 0
        await pins.allFollowed(options)
        isConfirmed = true
        return reached
      },
      predecessorOf: (pin, signal) => hooks.predecessorOf?.(pin, signal),
      ...adviceOf(endpoints.policy),
      onProblemsChanged
    },
    {
      ...config.pinTracker.stateless,
      recoverIntervalMs: config.cluster.pinRecoverIntervalMs,
      pinTimeoutMs: config.ipfsConnector.pinTimeoutMs,
      unpinTimeoutMs: config.ipfsConnector.unpinTimeoutMs
    }
  )
  answerPublish({ rpc, pins, connector })
  rpc.handle(rpcMethods.tracker.releaseKept, async (_request, { signal }) => {
    await pins.refresh('linearizable', { signal })
    await tracker.releaseKept()
  })
  return { tracker, calls }
}

/** Returns a function that lists the removed pins whose content garbage collection must keep. */
function keptPinsOf(
  pins: Pins,
  { embedded }: IpfsNode['connector'],
  calls: AllCopyCalls,
  tracker: () => LocalPinTracker
): LocalPinTracker['keptPins'] {
  /** Whether the tracker has received all changes that were committed before this peer started. */
  let isFollowed = false
  return async function* (signal) {
    if (!isFollowed) await pins.allFollowed({ signal })
    isFollowed = true
    yield* tracker().keptPins(signal)
    // The trash is consulted too, because the tracker's records may have been lost together with the IPFS node's pins.
    for await (const page of calls.keptRoots({ signal })) {
      const areHere = await Promise.all(page.map(({ cid }) => embedded?.hasStored?.(parseCid(cid), { signal })))
      yield page.filter((_root, at) => areHere[at] !== false)
    }
  }
}
