/** What a real server does not do on request. `test/e2e/backup.e2e.ts` runs the suite of all targets on a real one. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import { parseLocation } from '../../src/targets/location.ts'
import type { TargetOptions } from '../../src/targets/options.ts'
import { S3Target } from '../../src/targets/s3/s3-target.ts'
import { pathsOf, signal, textIn } from './target-suite.ts'

/** @param answers - one for each request. The last one repeats */
async function serve(t: TestContext, answers: RequestListener[], options: TargetOptions = {}): Promise<S3Target> {
  const server = createServer((request, response) =>
    (answers.length > 1 ? answers.shift() : answers[0])!(request, response)
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const location = parseLocation(`s3:http://127.0.0.1:${(server.address() as AddressInfo).port}/b/p`)
  assert.ok(location.type === 's3')
  return new S3Target(location, { accessKeyId: 'the-id', secretAccessKey: 'the-secret', ...options })
}

const answer =
  (status: number, body: string, headers = {}): RequestListener =>
  (_, response) =>
    response.writeHead(status, headers).end(body)
const refuse = (status: number, code: string, more = '', headers = {}): RequestListener =>
  answer(status, `<Error><Code>${code}</Code>${more}</Error>`, headers)
const page = (key: string, more = ''): string =>
  `<ListBucketResult>${more}<Contents><Key>${key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>`
const truncated = '<IsTruncated>true</IsTruncated><NextContinuationToken>a+/=</NextContinuationToken>'

describe('a bucket as a target', () => {
  it('tries again after SlowDown, a reset and half an answer', async (t) => {
    const half: RequestListener = (request, response) =>
      response.writeHead(200, { 'content-length': 9 }).write('wh', () => request.socket.destroy())
    const warnings: string[] = []
    const answers: RequestListener[] = [
      refuse(503, 'SlowDown'),
      ({ socket }) => socket.destroy(),
      half,
      answer(200, 'whole')
    ]
    const target = await serve(t, answers, { onRetry: (message) => warnings.push(message) })
    assert.equal(await textIn(target, 'a'), 'whole')
    assert.match(warnings.join(), /^cannot read a from .* closed the connection. Trying again$/)
  })

  it('ends at a silence, and at an abort', async (t) => {
    const silent = await serve(t, [() => undefined], { silenceMs: 20, retryForMs: 0 })
    await assert.rejects(silent.get('a', signal), /silent for 0.02 s/)
    const controller = new AbortController()
    const target = await serve(t, [() => controller.abort(new Error('stop'))])
    await assert.rejects(target.get('a', controller.signal), { message: 'stop' })
  })

  it('explains each refusal without a secret', async (t) => {
    const cases: [RequestListener, RegExp][] = [
      [answer(503, '<html>'), /overloaded or out of service \(503\)/],
      [refuse(403, 'InvalidAccessKeyId', '<Message>the-id the-secret</Message>'), /credentials.* … …\)$/],
      [refuse(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'there' }), /in the region there, not here/],
      [
        refuse(403, 'AccessDenied', '', { date: new Date(Date.now() - 1e9).toUTCString() }),
        /clocks .* differ by \d+ minutes/
      ],
      [refuse(404, 'NoSuchBucket'), /the bucket does not exist/],
      [refuse(507, 'XMinioStorageFull'), /the bucket is full/],
      [answer(404, 'no page'), /not that of an S3 server/]
    ]
    for (const [listener, message] of cases) {
      const target = await serve(t, [listener], { region: 'here', retryForMs: 0 })
      await assert.rejects(target.get('a', signal), { message })
    }
  })

  it('reads all pages of a list, and refuses a part of one', async (t) => {
    const second: RequestListener = ({ url }, response) =>
      response.end(page(url?.endsWith('token=a%2B%2F%3D') ? 'p/b&amp;&#x41;' : 'p/wrong'))
    assert.deepEqual(await pathsOf(await serve(t, [answer(200, page('p/a', truncated)), second])), ['a', 'b&A'])
    for (const body of ['<html></html>', page('p/a').slice(0, -5), page('p/a', truncated)])
      await assert.rejects(pathsOf(await serve(t, [answer(200, body)])), /not a whole list/)
  })
})
