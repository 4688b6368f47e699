/**
 * Follows a tree of files from one version to the next. Each change of a tree replaces its pin, so work that takes
 * longer than one change, such as moving or checking a copy, must continue with the tree's current root.
 */

import type { AbortOptions } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import type { KeptLookUp } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { lineageOf } from '../../state/pins/marks.ts'
import { type TreeVersions, versionsAfter } from '../copies/checked-copy.ts'

/** How often a question is repeated at once because the tree has changed while it was being asked. */
const ATTEMPTS = 8

type Marked = Pick<Pin, 'cid' | 'metadata'>

/** Returns the pin of the current root of the tree that `pin` is marked as a version of. Undefined for other pins. */
export async function latestRoot(lookUp: KeptLookUp, pin: Marked, call: AbortOptions): Promise<Pin | undefined> {
  const lineage = lineageOf(pin)
  return lineage === undefined ? undefined : (await lookUp(pin.cid, { ...call, lineage })).latest
}

/** Returns the versions that a tree gets from now on. */
export const versionsAfterNow = (lineage: string, latest: Pin): TreeVersions =>
  versionsAfter(lineage, Math.max(latest.timestampMs, clusterClock.now()))

/** Like `versionsAfterNow`, for any version. Returns undefined if `pin` is not a version of a tree. */
export async function comingVersions(
  lookUp: KeptLookUp,
  pin: Marked,
  call: AbortOptions
): Promise<TreeVersions | undefined> {
  const latest = await latestRoot(lookUp, pin, call)
  return latest && versionsAfterNow(lineageOf(pin)!, latest)
}

/**
 * Asks a question about the current root of a tree. An objection may only mean that the holders have moved on, so the
 * question is repeated if the root has changed meanwhile.
 *
 * @param ask - returns an objection, or undefined if there is none
 */
export async function askAboutLatest<T>(
  lookUp: KeptLookUp,
  version: Marked,
  call: AbortOptions,
  ask: (latest: Pin) => Promise<T | undefined>
): Promise<T | undefined> {
  let latest = await latestRoot(lookUp, version, call)
  for (let attempt = 1; latest !== undefined; attempt++) {
    const [objection, { cid }] = [await ask(latest), latest]
    if (objection === undefined || attempt === ATTEMPTS) return objection
    latest = await latestRoot(lookUp, version, call)
    if (latest?.cid === cid) return objection
  }
  return undefined
}
