/** Judges whether a pin has enough copies, for the steps that must wait for them before they release older content. */

import type { AbortOptions } from '@quorate/base'
import type { Verdict } from '@quorate/client'
import type { CidString } from '@quorate/client/api'
import type { Members, Pins, PinsApi } from '@quorate/ports'
import { leastCopies } from '../holders.ts'
import { type ChainComponents, chainOf } from './shard-chain.ts'

export interface CopyCounters {
  readonly pins: Pick<Pins, 'get'>
  readonly members: Members
  readonly connector: ChainComponents['connector']
  readonly status: PinsApi['status']
}

/** Whether a pin, or each of its shards, has its minimum number of copies. */
export async function copiesOf(counters: CopyCounters, cid: CidString, call: AbortOptions): Promise<Verdict> {
  const { pins, members, status } = counters
  const pin = await pins.get(cid)
  if (pin === undefined) return { type: 'failed', reason: `the pin of ${cid} was removed` }
  const { shards, gap } = pin.type === 'meta-pin' ? await chainOf(pin, counters, call) : { shards: [pin] }
  if (gap !== undefined) return { type: 'failed', reason: gap.reason }
  const { judgeProgress } = await import('@quorate/client')
  for (const held of shards) {
    const limit = leastCopies(held, members)
    const verdict = judgeProgress(await status(held.cid, { local: false }, call), { status: 'pinned', limit })
    if (verdict.type !== 'reached') return verdict
  }
  return { type: 'reached' }
}
