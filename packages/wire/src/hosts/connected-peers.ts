/** Tracks the peers to which a libp2p host is connected. Used by the cluster network and by the embedded IPFS node. */

import type { Libp2p } from '@libp2p/interface'

/**
 * Creates a function that returns the IDs of the connected peers. The set is cached, because callers need it for every
 * pin or block.
 *
 * @param always - IDs to include even when they are not connected
 * @returns a function that returns the same set until a peer connects or disconnects
 */
export function connectedPeers(
  libp2p: Pick<Libp2p, 'getPeers' | 'addEventListener'>,
  always: readonly string[] = []
): () => ReadonlySet<string> {
  let connected: ReadonlySet<string> | undefined
  const forget = (): void => {
    connected = undefined
  }
  libp2p.addEventListener('peer:connect', forget)
  libp2p.addEventListener('peer:disconnect', forget)
  return () => {
    connected ??= new Set([...always, ...libp2p.getPeers().map(String)])
    return connected
  }
}
