/** The shares of the memory budget for uploads and answers, on a real HTTP server. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { it, type TestContext } from 'node:test'
import { until } from '../../service/test/cluster/consensus/fakes.ts'
import { linkShare, RequestBudget } from '../src/request-budget.ts'

const MIB = 1024 * 1024

/** @returns a function that begins a request whose client reads nothing */
async function serve(t: TestContext) {
  const [budget, server] = [new RequestBudget(), createServer()]
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return async (name: string | undefined) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined)
    socket.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
    t.after(() => socket.destroy())
    const [, response] = (await once(server, 'request')) as [unknown, ServerResponse]
    budget.begin(name, response)
    return { response, share: linkShare(response.req, t.signal)! }
  }
}

it('gives an owner half of what is free, and serves a small one when all is taken', async (t) => {
  const begin = await serve(t)
  const first = await begin('first')
  assert.throws(() => first.share.hold(128 * MIB, t.signal), { code: 'too-large' })
  await first.share.hold(127 * MIB, t.signal)
  const { share } = await begin('first')
  assert.throws(() => share.hold(MIB, t.signal), { code: 'rate-limited', message: /for first/ })
  for (const megabytes of [63, 31, 15, 11])
    await (await begin(`with ${megabytes}`)).share.hold(megabytes * MIB, t.signal)
  const last = await begin('last')
  assert.equal(last.share.reserve('fastUpload', t.signal), undefined)
  assert.throws(() => last.share.hold(10 * MIB, t.signal), { code: 'rate-limited' })
})

it('lets a list wait until another one has ended, or until it is aborted', async (t) => {
  const begin = await serve(t)
  const running: ServerResponse[] = []
  for (;;) {
    const { response, share } = await begin('blog')
    const waiting = share.reserve('list', t.signal)
    running.push(response)
    if (waiting === undefined) continue
    assert.equal(running.length, 9)
    await assert.rejects((await begin('blog')).share.reserve('list', AbortSignal.abort())!, { name: 'AbortError' })
    running[0]!.destroy()
    return await waiting
  }
})

it('lets the largest upload of the operators pass the budget, while their others wait', async (t) => {
  const begin = await serve(t)
  const [large, small] = [await begin(undefined), await begin(undefined)]
  assert.equal(large.share.hold(400 * MIB, t.signal), undefined)
  const waiting = small.share.hold(MIB, t.signal)
  assert.notEqual(waiting, undefined)
  await (await begin('blog')).share.hold(60 * MIB, t.signal)
  large.response.destroy()
  await waiting
})

it('closes the largest unread answers of an owner that is past its share', async (t) => {
  const begin = await serve(t)
  const [large, small, other] = [await begin('blog'), await begin('blog'), await begin('other')]
  const bytes = Buffer.alloc(30 * MIB)
  large.response.write(bytes)
  for (const { response } of [small, other]) response.write(bytes.subarray(0, 12 * MIB))
  await until(() => large.response.destroyed)
  assert.deepEqual([small.response.destroyed, other.response.destroyed], [false, false])
})
