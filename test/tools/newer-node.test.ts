/** The check of `npm run release` for a newer Node.js, with the real npm and a registry on loopback. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it, type TestContext } from 'node:test'
import { checkNode } from '../../packages/quorate/newer-node.ts'

async function useRegistry(t: TestContext, answer: RequestListener): Promise<void> {
  const server = createServer(answer).listen(0, '127.0.0.1')
  await once(server, 'listening')
  process.env.npm_config_registry = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  process.env.npm_config_noproxy = '127.0.0.1'
  t.after(() => server.close().closeAllConnections())
}

it('warns of the newest version in the same major line, for each package that has one', async (t) => {
  const published: Record<string, string[]> = {
    ahead: ['24.9.0', '24.100.0', '24.25.1', '24.101.0-rc.1', '25.0.0'],
    level: ['24.9.0', '24.24.0', '26.1.0']
  }
  await useRegistry(t, ({ url }, response) => {
    const name = url!.slice(1)
    const versions = Object.fromEntries(published[name]!.map((version) => [version, { name, version }]))
    response.end(JSON.stringify({ name, versions, 'dist-tags': { latest: published[name]!.at(-1) } }))
  })
  const { isComplete, warnings } = await checkNode('24.24.0', ['level', 'ahead'], t.signal)
  assert.deepEqual([isComplete, warnings.length], [true, 1])
  assert.match(warnings[0]!, /bundles Node\.js 24\.24\.0, but ahead has 24\.100\.0,/)
})

it('says that it could not check if the registry fails or hangs', async (t) => {
  const timeout = new AbortController()
  await useRegistry(t, ({ url }, response) => (url === '/fails' ? response.writeHead(503).end() : timeout.abort()))
  for (const name of ['fails', 'hangs']) {
    const { isComplete, warnings } = await checkNode('24.24.0', [name], timeout.signal)
    assert.equal(isComplete, false)
    assert.match(warnings.join(), new RegExp(`^could not check .* ${name}$`))
  }
  assert.ok(timeout.signal.aborted)
})
