/** Changes and removes pins, for the details of one pin and for a selection of several. */

import { signal as signalOf } from '@preact/signals'
import { pause } from '@quorate/base/pause'
import { ApiError, type Pin, type PinManyItem, PinNotFoundError } from '@quorate/client'
import { client } from './api.ts'
import { isOperator } from './session.ts'

/**
 * The pins that the user has changed since the list was read, by CID. A removed pin is undefined. The list needs these,
 * because it is not read again while it is scrolled.
 */
export const changedPins = signalOf<ReadonlyMap<string, Pin | undefined>>(new Map())

function noteChange(cid: string, pin: Pin | undefined): void {
  changedPins.value = new Map(changedPins.value).set(cid, pin)
}

export type PinChange = Pick<PinManyItem, 'name' | 'replicationFactorMin' | 'replicationFactorMax' | 'private'>

/** How often a change is sent if the peer's rate limit refuses it. The client repeats other requests by itself. */
const ATTEMPTS = 30

/**
 * Changes some options of a pin, and keeps the others.
 *
 * @returns the pin as it is afterwards. Another claim or a limit can make it differ from the request
 */
export async function changePin(cid: string, change: PinChange, signal: AbortSignal): Promise<Pin> {
  for (let attempt = 1; ; attempt++) {
    // Read the pin first, which fails if somebody has unpinned it in the meantime. The request below would otherwise
    // pin it again.
    const { name, replicationFactorMin, replicationFactorMax } = (await client.allocation(cid, { signal })).pin
    // The request creates a new claim if the pin is a version of a site, or if only owners have pinned it. That claim
    // must not fall back to an empty name or the default number of copies.
    const hasClaim =
      isOperator() && (await client.claims(cid, { signal })).claims.some(({ holder }) => holder === 'operators')
    const request = { cid, ...(!hasClaim && { name, replicationFactorMin, replicationFactorMax }), ...change }
    try {
      for await (const { error } of client.pinMany([request], { merge: true, signal }))
        if (error !== '') throw new Error(error)
      break
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 429) || attempt === ATTEMPTS) throw error
      await pause(1_000, signal)
    }
  }
  const { pin } = await client.allocation(cid, { signal })
  noteChange(cid, pin)
  return pin
}

/** Removes a pin. It is no error if somebody else has just done so. */
export async function removePin(cid: string, signal: AbortSignal): Promise<void> {
  try {
    await client.unpin(cid, { signal })
  } catch (error) {
    // An operator gets the same error for a pin that only owners have, and such a pin stays in the list.
    const isGone = (failure: unknown): boolean => failure instanceof PinNotFoundError
    if (!isGone(error) || !(await client.allocation(cid, { signal }).then(() => false, isGone))) throw error
  }
  noteChange(cid, undefined)
}
