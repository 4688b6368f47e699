/** Keeps a restore from turning on the link of a share, because a backup cannot know whether it has ended since. */

import { hasShareMarks, type Pin, readShareId, withoutShareMarks } from '@quorate/client/api'
import type { Pins } from '@quorate/ports'
import { clusterClock, isEndedShare, withShareEnded } from '@quorate/rules'
import { MIRRORED_FROM } from '../../state/pins/marks.ts'

/**
 * Returns the pin to restore, which keeps a share's content but not its link. A share that is live stays so, because a
 * restore does not replace the claim of its creator.
 */
export async function withoutLink(
  pins: Pick<Pins, 'listed'>,
  saved: Pin
): Promise<{ readonly pin: Pin; readonly isLinkOff?: true }> {
  const share = readShareId(saved.cid)
  // The claim of a mirror needs no marks to count.
  const isMirrored = saved.metadata[MIRRORED_FROM] !== undefined
  if (share === undefined || !(isMirrored || hasShareMarks(saved))) return { pin: saved }
  const pin = withShareEnded({ ...saved, metadata: withoutShareMarks(saved.metadata) }, isMirrored)
  if (isEndedShare(saved) || clusterClock.hasPassed(share.expireAtMs ?? Infinity)) return { pin }
  const present = await pins.listed(saved.cid)
  return present === undefined || isEndedShare(present) ? { pin, isLinkOff: true } : { pin }
}
