/**
 * What the gateway has for a caller without a token: only public blocks and public pins (decision 0108). Private
 * content is missing from this view, so the gateway answers for it as for content that the cluster does not hold.
 */

import { isWithheld } from '@quorate/client/api'
import type { EmbeddedFeatures, StoredReadOptions } from '@quorate/ipfs'
import { isLeafCodec, parseCid } from '@quorate/ipfs/dag'
import type { HeldContentComponents } from './held-content.ts'

const onlyPublic = (options: StoredReadOptions | undefined) => ({ ...options, privacy: 'only-public' }) as const

/** The parts of a peer change while it starts, so the view looks them up for each call. */
export function publicView(parts: HeldContentComponents): HeldContentComponents {
  const stored: Pick<EmbeddedFeatures, 'hasStored' | 'readStored'> = {
    hasStored: async (cid, options) => (await parts.connector.embedded?.hasStored?.(cid, onlyPublic(options))) === true,
    readStored: (cids, options) => parts.connector.embedded!.readStored(cids, onlyPublic(options))
  }
  return {
    asksServer: () => parts.asksServer?.() === true,
    pins: {
      refresh: (...args) => parts.pins.refresh(...args),
      // All blocks below a pin are served, so a direct pin must not count unless its block has no links.
      async get(cid) {
        const pin = await parts.pins.get(cid)
        return pin && !isWithheld(pin) && (pin.mode === 'recursive' || isLeafCodec(parseCid(cid))) ? pin : undefined
      }
    },
    connector: {
      // `held-content.ts` lets the node fetch only below a pin.
      getBlock: (cid, options) =>
        parts.connector.getBlock(cid, options?.isLocal ? onlyPublic(options) : { ...options, privacy: 'published' }),
      get embedded() {
        return parts.connector.embedded && stored
      }
    }
  }
}
