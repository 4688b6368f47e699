/**
 * Keeps a member that is down from being removed while it may have the only copy of something. Unlike a running member,
 * it cannot hand its content over first. Called by `api/operations/peers.ts`.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import {
  ApiError,
  type CidString,
  type GlobalPinInfo,
  hasTreeMark,
  isMarkedByUser,
  type PeerIdString,
  treeMark
} from '@quorate/client/api'
import type { Pins } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { DrainComponents } from './drain.ts'
import type { HandOver } from './hand-over.ts'

const MAX_SHOWN = 5

export interface OnlyCopiesComponents extends Pick<DrainComponents, 'statuses'> {
  readonly pins: Pick<Pins, 'claims'>
  readonly handOver: Pick<HandOver, 'countRemoved'> | undefined
}

/** @throws {ApiError} `content-at-risk` unless the peers that answer are known to have all content */
export async function refuseLossWith(
  peer: PeerIdString,
  components: OnlyCopiesComponents,
  call: AbortOptions
): Promise<void> {
  const risk = await riskOf(peer, components, call).catch((error: unknown) => {
    call.signal?.throwIfAborted()
    return `it cannot be checked whether it has the only copy of a pin: ${errorMessage(error)}`
  })
  if (risk === undefined) return
  throw new ApiError(
    'content-at-risk',
    `${nameOfPeer(peer)} does not answer, and ${risk}. Nothing was removed. Start the peer first, or give up its ` +
      `content: quorate-ctl peers rm --allow-loss ${peer}, or the parameter allow-loss=true`
  )
}

async function riskOf(
  peer: PeerIdString,
  components: OnlyCopiesComponents,
  call: AbortOptions
): Promise<string | undefined> {
  const shown: CidString[] = []
  let count = 0
  for await (const cid of pinsWithoutCopy(peer, components, call)) if (++count <= MAX_SHOWN) shown.push(cid)
  const more = count > MAX_SHOWN ? ` and ${count - MAX_SHOWN} more` : ''
  const removed = (await components.handOver?.countRemoved(call)) ?? 0
  const lacks = [
    count > 0 && `has a copy of ${count} ${pinOrPins(count)}: ${shown.join(', ')}${more}`,
    removed > 0 && `keeps the content of ${removed} removed ${pinOrPins(removed)}`
  ].filter(Boolean)
  return lacks.length === 0 ? undefined : `no other peer that answers ${lacks.join(', or ')}`
}

const pinOrPins = (count: number): string => (count === 1 ? 'pin' : 'pins')

/**
 * Yields the pins of which no other reachable peer has a copy. It checks the status of the copies instead of the
 * allocations, because the leader may have reallocated a pin to a peer that cannot fetch it.
 */
async function* pinsWithoutCopy(
  peer: PeerIdString,
  { statuses, pins }: OnlyCopiesComponents,
  call: AbortOptions
): AsyncGenerator<CidString> {
  /** For each tree of files, a root without another copy, or undefined if one of its roots has such a copy. */
  const trees = new Map<string, CidString | undefined>()
  for await (const page of statuses(call)) {
    for (const info of page) {
      // The root of sharded content has no copy of its own, and a pin that is being removed needs none.
      const isSafe = Object.entries(info.peerMap).some(
        ([id, { status }]) => id !== peer && /^(?:pinned|sharded|unpin)/.test(status)
      )
      // During a write, a tree also has a pin for its next version, which has no copies yet and is not acknowledged.
      const tree = await treeOf(info, pins, call)
      if (tree !== undefined && (isSafe || !trees.has(tree))) trees.set(tree, isSafe ? undefined : info.cid)
      else if (tree === undefined && !isSafe) yield info.cid
    }
  }
  for (const cid of trees.values()) if (cid !== undefined) yield cid
}

/** Returns the mark of the tree of files whose root a pin is, or undefined for any other pin. */
async function treeOf(
  { cid, metadata }: GlobalPinInfo,
  pins: OnlyCopiesComponents['pins'],
  call: AbortOptions
): Promise<string | undefined> {
  if (!hasTreeMark({ metadata }) || metadata[treeMark] === 'upload') return undefined
  return isMarkedByUser({ metadata }, (await pins.claims(cid, call)).claims) ? undefined : metadata[treeMark]
}
