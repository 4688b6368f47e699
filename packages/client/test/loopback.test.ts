import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { it } from 'node:test'
import { createClient } from '@quorate/client'

it('reaches a peer on loopback directly, although Node is told to use a proxy', async (t) => {
  const targets: unknown[] = []
  const server = http.createServer(({ url }, response) => {
    targets.push(url)
    response.end('{"version":"1"}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  t.after(http.setGlobalProxyFromEnv({ HTTP_PROXY: `http://127.0.0.1:${port}` }))
  await createClient({ multiaddr: `/ip4/127.0.0.1/tcp/${port}` }).version()
  // A request to a proxy has the whole URL.
  assert.deepEqual(targets, ['/version'])
})
