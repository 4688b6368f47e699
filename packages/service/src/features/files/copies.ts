/** Sends the blocks of a tree to its holders, and waits for their copies. Used by uploads and by the leader's queue. */

import { type AbortOptions, errorCode, errorMessage } from '@quorate/base'
import { ApiError, type CidString, defaultPinOptions, type PeerIdString } from '@quorate/client/api'
import {
  type BlockCopies,
  type BlockStream,
  type IpfsBlock,
  type IpfsConnector,
  LEASE_BATCH,
  sizeOfBlocks
} from '@quorate/ipfs'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { type LeaseComponents, type LeasedCopies, leaseCopies } from '../../content/upload/leases.ts'
import { preparePin } from '../../pins/requests/pin-request.ts'
import { lineageFor } from '../../state/pins/marks.ts'
import { rootsOf, type TreeRoots } from '../../state/trees/stored-tree.ts'
import type { PeerParts } from '../feature.ts'
import type { Placement } from './calls.ts'

export const MAKE_ROOM =
  'To make room, use `files rm` and `files purge`, or `pin rm`. `quorate-ctl doctor` says what frees the most'

export class MissingCopiesError extends ApiError {
  /** The holders that have no copy. */
  readonly peers: readonly PeerIdString[]

  /** @param isFull - whether one of those holders has no room for its copy */
  constructor(message: string, peers: readonly PeerIdString[], isFull = false) {
    super(isFull ? 'disk-full' : 'not-enough-allocations', message)
    this.peers = peers
  }
}

/**
 * Stores new blocks of a tree on this peer, and sends them to the holders that are up. If this peer is full, only the
 * holders get them. The blocks are protected from garbage collection until `release`.
 *
 * @param call - with `isRemoval`, full peers store the blocks too, because nothing else could free their space
 * @throws {ApiError} `disk-full` if neither this peer nor any holder has room
 */
export async function sendBlocks(
  { id, members, ipfsNodeOf }: Pick<PeerParts, 'id' | 'members' | 'ipfsNodeOf'>,
  connector: Pick<IpfsConnector, 'putBlocks'>,
  blocks: BlockStream,
  { holders, minimum, isPublic }: Placement,
  { isRemoval = false, ...call }: AbortOptions & { readonly isRemoval?: boolean }
): Promise<{ release(): void }> {
  const others = members.list().filter((one) => one.id !== id && one.status === 'alive' && holders.includes(one.id))
  const nodes = others.flatMap((one) => ipfsNodeOf(one.id) ?? [])
  // A removal waits for every holder, because a full holder cannot fetch the blocks later.
  const copyTo: BlockCopies = { nodes, count: isRemoval ? nodes.length : Math.min(nodes.length, minimum - 1) }
  const whenFull = isRemoval ? 'reserve' : holders.includes(id) ? 'pass-on' : 'relay'
  try {
    return await connector.putBlocks(blocks, { ...call, copyTo, isPublic, whenFull })
  } catch (cause) {
    if (errorCode(cause) !== 'no-space') throw cause
    const more = others.length === 0 ? '' : ', and no other holder has taken the content'
    const message = `nothing was changed, because ${nameOfPeer(id)} is full${more}: ${errorMessage(cause)}`
    throw new ApiError('disk-full', `${message}. ${MAKE_ROOM}`, { cause })
  }
}

/** The next version of a tree, with its new blocks. */
export interface NewVersion extends TreeRoots {
  readonly tree: string
  readonly timestampMs: number
  readonly blocks: readonly IpfsBlock[]
}

/** Copies a version to its holders under leases. Returns undefined if it must be staged instead. */
export async function leaseVersion(
  peer: LeaseComponents & Pick<PeerParts, 'connector'>,
  { tree, timestampMs, blocks, ...version }: NewVersion,
  placement: Placement,
  call: AbortOptions
): Promise<LeasedCopies | undefined> {
  if (peer.connector.embedded === undefined) return undefined
  const roots = rootsOf(version).map((cid) => ({ cid, lineage: lineageFor(tree, cid === version.outer), timestampMs }))
  if (blocks.length <= LEASE_BATCH.blocks && sizeOfBlocks(blocks) <= LEASE_BATCH.bytes)
    return await leaseCopies(peer, { ...placement, roots, blocks }, call)
  // The bytes must stay usable, in case the version is staged after all.
  const shared = blocks.map((block) => ({ ...block, isTransferable: false }))
  const sent = await sendBlocks(peer, peer.connector, ReadableStream.from([shared]), placement, call)
  return await leaseCopies(peer, { ...placement, roots, blocks: [] }, call).finally(() => sent.release())
}

/**
 * Waits until the minimum number of holders have pinned a root. It waits as long as enough of them make progress.
 *
 * @throws {MissingCopiesError}
 */
export async function awaitMinimum(
  { copies }: Pick<PeerParts, 'copies'>,
  cid: CidString,
  { holders, minimum }: Placement,
  call: AbortOptions
): Promise<void> {
  const factors = { replicationFactorMin: minimum, replicationFactorMax: minimum }
  const pin = { ...preparePin(cid, defaultPinOptions, undefined, factors, 0), allocations: holders }
  await copies.wait(pin, {
    ...call,
    ifShort(count, causes, peers, isFull) {
      const message = `nothing was changed, because the new content got only ${count} of the ${minimum} copies that it needs`
      return new MissingCopiesError([message, ...causes, ...(isFull ? [MAKE_ROOM] : [])].join('. '), peers, isFull)
    }
  })
}
