/**
 * Gives one mirror a view of this datacenter's pinset in which it reads and changes only its own claims. Used by
 * `mirrors.ts`.
 */

import { errorCode } from '@quorate/base'
import { logReplace } from '../../../cluster/consensus/replace-log.ts'
import { claimOf, mirrorClaimant } from '../../../state/pins/claims.ts'
import type { Server } from '../needs.ts'
import type { MirrorComponents } from './mirror.ts'

export function claimsOfMirror(
  from: string,
  { pins, state, consensus }: Pick<Server, 'pins' | 'state' | 'consensus'>
): Pick<MirrorComponents, 'ours' | 'unpinUnchanged'> {
  const claimant = mirrorClaimant(from)
  return {
    ours: {
      get: async (cid) => claimOf(await state.claims(cid), claimant),
      async *list(options) {
        for await (const claimed of state.listClaims(options)) {
          const pin = claimOf(claimed, claimant)
          if (pin !== undefined) yield pin
        }
      },
      pinMany: (requests, call) => pins.pinMany(requests, { ...call, claimant }),
      follow: (listener, after) => pins.follow(listener, after)
    },
    async unpinUnchanged(pin, options, successor) {
      const call = { ...options, claimant, by: 'mirror' }
      if (successor === undefined || pin.type !== 'pin') return await consensus.logUnpinUnchanged(pin, call)
      return await logReplace(consensus, pin.cid, successor, call).then(
        () => true,
        (error: unknown) =>
          ['pin-not-found', 'pin-protected'].includes(String(errorCode(error))) ? false : Promise.reject(error)
      )
    }
  }
}
