/**
 * Decides which nodes a private node asks for a block by bitswap. A request reveals a CID, so only two groups of nodes
 * (*audiences*) are ever asked:
 *
 * - Sources (known nodes) that do not speak the block protocol, such as Kubo, are asked for every missing block.
 * - Strangers are asked only for the blocks of a pin. A stranger is an unknown IPFS node that has connected to this
 *   node, as the node of a user who runs `ipfs pin remote` does. If the pin names origins, only those nodes are asked.
 *   Otherwise all strangers are asked for a block that no source has, and a stranger that sends the block becomes an
 *   origin of the pin.
 *
 * @see docs/decisions/0043-strangers-only-supply.md
 */

import type { Audience } from './bitswap-client.ts'

/** The pause before checking again whether all sources lack a block. */
const ABSENCE_PAUSE_MS = 1000

/** Creates the audience that consists of the sources for which `needsBitswap` is true. */
export function sourceAudience(needsBitswap: (peer: string) => boolean): Audience {
  return { select: (due) => due.filter(needsBitswap), reliesOn: needsBitswap }
}

export interface StrangerAudienceInit {
  /**
   * The IDs of the pin's origins. The audiences of all blocks of the pin share this set, and add the origins that they
   * discover.
   */
  readonly origins: Set<string>
  /** Whether all strangers may be asked while the pin has no origin. */
  readonly mayAskAll: boolean
  readonly isSource: (peer: string) => boolean
  /** Whether every source has answered that it lacks the block. Never rejects. */
  readonly isNowhere: () => Promise<boolean>
}

/** Creates the audience that consists of the strangers that may be asked for one block of a pin. */
export function strangerAudience({ origins, mayAskAll, isSource, isNowhere }: StrangerAudienceInit): Audience {
  let hasAskedAll = false
  /** The earliest time for the next check of whether all sources lack the block. Infinity while a check is running. */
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
