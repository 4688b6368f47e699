/**
 * Decides whom a private node asks for a block by bitswap. A request reveals a CID, so there are only two audiences:
 *
 * - Sources that do not speak the block protocol, such as Kubo, are asked for every missing block.
 * - Strangers are asked only for the blocks of a pin. A stranger is an IPFS node that has connected without being known,
 *   as the node of `ipfs pin remote` does. If the pin names origins, only they are asked. Otherwise all strangers are
 *   asked for a block that no source has, and those that send one become the origins of the pin.
 *
 * @see docs/decisions/0043-strangers-only-supply.md
 */

import type { Audience } from './bitswap-client.ts'

/** The pause before the sources are asked again whether they all lack a block. */
const ABSENCE_PAUSE_MS = 1000

/** The audience of the sources for which `needsBitswap` is true. */
export function sourceAudience(needsBitswap: (peer: string) => boolean): Audience {
  return { select: (due) => due.filter(needsBitswap), reliesOn: needsBitswap }
}

export interface StrangerAudienceInit {
  /** The IDs of the origins of the pin. The audiences of all its blocks share this set, and add the origins that they find. */
  readonly origins: Set<string>
  /** Whether all strangers may be asked while the pin has no origin. */
  readonly mayAskAll: boolean
  readonly isSource: (peer: string) => boolean
  /** Whether every source has answered that it lacks the block. Never rejects. */
  readonly isNowhere: () => Promise<boolean>
}

/** The audience of the strangers that may be asked for one block of a pin. */
export function strangerAudience({ origins, mayAskAll, isSource, isNowhere }: StrangerAudienceInit): Audience {
  let hasAskedAll = false
  /** When the sources may next be asked whether they lack the block. Infinity while they are being asked. */
  let checkAtMs = 0
  return {
    async select(due) {
      const strangers = due.filter((peer) => !isSource(peer))
      if (!mayAskAll || origins.size > 0) return strangers.filter((peer) => origins.has(peer))
      if (strangers.length === 0 || performance.now() < checkAtMs) return []
      checkAtMs = Number.POSITIVE_INFINITY
      const isAbsent = await isNowhere()
      checkAtMs = isAbsent ? 0 : performance.now() + ABSENCE_PAUSE_MS
      hasAskedAll ||= isAbsent
      return isAbsent ? strangers : []
    },
    reliesOn: (peer) => origins.has(peer),
    onBlock(peer) {
      if (hasAskedAll && !isSource(peer)) origins.add(peer)
    }
  }
}
