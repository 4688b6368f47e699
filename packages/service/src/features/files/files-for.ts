/** Chooses the tree on which a request of the REST API acts. */

import type { LockOverride } from '@quorate/client/api'
import { type Call, peerFor } from '@quorate/http'
import type { ClusterPeer, FilesApi } from '@quorate/ports'

/** Returns the tree of the sender. Its changes override locks if the request has `break-locks`. */
export function filesFor(peer: ClusterPeer, { sender, query }: Call<unknown, unknown, unknown>): FilesApi {
  const { files } = peerFor(peer, sender)
  return (query as LockOverride | undefined)?.breakLocks === true ? files.withRights({ breaksLocks: true }) : files
}
