/**
 * Lets a leader with Kubo change a private tree without storing any of it. The leader reads the folders through the
 * block reader, and has a holder with the embedded node store the new blocks and send them to the other holders.
 */

import { type AbortOptions, batchesOf, errorCode, errorMessage, pause } from '@quorate/base'
import { ApiError, NotEnoughAllocationsError, type PeerIdString } from '@quorate/client/api'
import type { IpfsBlock } from '@quorate/ipfs'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { barredIn } from '../../pins/holders.ts'
import { type Placement, treeMethods } from './calls.ts'
import { sendBlocks } from './copies.ts'
import type { Peer } from './needs.ts'

/** A batch ends with the block that reaches this size, and then still fits into one message. */
const BATCH = { count: MAX_CIDS, bytes: 1024 * 1024 } as const
const STORE_MS = 60_000
/** The blocks lose their protection after this time, even if the leader has not ended the call. */
const PROTECT_MS = 3_600_000

type Parts = Pick<Peer, 'id' | 'rpc' | 'members' | 'connector' | 'ipfsNodeOf'>
type StoreCall = AbortOptions & { readonly isRemoval: boolean }

export function answerStore(peer: Parts): void {
  peer.rpc.handleStream(
    treeMethods.store,
    async function* ({ blocks, placement, isRemoval }, { signal }) {
      if (peer.connector.embedded === undefined) throw new ApiError('bad-request', 'this peer uses Kubo')
      const shared = blocks.map((block) => ({ ...block, isTransferable: false }))
      const held = await sendBlocks(peer, peer.connector, ReadableStream.from([shared]), placement, {
        signal,
        isRemoval
      })
      try {
        yield null
        await pause(PROTECT_MS, signal, { ref: false })
      } finally {
        held.release()
      }
    },
    0
  )
}

/** Stores the new blocks of a version, like `sendBlocks`, on a node that may have them. */
export async function storeVersion(
  peer: Parts,
  blocks: readonly IpfsBlock[],
  to: Placement,
  call: StoreCall
): Promise<{ release(): void }> {
  const barred = barredIn(peer.members)
  // If only Kubos hold the tree, this is a removal, whose blocks they must get.
  if (to.isPublic === true || !barred.has(peer.id) || to.holders.every((holder) => barred.has(holder)))
    return await sendBlocks(peer, peer.connector, ReadableStream.from([blocks]), to, call)
  const holders = peer.members
    .list()
    .filter(({ id, status, storing }) => to.holders.includes(id) && !barred.has(id) && status === 'alive' && !storing)
  const causes: string[] = []
  for (const { id } of holders) {
    try {
      return await storeAt(peer, id, blocks, to, call)
    } catch (cause) {
      call.signal?.throwIfAborted()
      if (errorCode(cause) === 'disk-full') throw new ApiError('disk-full', errorMessage(cause), { cause })
      causes.push(`${nameOfPeer(id)}: ${errorMessage(cause)}`)
    }
  }
  throw new NotEnoughAllocationsError(
    ['nothing was changed, because no holder of the private tree has taken its new blocks', ...causes].join('. ')
  )
}

async function storeAt(
  { rpc }: Parts,
  holder: PeerIdString,
  all: readonly IpfsBlock[],
  placement: Placement,
  { isRemoval, ...call }: StoreCall
): Promise<{ release(): void }> {
  const ended = new AbortController()
  const signal = AbortSignal.any([ended.signal, ...(call.signal ? [call.signal] : [])])
  using open = new DisposableStack()
  open.defer(() => ended.abort())
  for await (const batch of batchesOf([...all], BATCH, ({ bytes }) => bytes.length)) {
    const request = { blocks: batch.map(({ cid, bytes }) => ({ cid, bytes })), placement, isRemoval }
    const rows = rpc.stream(holder, treeMethods.store, request, { signal, timeoutMs: STORE_MS })[Symbol.asyncIterator]()
    open.defer(() => void rows.return?.().catch(() => undefined))
    if ((await rows.next()).done === true) throw new Error('it has not answered')
  }
  const held = open.move()
  return { release: () => held.dispose() }
}
