/** What a real server does not do on request. `test/e2e/backup/backup.e2e.ts` runs the suite of all targets on a real one. */

import assert from 'node:assert/strict'
import { createServer, type RequestListener } from 'node:http'
import { describe, it, type TestContext } from 'node:test'
import { parseLocation } from '../../src/targets/location.ts'
import type { TargetOptions } from '../../src/targets/options.ts'
import { S3Target } from '../../src/targets/s3/s3-target.ts'
import { credentials, listen } from '../support/mock-bucket.ts'
import { pathsOf, signal, textIn } from './target-suite.ts'

/** @param answers - one for each request. The last one repeats */
async function serve(t: TestContext, answers: RequestListener[], options: TargetOptions = {}): Promise<S3Target> {
  const server = createServer((request, response) =>
    (answers.length > 1 ? answers.shift() : answers[0])!(request, response)
  )
  const location = parseLocation(`s3:http://127.0.0.1:${await listen(t, server)}/b/p`)
  assert.ok(location.type === 's3')
  return new S3Target(location, { ...credentials, ...options })
}

const answer =
  (status: number, body: string, headers = {}): RequestListener =>
  (_, response) =>
    response.writeHead(status, headers).end(body)
const refuse = (status: number, code: string, more = '', headers = {}): RequestListener =>
  answer(status, `<Error><Code>${code}</Code>${more}</Error>`, headers)
const saying = (status: number, code: string, message: string): RequestListener =>
  refuse(status, code, `<Message>${message}</Message>`)
const stored = answer(200, '', { etag: '"1"' })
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
      [answer(502, '<!DOCTYPE html><html><body><hr>&nbsp;</body></html>'), /out of service \(502\)/],
      [answer(500, ''), /out of service \(500\)/],
      [saying(404, 'NoSuchBucket', 'a&b \x01'), /does not exist.*NoSuchBucket a&b/],
      [refuse(403, 'InvalidAccessKeyId', '<Message>the-id the-secret</Message>'), /credentials.* … …\)$/],
      [refuse(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'there' }), /in the region there, not here/],
      [
        refuse(403, 'AccessDenied', '', { date: new Date(Date.now() - 1e9).toUTCString() }),
        /clocks .* differ by \d+ minutes/
      ],
      [refuse(404, 'NoSuchBucket'), /the bucket does not exist/],
      [refuse(507, 'XMinioStorageFull'), /the bucket is full/],
      [saying(403, 'AccessDenied', 'Cannot download file, download bandwidth cap exceeded'), /cap on downloads/],
      [saying(403, 'AccessDenied', 'Cannot upload files, storage cap exceeded'), /the bucket is full/],
      [saying(429, 'SlowDown', 'The quota of requests is exceeded'), /overloaded/],
      [saying(403, 'AccessDenied', 'No right for arn:aws:s3:::quota'), /refuses the credentials/],
      [saying(403, 'AccessDenied', 'No right to perform kms:Decrypt'), /KMS key cannot be used/],
      [refuse(400, 'KMS.DisabledException'), /KMS key cannot be used/],
      [refuse(400, 'ExpiredToken'), /session token has expired/],
      [refuse(501, 'NotImplemented'), /refuses the request/],
      [
        refuse(
          403,
          'InvalidObjectState',
          '<StorageClass>INTELLIGENT_TIERING</StorageClass><AccessTier>ARCHIVE_ACCESS</AccessTier>'
        ),
        /in cold storage \(ARCHIVE_ACCESS\)\. Ask the S3 service to restore/
      ],
      [answer(404, 'no page'), /not that of an S3 server/]
    ]
    for (const [listener, message] of cases) {
      const target = await serve(t, [listener], { region: 'here', retryForMs: 0 })
      await assert.rejects(target.get('a', signal), { message })
    }
  })

  it('takes an error with the status 200 for an error', async (t) => {
    const late = (code: string) => answer(200, ` \n<?xml version="1.0"?>\n<Error><Code>${code}</Code></Error>`)
    const answers = [late('InternalError'), stored, late('SlowDown'), answer(200, 'whole'), late('Other')]
    const target = await serve(t, answers)
    await target.put('a', [], signal)
    assert.equal(await textIn(target, 'a'), 'whole')
    await assert.rejects(target.delete('a', signal), /refuses the request \(200 Other\)/)
  })

  it('writes again after a body was changed on its way, or Expect was refused', async (t) => {
    const noExpect: RequestListener = (request, response) =>
      request.resume().on('end', () => (request.headers.expect ? answer(417, '') : stored)(request, response))
    const target = await serve(t, [refuse(400, 'BadDigest'), refuse(400, 'BadDigest'), noExpect])
    await target.put('a', [Buffer.alloc(100_000)], signal)
  })

  it('names a retention that forbids a deletion', async (t) => {
    const target = await serve(t, [refuse(409, 'ObjectLockedByBucketPolicy')])
    await assert.rejects(target.delete('a', signal), { code: 'denied', message: /retention of the bucket forbids/ })
  })

  it('finds the region of the bucket', async (t) => {
    const regional: RequestListener = (request, response) =>
      request.headers.authorization?.includes('/there/s3/')
        ? response.end('found')
        : refuse(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'there' })(request, response)
    assert.equal(await textIn(await serve(t, [regional]), 'a'), 'found')
  })

  it('lists past an empty page, a page without IsTruncated, and one without a token', async (t) => {
    const byMarker: RequestListener = ({ url }, response) =>
      response.end(page(url?.includes('&marker=p%2Fb&') ? 'p/c' : 'p/wrong'))
    const target = await serve(t, [
      answer(200, `<ListBucketResult>${truncated}</ListBucketResult>`),
      answer(200, page('p/a', '<NextContinuationToken>b</NextContinuationToken>')),
      answer(200, page('p/b', '<IsTruncated>true</IsTruncated>')),
      byMarker
    ])
    assert.deepEqual(await pathsOf(target), ['a', 'b', 'c'])
  })

  it('lists keys with characters that XML forbids, and continues after the exact key', async (t) => {
    const next: RequestListener = ({ url }, response) =>
      response.end(page(url?.includes('&marker=p%2F%01%00%1B%EF%BF%BD1%3B%EF%BF%BF%0D%26&') ? 'p/z' : 'p/wrong'))
    const odd = page('p/&#x1;&#0;\x1b\ufffd1;&#xFFFF;&#13;&amp;', '<IsTruncated>true</IsTruncated>')
    const first = `\ufeff\n<?xml version="1.0"?>${odd.replace('>', ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/">')}`
    const target = await serve(t, [answer(200, first), next])
    assert.deepEqual(await pathsOf(target), ['\x01\0\x1b\ufffd1;\uffff\r&', 'z'])
  })

  it('does not take a file without a size for an empty one', async (t) => {
    const target = await serve(t, [answer(200, page('p/a').replace('<Size>1</Size>', ''))])
    await assert.rejects(pathsOf(target), /invalid entry for "p\/a"/)
  })

  it('reads all pages of a list, and refuses a part of one', async (t) => {
    const second: RequestListener = ({ url }, response) =>
      response.end(page(url?.endsWith('token=a%2B%2F%3D') ? 'p/b&amp;&#x41;' : 'p/wrong'))
    assert.deepEqual(await pathsOf(await serve(t, [answer(200, page('p/a', truncated)), second])), ['a', 'b&A'])
    for (const body of [
      '<html></html>',
      page(`p/${'\x01'.repeat(200_001)}`),
      page('p/a').slice(0, -5),
      page('p/a', truncated),
      page('p/a', '<IsTruncated>true</IsTruncated>')
    ])
      await assert.rejects(pathsOf(await serve(t, [answer(200, body)])), /not a whole list/)
  })
})
