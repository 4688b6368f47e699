/** Public nodes on loopback without bootstrap nodes, and HTTP servers for them. */

import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import type { IpfsConnector } from '../../../src/connector.ts'
import type { EmbeddedNodeInit } from '../../../src/embedded/init.ts'
import { createEmbeddedConnector } from '../../../src/embedded/thread/embedded-connector.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'

export async function publicNode(t: TestContext, init: Partial<EmbeddedNodeInit> = {}): Promise<IpfsConnector> {
  const folder = await temporaryFolder()
  const connector = createEmbeddedConnector({
    folder,
    network: 'public',
    bootstrapMultiaddrs: [],
    routers: [],
    listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0'],
    storageMaxBytes: 0,
    logger: quiet,
    ...init
  })
  t.after(async () => {
    await connector.stop()
    await rm(folder, { recursive: true, force: true })
  })
  await connector.start()
  return connector
}

export async function serve(t: TestContext, listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const served = { port, url: `http://127.0.0.1:${port}`, gateway: `/ip4/127.0.0.1/tcp/${port}/http`, connections: 0 }
  server.on('connection', () => served.connections++)
  return served
}
