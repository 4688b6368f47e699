/**
 * The claims of requests that wait for content before they pin it (`PinAttempt`). Used by `api/operations/pins.ts` on
 * the peer that has the request, and by `local-pins.ts` on a server.
 */

import { randomUUID } from 'node:crypto'
import { type AbortOptions, fallbackOn } from '@quorate/base'
import { type CidString, PinNotFoundError, type PinOptions } from '@quorate/client/api'
import type { PinAttempt, Pins } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { attemptClaimant, type ClaimedPin, claimOf, OPERATORS } from '../../state/pins/claims.ts'
import { labelled } from './request-claims.ts'

/** The claim expires after this time, in case that its peer stops before it can end the claim. */
const KEEP_MS = 6 * 3_600_000
const RENEW_MS = KEEP_MS / 6

/** Implements `PinsApi.attempt`. */
export async function beginAttempt(
  attempt: NonNullable<Pins['attempt']>,
  cid: CidString,
  options: PinOptions,
  call: AbortOptions
): Promise<AsyncDisposable | undefined> {
  const id = randomUUID()
  // No write gets the request's signal. A cancelled write could still be applied after the claim has been ended.
  const claim = () => attempt({ cid, id, options: { ...options, expireAtMs: clusterClock.after(KEEP_MS) } }, {})
  call.signal?.throwIfAborted()
  if (!(await claim())) return undefined
  let renewal: Promise<unknown> | undefined
  const timer = setInterval(() => {
    renewal = claim().catch(() => undefined)
  }, RENEW_MS).unref()
  return {
    async [Symbol.asyncDispose]() {
      clearInterval(timer)
      await renewal
      // If this fails, the claim expires.
      await attempt({ cid, id }, {}).catch(() => undefined)
    }
  }
}

/** Implements `Pins.attempt` on a server. `all` is the present pin of the CID. */
export async function claimOfAttempt(
  pins: Pick<Pins, 'pinMany' | 'unpin'>,
  all: ClaimedPin | undefined,
  { cid, id, options }: PinAttempt,
  call: AbortOptions
): Promise<boolean> {
  const own = { ...call, claimant: attemptClaimant(id) }
  if (options === undefined) {
    await pins.unpin(cid, own).catch(fallbackOn(PinNotFoundError))
    return false
  }
  const mode = claimOf(all, OPERATORS)?.mode
  if (mode === 'recursive' || mode === options.mode || (all !== undefined && all.pin.type !== 'pin')) return false
  // Ask for the copies that the pin will have.
  const { replicationFactorMin, replicationFactorMax } = labelled(all) ?? options
  const [refusal] = await pins.pinMany(
    [{ cid, options: { ...options, replicationFactorMin, replicationFactorMax } }],
    own
  )
  if (refusal !== undefined) throw refusal
  return true
}
