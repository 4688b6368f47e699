/** Starts libp2p hosts on loopback addresses, for the tests of this package. */

import type { TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p, type Libp2p, type Libp2pOptions } from 'libp2p'
import { boundedYamux } from '../../src/library-patches/bounded-yamux.ts'

export interface TestHost extends AsyncDisposable {
  readonly libp2p: Libp2p
  readonly id: string
}

/** Starts a host on a free port. It accepts many connections from one address, because all tests use the loopback address. */
const start = (options: Libp2pOptions = {}): Promise<Libp2p> =>
  createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [boundedYamux(yamux())],
    connectionManager: { inboundConnectionThreshold: 1000, maxIncomingPendingConnections: 100 },
    connectionMonitor: { enabled: false },
    ...options
  })

/** Starts a host that stops after the test. */
export async function openHost(context: TestContext, options?: Libp2pOptions): Promise<Libp2p> {
  const libp2p = await start(options)
  context.after(() => libp2p.stop())
  return libp2p
}

export async function createHost(): Promise<TestHost> {
  const libp2p = await start()
  return {
    libp2p,
    id: libp2p.peerId.toString(),
    async [Symbol.asyncDispose]() {
      await libp2p.stop()
    }
  }
}

/** Tells each host the addresses of the others. */
export async function introduce(...hosts: readonly TestHost[]): Promise<void> {
  for (const host of hosts) {
    for (const other of hosts) {
      if (host === other) continue
      await host.libp2p.peerStore.merge(other.libp2p.peerId, { multiaddrs: other.libp2p.getMultiaddrs() })
    }
  }
}

/** Resolves once `condition` holds. Checks it at every turn of the timers. */
export async function until(what: string, condition: () => boolean, timeoutMs = 10_000): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`waited ${timeoutMs} ms in vain until ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}
