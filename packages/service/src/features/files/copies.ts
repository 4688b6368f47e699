/** Sends the blocks of a tree to its holders, and waits for their copies. Used by uploads and by the leader's queue. */

import { type AbortOptions, errorCode, errorMessage } from '@quorate/base'
import { ApiError, type CidString, defaultPinOptions, type PeerIdString } from '@quorate/client/api'
import {
  type BlockCopies,
  type BlockStream,
  type IpfsBlock,
  type IpfsConnector,
  SMALL_UPLOAD,
  sizeOfBlocks
} from '@quorate/ipfs'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { preparePin } from '../../pins/requests/pin-request.ts'
import type { TreeRoots } from '../../state/trees/stored-tree.ts'
import type { PeerParts } from '../feature.ts'
import type { Placement } from './calls.ts'

export const MAKE_ROOM = 'To make room, use `files rm` and `files purge`, or `pin rm`'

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
  { holders, minimum }: Placement,
  { isRemoval = false, ...call }: AbortOptions & { readonly isRemoval?: boolean }
): Promise<{ release(): void }> {
  const others = members.list().filter((one) => one.id !== id && one.status === 'alive' && holders.includes(one.id))
  const nodes = others.flatMap((one) => ipfsNodeOf(one.id) ?? [])
  // A removal waits for every holder, because a full holder cannot fetch the blocks later.
  const copyTo: BlockCopies = { nodes, count: isRemoval ? nodes.length : Math.min(nodes.length, minimum - 1) }
  try {
    return await connector.putBlocks(blocks, { ...call, copyTo, whenFull: isRemoval ? 'reserve' : 'pass-on' })
  } catch (cause) {
    if (errorCode(cause) !== 'no-space') throw cause
    const more = others.length === 0 ? '' : ', and no other holder has taken the content'
    const message = `nothing was changed, because ${nameOfPeer(id)} is full${more}: ${errorMessage(cause)}`
    throw new ApiError('disk-full', `${message}. ${MAKE_ROOM}`, { cause })
  }
}

export interface VersionCall extends AbortOptions {
  readonly isRemoval: boolean
  readonly newRoots: readonly CidString[]
  readonly early: TreeRoots | undefined
}

/**
 * Like `sendBlocks`, for the blocks of a version that is about to be staged. If they are few, they travel as an offer
 * (`content/upload/offers.ts`), for which the staging need not wait.
 *
 * @param call - `newRoots` are the roots that the holders will have to pin. With `early`, which has all roots of the
 *   version, they may make early copies
 */
export async function sendVersion(
  peer: Pick<PeerParts, 'id' | 'members' | 'ipfsNodeOf' | 'connector' | 'copies'>,
  blocks: readonly IpfsBlock[],
  placement: Placement,
  { newRoots, early, isRemoval, ...call }: VersionCall
): Promise<{ release(): void }> {
  const { members, connector, copies } = peer
  const [first, second] = newRoots
  const isSmall = blocks.length <= SMALL_UPLOAD.blocks && sizeOfBlocks(blocks) <= SMALL_UPLOAD.bytes
  const alive = members
    .list()
    .flatMap(({ id, status }) => (status === 'alive' && placement.holders.includes(id) ? id : []))
  using open = new DisposableStack()
  const offer = (cid: CidString, some: readonly IpfsBlock[]) =>
    open.use(copies.offers.send(cid, some, alive, early && (cid === early.root ? 'files' : 'outer')))
  if (isSmall && !isRemoval && connector.embedded && first && offer(first, blocks)) {
    if (second !== undefined) offer(second, [])
    try {
      const shared = blocks.map((block) => ({ ...block, isTransferable: false }))
      open.adopt(await connector.putBlocks(ReadableStream.from(shared), call), (held) => held.release())
      const kept = open.move()
      return { release: () => kept.dispose() }
    } catch (error) {
      if (errorCode(error) !== 'no-space') throw error
    }
  }
  return await sendBlocks(peer, connector, ReadableStream.from(blocks), placement, { ...call, isRemoval })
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
