/**
 * Gives one mirror a view of this datacenter's pinset in which it reads and changes only its own claims. Used by
 * `mirrors.ts`.
 */

import { errorCode } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import { logReplace } from '../../../cluster/consensus/replace-log.ts'
import { type ClaimedPin, claimOf, mirrorClaimant } from '../../../state/pins/claims.ts'
import type { Server } from '../needs.ts'
import type { MirrorComponents } from './mirror.ts'

export function claimsOfMirror(
  from: string,
  { pins, state, consensus }: Pick<Server, 'pins' | 'state' | 'consensus'>
): Pick<MirrorComponents, 'ours' | 'unpinUnchanged'> {
  const claimant = mirrorClaimant(from)
  // Below feature level 8 there are no separate claims, and a copy would replace another claimant's pin. The mirror
  // must then see that pin, so that it can leave it alone.
  const own = (claimed: ClaimedPin | undefined): Pin | undefined =>
    consensus.supports('claims') ? claimOf(claimed, claimant) : claimed?.pin
  return {
    ours: {
      get: async (cid) => own(await state.claims(cid)),
      async *list(options) {
        for await (const claimed of state.listClaims(options)) {
          const pin = own(claimed)
          if (pin !== undefined) yield pin
        }
      },
      pinMany: (requests, call) => pins.pinMany(requests, { ...call, claimant }),
      follow: (listener, after) =>
        pins.follow((change, index) => {
          const replacesNothing = change.type === 'pin' && consensus.supports('claims')
          listener(replacesNothing ? { type: 'pin', pin: change.pin } : change, index)
        }, after)
    },
    async unpinUnchanged(pin, options, successor) {
      const call = { ...options, claimant, by: 'mirror' }
      if (successor === undefined || pin.type !== 'pin' || !consensus.supports('supersededClaims'))
        return await consensus.logUnpinUnchanged(pin, call)
      return await logReplace(consensus, pin.cid, successor, call).then(
        () => true,
        (error: unknown) =>
          ['pin-not-found', 'pin-protected'].includes(String(errorCode(error))) ? false : Promise.reject(error)
      )
    }
  }
}
