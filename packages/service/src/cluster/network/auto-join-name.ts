/**
 * Lets a node check, before it joins another node, that both have the same `cluster.auto_join_name`. mDNS and the DHT
 * find only nodes with the same name, but the peer store also contains peers from earlier runs and peers learned from
 * other nodes. Used by `host.ts` and `cluster/members/auto-join.ts`.
 *
 * A node that has a name accepts two libp2p protocols: a fixed one, and one that is derived from the name. Whether the
 * protocol negotiation succeeds answers the question, so the streams carry no data. A node without a name accepts
 * neither protocol.
 */

import { createHash } from 'node:crypto'
import type { Libp2p, PeerId, StreamHandler } from '@libp2p/interface'

const ANY_NAME = '/quorate/auto-join/1'

const protocolOf = (name: string): string => `${ANY_NAME}/${createHash('sha256').update(name).digest('hex')}`

interface Components {
  readonly registrar: { handle(protocol: string, handler: StreamHandler): Promise<void> }
}

/**
 * Creates the libp2p service that accepts the two protocols. It registers them before the host starts listening,
 * because otherwise the node would briefly appear to have no name.
 */
export const autoJoinName =
  (name: string) =>
  ({ registrar }: Components) => ({
    beforeStart: async (): Promise<void> => {
      if (name === '') return
      for (const protocol of [protocolOf(name), ANY_NAME]) await registrar.handle(protocol, (stream) => stream.close())
    },
    start: (): void => undefined,
    stop: (): void => undefined
  })

/**
 * Returns whether a peer has the given auto-join name.
 *
 * @param name - the expected name, or an empty string to check that the peer has no name
 * @throws {Error} if the peer cannot be reached
 */
export async function hasAutoJoinName(
  libp2p: Pick<Libp2p, 'dialProtocol'>,
  peer: PeerId,
  name: string,
  signal: AbortSignal
): Promise<boolean> {
  try {
    const stream = await libp2p.dialProtocol(peer, name === '' ? ANY_NAME : protocolOf(name), { signal })
    stream.abort(new Error('the negotiation was the answer'))
    return name !== ''
  } catch (error) {
    if (error instanceof Error && error.name === 'UnsupportedProtocolError') return name === ''
    throw error
  }
}
