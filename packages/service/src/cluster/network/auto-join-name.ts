/**
 * Lets a node ask another one whether both have the same `cluster.auto_join_name`, before it joins. mDNS and the DHT find only nodes with the same
 * name, but the peer store also has peers from earlier runs and from other nodes. Used by `host.ts` and `cluster/members/auto-join.ts`.
 *
 * A node with a name accepts two protocols, one of which is derived from the name. The negotiation is the answer, so the streams carry no data. A node
 * without a name accepts neither, like a node of an older release.
 */

import { createHash } from 'node:crypto'
import type { Libp2p, PeerId, StreamHandler } from '@libp2p/interface'

const ANY_NAME = '/quorate/auto-join/1'

const protocolOf = (name: string): string => `${ANY_NAME}/${createHash('sha256').update(name).digest('hex')}`

interface Components {
  readonly registrar: { handle(protocol: string, handler: StreamHandler): Promise<void> }
}

/** A service of libp2p. It answers before the host listens, because the node would otherwise seem to have no name for a moment. */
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
 * @param name - empty for none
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
