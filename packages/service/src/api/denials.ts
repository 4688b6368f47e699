/** The operations of the API on the list of denied content. */

import type { IpfsConnector } from '@quorate/ipfs'
import type { Denials, DenialsApi } from '../ports.ts'
import { resolvePath } from './resolve-path.ts'

export interface DenialOperationsComponents {
  readonly denials: Denials
  /** It must follow paths through denied blocks. */
  readonly connector: Pick<IpfsConnector, 'resolve'>
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseFollower: () => void
}

export function denialOperations({ denials, connector, refuseFollower }: DenialOperationsComponents): DenialsApi {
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
    },
    async find(path, purpose, call = {}) {
      refuseFollower()
      // The list comes first, because the folders on the way may be gone. A name may lead to other content by now.
      if (purpose === 'remove' || !path.startsWith('/ipns/')) {
        const listed = (await Array.fromAsync(denials.list(call))).flat().filter((denial) => denial.path === path)
        if (listed.length > 0) return listed.at(-1)!.cid
      }
      return await resolvePath(connector, path, call)
    }
  }
}
