/**
 * Makes it cheap to poll the status of a pin that is in progress. Asking the other holders costs most of such a
 * request, so their answers are used again for a tenth of the time for which the pin has been polled, and for at most
 * `MAX_AGE_MS`. A status in which no copy is in progress always consists of new answers. Used by `cluster-status.ts`.
 */

import { BoundedMap } from '@quorate/base'
import type { CidString, GlobalPinInfo, PeerIdString, Pin, PinInfo } from '@quorate/client/api'

const MAX_AGE_MS = 500
const AGE_PART = 1 / 10
/** After a pause of this length, polling counts as having begun again. */
const PAUSE_MS = 1000
const MAX_PINS = 256

interface Answer {
  readonly info: PinInfo
  readonly askedMs: number
  /** The timestamp of the pin about which the holder was asked. It changes whenever the pin is replaced. */
  readonly pinMs: number | undefined
}

interface Poll {
  readonly beganMs: number
  readonly lastMs: number
  readonly answers: Map<PeerIdString, Answer>
}

/** Returns the status of the copy at another holder, by calling `ask` unless a recent answer will do. */
export type Recall = (peer: PeerIdString, pin: Pin | undefined, ask: () => Promise<PinInfo>) => Promise<PinInfo>

export class PolledStatus {
  readonly #polls = new BoundedMap<CidString, Poll>(MAX_PINS)

  /** @param combine - builds the status, and gets each other holder's part through `recall` */
  async read(
    cid: CidString,
    combine: (recall: Recall) => Promise<GlobalPinInfo>,
    nowMs = performance.now()
  ): Promise<GlobalPinInfo> {
    const last = this.#polls.get(cid)
    const poll = last !== undefined && nowMs - last.lastMs < PAUSE_MS ? last : { beganMs: nowMs, answers: new Map() }
    const oldestMs = nowMs - Math.min(MAX_AGE_MS, AGE_PART * (nowMs - poll.beganMs))
    let hasRecalled = false
    const status = await combine(async (peer, pin, ask) => {
      const known: Answer | undefined = poll.answers.get(peer)
      if (known !== undefined && known.askedMs > oldestMs && known.pinMs === pin?.timestampMs) {
        hasRecalled = true
        return known.info
      }
      poll.answers.delete(peer)
      const info = await ask()
      poll.answers.set(peer, { info, askedMs: nowMs, pinMs: pin?.timestampMs })
      return info
    })
    if (Object.values(status.peerMap).some((copy) => copy.status === 'pinning' || copy.status === 'pin_queued')) {
      this.#polls.set(cid, { ...poll, lastMs: nowMs })
      return status
    }
    this.forget(cid)
    return hasRecalled ? await combine((_peer, _pin, ask) => ask()) : status
  }

  /** Call this after an action that changes the copies of a pin at once. */
  forget(cid: CidString): void {
    this.#polls.delete(cid)
  }
}
