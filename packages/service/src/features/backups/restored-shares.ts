/** Keeps a restore or an import from turning on the link of a share, which may have ended since it was saved. */

import { hasShareMarks, type Pin, type PinClaim, readShareId, withoutShareMarks } from '@quorate/client/api'
import type { Pins } from '@quorate/ports'
import { clusterClock, creatorsPin, isEndedShare, withShareEnded } from '@quorate/rules'
import { idIn } from '../../state/pins/claims.ts'
import { MIRRORED_FROM } from '../../state/pins/marks.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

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

/**
 * Like `withoutLink`, for `state import`. An import does replace the operators' claim, so a share that the operators or
 * a mirror keep alive retains its marks.
 *
 * @param state - undefined if the peer has no state yet
 */
export async function importedWithoutLink(
  state: Pick<PinsetState, 'claims'> | undefined,
  imported: Pin
): ReturnType<typeof withoutLink> {
  if (readShareId(imported.cid) === undefined) return { pin: imported }
  const claims = ((await state?.claims(imported.cid))?.claims ?? []).map(({ claimant, pin }) => ({
    holder: idIn(claimant, 'mirror') === undefined ? claimant : 'mirror',
    id: '',
    pin
  }))
  const none = async (): Promise<undefined> => undefined
  if ((await creatorsPin(claims as PinClaim[], none)) !== undefined) return { pin: imported }
  return await withoutLink({ listed: none }, imported)
}
