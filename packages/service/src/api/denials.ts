/** The list of denied content as the endpoints get it: a peer that must not change the cluster only reads it. */

import type { Denials } from '../ports.ts'

export function guardDenials(denials: Denials, refuseFollower: () => void): Denials {
  return {
    isKnown: () => denials.isKnown(),
    blocks: () => denials.blocks(),
    watch: (listener) => denials.watch(listener),
    list: (call) => denials.list(call),
    async add(request, call) {
      refuseFollower()
      return await denials.add(request, call)
    },
    async remove(cid, call) {
      refuseFollower()
      return await denials.remove(cid, call)
    }
  }
}
