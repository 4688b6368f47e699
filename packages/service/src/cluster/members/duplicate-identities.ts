/**
 * Watches for another daemon that runs with this peer's identity, for example because a data folder was copied.
 * Whenever a connection opens, this peer asks the other side whether another process with the same peer ID is connected
 * too (`cluster/network/sessions.ts`). The daemon that started later stops. The earlier one logs an error.
 */

import type { Connection } from '@libp2p/interface'
import { errorMessage, type Logger } from '@quorate/base'
import type { Network } from '../network/network.ts'
import { rpcMethods } from '../rpc/methods.ts'

const ASK_TIMEOUT_MS = 5_000

export interface DuplicateWatchComponents extends Pick<Network, 'libp2p' | 'rpc' | 'sessions'> {
  readonly logger: Logger
}

/**
 * Starts to watch for another daemon with this peer's identity.
 *
 * @param onOlderDuplicate - called with the address of the other daemon if that daemon started first
 */
export function watchForDuplicateIdentities(
  { libp2p, rpc, sessions, logger }: DuplicateWatchComponents,
  onOlderDuplicate: (address: string) => void
): { stop(): void } {
  const stopping = new AbortController()
  const ask = async (peer: string): Promise<void> => {
    try {
      const { duplicates } = await rpc.call(
        peer,
        rpcMethods.peer.duplicates,
        { session: sessions.session },
        { signal: stopping.signal, timeoutMs: ASK_TIMEOUT_MS }
      )
      for (const { session, address } of duplicates) {
        if (session < sessions.session) onOlderDuplicate(address)
        else
          logger.error(
            { address },
            'another daemon was started with the identity of this peer at this address; it should stop by itself'
          )
      }
    } catch (error) {
      logger.debug({ peer, error: errorMessage(error) }, 'cannot check with a peer whether the identity is used twice')
    }
  }
  const onOpen = ({ detail }: CustomEvent<Connection>): void => void ask(detail.remotePeer.toString())
  libp2p.addEventListener('connection:open', onOpen)
  for (const peer of libp2p.getPeers()) void ask(peer.toString())
  return {
    stop() {
      stopping.abort()
      libp2p.removeEventListener('connection:open', onOpen)
    }
  }
}
