/**
 * Checks whether a pin has enough copies. It is used where older content may be released only after the new pin has
 * been replicated.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { CopiesVerdict, Members, Pins, PinsApi } from '@quorate/ports'
import { holderIds, holdersOf, leastCopies } from '../holders.ts'
import { type ChainComponents, chainOf } from '../status/shard-chain.ts'

export interface CopyCounters {
  readonly pins: Pick<Pins, 'get'>
  readonly members: Members
  readonly connector: ChainComponents['connector']
  readonly status: PinsApi['status']
}

/** Checks whether a pin has its minimum number of copies. For sharded content, every shard must have its minimum. */
export async function copiesOf(counters: CopyCounters, cid: CidString, call: AbortOptions): Promise<CopiesVerdict> {
  const { pins, members, status } = counters
  const pin = await pins.get(cid)
  if (pin === undefined) return { type: 'failed', reason: `the pin of ${cid} was removed` }
  const { shards, gap } = pin.type === 'meta-pin' ? await chainOf(pin, counters, call) : { shards: [pin] }
  if (gap !== undefined) return { type: 'failed', reason: gap.reason }
  const { judgeProgress } = await import('@quorate/client')
  const available = holderIds(members)
  for (const held of shards) {
    const limit = leastCopies(held, members)
    // When a claim asks for more copies of sharded content, the shards get their further holders only a moment later.
    const { length } = holdersOf(held, members)
    if (pin.type === 'meta-pin' && length < Math.min(limit, available.length))
      return { type: 'failed', reason: `the shard ${held.cid} is allocated to ${length} of ${limit} peers` }
    const info = await status(held.cid, { local: false }, call)
    const verdict = judgeProgress(info, { status: 'pinned', limit })
    const busy = Object.values(info.peerMap).filter((copy) => copy.status === 'pinning' || copy.status === 'pin_queued')
    if (verdict.type === 'waiting' && busy.length > 0)
      return { ...verdict, attempts: Math.min(...busy.map((copy) => copy.attemptCount)) }
    if (verdict.type !== 'reached') return verdict
  }
  return { type: 'reached' }
}
