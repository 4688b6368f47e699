/** The peers that a libp2p host is connected with. Used by the cluster network and by the embedded IPFS node. */

import type { Libp2p } from '@libp2p/interface'

/**
 * Callers ask for each pin or block, so the IDs are collected only after a peer has come or gone.
 *
 * @param always - IDs that are in the result without a connection
 * @returns a function that returns the same set until a peer comes or goes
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
