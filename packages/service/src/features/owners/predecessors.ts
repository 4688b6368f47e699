/**
 * Tells a holder which version an owner's pin follows, so that it can pin the difference. The shared pin of a CID does
 * not say so, because its other claimants must not learn what else an owner has (`bare` in `state/pins/claims.ts`). The
 * answer is only a hint for the IPFS node, which itself knows whether it has all blocks of that version.
 */

import { Deadline } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import { isLeafCodec, parseCid } from '@quorate/ipfs/dag'
import { isUnnamed } from '@quorate/rules'
import type { PredecessorOf } from '../../pins/tracker/run.ts'
import { ownerOf } from '../../state/pins/claims.ts'
import type { ServerCalls, ServerParts } from '../feature.ts'
import { ownerMethods } from './calls.ts'

type State = Pick<ServerParts['state'], 'claims' | 'owners'>

/** Thousands of owners may claim one CID. Only this many of the newest claims are read. */
const MAX_READ_CLAIMS = 4
const CALL_MS = 2000
/** A client does not ask for this long after a call has failed, or after it has heard that there are no owners. */
const PAUSE_MS = 10_000

/** Whether the pin has links, and looks like one that only owners claim. */
const mayFollow = ({ cid, mode, name, metadata }: Pin): boolean =>
  mode === 'recursive' && isUnnamed({ name }) && Object.keys(metadata).length === 0 && !isLeafCodec(parseCid(cid))

async function predecessorIn(state: State, cid: CidString): Promise<CidString | undefined> {
  const claims = (await state.claims(cid))?.claims.toSorted((a, b) => b.pin.timestampMs - a.pin.timestampMs) ?? []
  for (const owner of new Set(claims.slice(0, MAX_READ_CLAIMS).flatMap(({ claimant }) => ownerOf(claimant) ?? []))) {
    const content = await state.owners.content(owner, cid)
    const base = content?.older?.at(-1) ?? content?.claims.find(({ pin }) => pin.pinUpdate)?.pin.pinUpdate
    if (base !== undefined) return base
  }
  return undefined
}

export const localPredecessors =
  (state: State): PredecessorOf =>
  (pin) =>
    state.owners.all.size > 0 && mayFollow(pin) ? predecessorIn(state, pin.cid).catch(() => undefined) : undefined

export function answerPredecessors({ state, checks }: Pick<ServerParts, 'state' | 'checks'>): void {
  checks.handle(ownerMethods.predecessor, async ({ cid }) => ({
    base: await predecessorIn(state, cid),
    hasOwners: state.owners.all.size > 0
  }))
}

/** The call fails on a storing member. The pin is then walked whole. */
export function remotePredecessors({ link, seen }: Pick<ServerCalls, 'link' | 'seen'>): PredecessorOf {
  let pausedUntilMs = 0
  const ask = async (cid: CidString, outer: AbortSignal): Promise<CidString | undefined> => {
    using deadline = new Deadline(CALL_MS, outer)
    const [request, call] = [{ cid, after: seen.index }, { signal: deadline.signal }]
    const answer = await link
      .call('find the previous version', ownerMethods.predecessor, request, call)
      .catch(() => undefined)
    if (answer?.hasOwners !== true) pausedUntilMs = performance.now() + PAUSE_MS
    return answer?.base
  }
  return (pin, signal) => (performance.now() >= pausedUntilMs && mayFollow(pin) ? ask(pin.cid, signal) : undefined)
}
