/**
 * Deletes the leftovers of owners from the IPFS node of one member, when a server's sweeper asks for it (`sweeper.ts`).
 * A leftover is content that its owner has stopped claiming but that members may still store.
 */

import { type AbortOptions, pause } from '@quorate/base'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import { IpfsRequestError, type PinRoot } from '@quorate/ipfs'
import type { PinsetChange } from '@quorate/ports'
import { type RpcRequest, type RpcResponse, rpcMethods } from '../../cluster/rpc/methods.ts'
import { DISCARD_MS } from '../../cluster/rpc/schemas.ts'
import { likelyLineageOf } from '../../state/pins/marks.ts'
import type { PeerParts } from '../feature.ts'
import type { Peer } from './needs.ts'

/**
 * Number of attempts to delete a root that the tracker, an upload or a running pin is still using. `RETRY_MS` is the
 * pause between attempts.
 */
const ATTEMPTS = 4
const RETRY_MS = 500

export type DiscardRequest = RpcRequest<typeof rpcMethods.ipfs.discard>
export type Discarded = RpcResponse<typeof rpcMethods.ipfs.discard>
export type DiscardAt = (
  member: PeerIdString,
  content: DiscardRequest,
  call: Required<AbortOptions>
) => Promise<Discarded>

/**
 * Registers this member's handler for discard requests, and returns a function that sends such a request to any member.
 */
export function connectDiscards(parts: Peer): DiscardAt {
  const { id, rpc } = parts
  rpc.handle(rpcMethods.ipfs.discard, (content, { signal }) => discardHere(parts, content, { signal }))
  return (member, content, call) => {
    if (member === id) return discardHere(parts, content, call)
    return rpc.call(member, rpcMethods.ipfs.discard, content, { ...call, timeoutMs: DISCARD_MS })
  }
}

async function discardHere(parts: Peer, content: DiscardRequest, call: Required<AbortOptions>): Promise<Discarded> {
  const { connector, pins, tracker, lookUp } = parts
  const { roots } = content
  /** Whether the IPFS node still has a pin on this root although the cluster does not want that pin any more. */
  const isStale = async ({ cid, mode }: PinRoot): Promise<boolean> => {
    const pinned = await connector.pinLsCid(cid, call)
    if (pinned !== 'recursive' && pinned !== mode) return false
    const { pin, kept } = await lookUp(cid, call)
    return kept === undefined && (pin === undefined || (pin.mode === 'direct' && mode === 'recursive'))
  }
  const where = async (test: (root: PinRoot) => Promise<boolean>): Promise<number[]> => {
    const positions: number[] = []
    for (const [at, root] of roots.entries()) if (await test(root)) positions.push(at)
    return positions
  }
  // With Kubo, only report which roots remain. Deleting there could also remove blocks of Kubo's own files (MFS), or of
  // pins that it is still fetching.
  if (connector.embedded?.discard === undefined)
    return { remaining: await where((root) => hasRoot(connector, root, call)), canDelete: false }
  await pins.allFollowed(call)
  for (let attempt = 1; ; attempt++) {
    const stale = await where(isStale)
    if (stale.length > 0 && attempt < ATTEMPTS) await tracker.releaseKept()
    else {
      const removed = removedSince(pins, content.listedAt)
      const busy = await connector.embedded.discard({ ...content, spared: [...content.spared, ...removed] }, call)
      // The leader decides again about a root that was removed meanwhile.
      const cids = new Set(removed.map(({ cid }) => cid))
      const undecided = roots.flatMap(({ cid }, at) => (cids.has(cid) ? at : []))
      if (busy.length === 0 || attempt === ATTEMPTS)
        return { remaining: [...new Set([...stale, ...busy, ...undecided])], canDelete: true }
    }
    await pause(RETRY_MS, call.signal)
    call.signal.throwIfAborted()
  }
}

/**
 * Returns the pins that may have entered a trash after the server has listed it. Old versions of trees never do.
 *
 * @throws {ApiError} `not-ready` if this member no longer knows the changes since then
 */
function removedSince(pins: PeerParts['pins'], index: number): PinRoot[] {
  const changes: PinsetChange[] = []
  const stopFollowing = pins.follow((change) => changes.push(change), index)
  stopFollowing()
  return changes.flatMap((change) => {
    if (change.type === 'restored')
      throw new ApiError('not-ready', `this peer cannot list the pins removed since the log index ${index}`)
    const ended = change.type === 'unpin' ? change.pin : change.pin.mode === 'direct' ? change.before : undefined
    return ended === undefined || likelyLineageOf(ended) !== undefined ? [] : { cid: ended.cid, mode: ended.mode }
  })
}

const hasRoot = (connector: PeerParts['connector'], { cid }: PinRoot, call: AbortOptions): Promise<boolean> =>
  connector.getBlock(cid, { ...call, isLocal: true }).then(
    () => true,
    (error: unknown) => !(error instanceof IpfsRequestError && error.code === 'not-found')
  )
