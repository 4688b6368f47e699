import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { it } from 'node:test'
import { credentials, listen, MockBucket } from '../../../../backup/test/support/mock-bucket.ts'
import { startProxy } from '../../../../backup/test/support/test-proxy.ts'
import { defaultDocument } from '../../../../config/src/document.ts'
import { readDocument } from '../../../../config/src/load.ts'
import { runInProcess } from '../../../src/features/backups/scheduled/run-in-process.ts'

it("sends a scheduled run to its bucket through the daemon's proxy, and to the API directly", async (t) => {
  const port = await listen(t, createServer(new MockBucket().listener))
  const proxy = await startProxy(t, port)
  let apiRequests = 0
  const refusing = createServer((_, response) => {
    apiRequests++
    response.writeHead(400).end()
  })
  const api = { multiaddr: `/ip4/127.0.0.1/tcp/${await listen(t, refusing)}`, basicAuth: 'a:b' }
  const endpoint = `http://127.0.0.1:${port}`
  const backup = {
    target: 's3://bucket/prefix',
    unencrypted: true,
    s3_endpoint: endpoint,
    s3_access_key_id: credentials.accessKeyId,
    s3_secret_access_key: credentials.secretAccessKey
  }
  const section = readDocument({ ...defaultDocument({ kind: 'embedded' }), backup }, '/peer', {}, 'service.json')
    .backup!
  Object.assign(process.env, { http_proxy: proxy.url, no_proxy: 'other.test' })
  const byDefault = { section: { ...section, unencrypted: false }, api, hasBackups: false }
  const { failure } = await runInProcess(byDefault, () => undefined, t.signal)
  assert.match(failure?.message ?? '', /^<target> is a new target .*backup\.unencrypted/)
  await runInProcess({ section, api, hasBackups: false }, () => undefined, t.signal)
  assert.ok(apiRequests > 0)
  assert.deepEqual(new Set(proxy.seen.map((line) => new URL(line.split(' ')[1]!).origin)), new Set([endpoint]))
})
