/** `-rejoin`: a node that has left its cluster joins the nodes that it knew. Called by `run.ts`. */

import { wasMember } from '../bootstrap/own-cluster.ts'
import type { ServiceConfig } from '../config/schema.ts'
import { readClientFile } from '../data-folder/client-file.ts'
import { PeerstoreFile } from '../data-folder/peerstore-file.ts'
import { withPeerId } from '../network/address-book.ts'

/** Adds the addresses that the folder remembers to `retry_join`. A member finds the others without them. */
export async function withFormerNodes(config: ServiceConfig): Promise<ServiceConfig> {
  if (await wasMember(config)) return config
  const { cluster } = config
  const { addresses } = await new PeerstoreFile(cluster.peerstoreFile).read()
  const servers = (await readClientFile(config.folder))?.servers ?? []
  const ofServers = servers.flatMap((server) => server.addresses.map((address) => withPeerId(address, server.id)))
  return {
    ...config,
    cluster: { ...cluster, retryJoin: [...new Set([...cluster.retryJoin, ...addresses, ...ofServers])] }
  }
}
