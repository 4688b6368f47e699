/** Owners and their claims as the endpoints get them: a peer that must not change the cluster only reads them. */

import type { ClusterPeer } from '../ports.ts'

type OwnerParts = Pick<ClusterPeer, 'owners' | 'ownerClaims'>

export function guardOwners({ owners, ownerClaims: claims }: OwnerParts, refuseFollower: () => void): OwnerParts {
  async function guarded<T>(call: () => Promise<T>): Promise<T> {
    refuseFollower()
    return await call()
  }
  async function* guardedPages<T>(call: () => AsyncIterable<T>): AsyncGenerator<T> {
    refuseFollower()
    yield* call()
  }
  return {
    owners: {
      list: (...call) => owners.list(...call),
      get: (...call) => owners.get(...call),
      create: (...call) => guarded(() => owners.create(...call)),
      set: (...call) => guarded(() => owners.set(...call)),
      remove: (...call) => guarded(() => owners.remove(...call))
    },
    ownerClaims: {
      get: (...call) => claims.get(...call),
      pages: (...call) => claims.pages(...call),
      trashed: (...call) => claims.trashed(...call),
      changes: (...call) => claims.changes(...call),
      claim: (...call) => guarded(() => claims.claim(...call)),
      release: (...call) => guarded(() => claims.release(...call)),
      restore: (...call) => guardedPages(() => claims.restore(...call)),
      purge: (...call) => guardedPages(() => claims.purge(...call))
    }
  }
}
