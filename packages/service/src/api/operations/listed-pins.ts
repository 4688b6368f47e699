/**
 * Presents the pinset and its status as the API shows them, which is without hidden pins. A pin is hidden if it was
 * replaced, and is kept only until its replacement has its copies (decision 0071). The pin tracker, repair and the
 * gateway treat hidden pins like any other pin.
 */

import { type AbortOptions, forwardTo } from '@quorate/base'
import { type CidString, type Pin, type PinInfoShort, readShareId } from '@quorate/client/api'
import type { ListOptions, Pins } from '@quorate/ports'
import { isEndedShare, withShareEnded } from '@quorate/rules'
import { globalOf, synthesize } from '../../pins/status/global-status.ts'
import type { PinOperationsComponents } from './pins.ts'

type Status = PinOperationsComponents['status']

const NEXT = 'it was replaced, and is kept until its successor has its copies: see quorate-ctl pin why'

/**
 * Returns a map from the CID of each replaced pin to whether the API still lists it. Errors are ignored, so a client
 * that cannot reach a server hides nothing and can still report its local status.
 */
async function replacedIn(pins: Pins, call: AbortOptions = {}): Promise<ReadonlyMap<CidString, boolean>> {
  const replaced = new Map<CidString, boolean>()
  try {
    for await (const page of pins.replacements(call)) for (const { cid, isListed } of page) replaced.set(cid, isListed)
  } catch {
    call.signal?.throwIfAborted()
  }
  return replaced
}

async function hiddenIn(pins: Pins, call?: AbortOptions): Promise<ReadonlySet<CidString>> {
  return new Set((await replacedIn(pins, call)).entries().flatMap(([cid, isListed]) => (isListed ? [] : [cid])))
}

/** Only the listed pin tells whether a share has ended. A hidden share has been replaced, and so has ended too. */
async function evenIfHidden(pins: Pins, cid: CidString): Promise<Pin | undefined> {
  const pin = await pins.get(cid)
  if (pin === undefined || readShareId(cid) === undefined) return pin
  const listed = await pins.listed(cid)
  return withShareEnded(pin, listed === undefined || isEndedShare(listed))
}

/** Wraps `pins` so that `get` and `list` omit hidden pins, unless `withHidden` is set. */
export const listedPins = (pins: Pins): PinOperationsComponents['pins'] =>
  forwardTo<PinOperationsComponents['pins']>(() => pins, {
    get: (cid, call) => (call?.withHidden === true ? evenIfHidden(pins, cid) : pins.listed(cid)),
    async *list(call: ListOptions = {}) {
      const replaced = call.withHidden === true ? undefined : await replacedIn(pins, call)
      for await (const stored of pins.list(call)) {
        const isListed = replaced?.get(stored.cid)
        const pin = isListed === undefined ? stored : isListed && (await pins.listed(stored.cid))
        if (pin) yield pin
      }
    }
  })

/**
 * Wraps `status` so that a hidden pin is reported as unpinned, and is omitted from lists and from the number of pins.
 */
export const listedStatus = (pins: Pins, status: Status): Status =>
  forwardTo<Status>(() => status, {
    async one(cid, scope, call) {
      const [info, isHidden] = await Promise.all([status.one(cid, scope, call), pins.isHidden(cid)])
      if (!isHidden) return info
      const unpinned = ([id, copy]: [string, PinInfoShort]) => [
        id,
        synthesize(copy, 'unpinned', '', copy.timestampMs, NEXT)
      ]
      return globalOf(cid, undefined, Object.fromEntries(Object.entries(info.peerMap).map(unpinned)), Date.now())
    },
    async *all(query, call) {
      const hidden = await hiddenIn(pins, call)
      for await (const page of status.all(query, call))
        yield hidden.size === 0 ? page : page.filter(({ cid }) => !hidden.has(cid))
    },
    async count(scope, call) {
      const [count, hidden] = await Promise.all([status.count(scope, call), hiddenIn(pins, call)])
      return { ...count, pins: Math.max(0, count.pins - hidden.size) }
    }
  })
