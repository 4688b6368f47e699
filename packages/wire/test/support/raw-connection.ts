/** An encrypted connection on which a test writes the frames of yamux itself. Used by `test/attacks/yamux.e2e.ts`. */

import type { TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import type { MessageStream } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { tls } from '../../src/tls/tls.ts'

export type RawConnection = MessageStream

/** The connection is closed after the test. */
export async function dialRaw(
  address: string,
  context: TestContext,
  encryption: 'noise' | 'tls'
): Promise<RawConnection> {
  const connected = Promise.withResolvers<MessageStream>()
  const factory = yamux({ enableKeepAlive: false })()
  const create = factory.createStreamMuxer.bind(factory)
  factory.createStreamMuxer = (connection) => {
    connected.resolve(connection)
    return Object.assign(create(connection), { onData: () => undefined })
  }
  const host = await createLibp2p({
    transports: [tcp()],
    connectionEncrypters: [encryption === 'tls' ? tls() : noise()],
    streamMuxers: [() => factory],
    connectionMonitor: { enabled: false }
  })
  context.after(() => host.stop())
  await host.dial(multiaddr(address))
  return await connected.promise
}
