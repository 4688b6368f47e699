/** `POST /pins`: reading lines, and answering them while the client sends. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { connect } from 'node:net'
import { describe, it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { defaultPinOptions, type PinRequest } from '@quorate/client/api'
import { ApiServer, cidV0, cidV1, collect } from './api-server.ts'

const headers = { 'Content-Type': 'application/x-ndjson' }

describe('POST /pins', () => {
  it('answers each line by its number, whatever is wrong with it', async () => {
    const seen: PinRequest[] = []
    await using server = await ApiServer.start({
      pinMany: async function* (lines) {
        for await (const some of lines) {
          yield some.map(({ line, request }) => {
            if (request instanceof Error) return { line, cid: '', error: request.message }
            seen.push(request)
            return { line, cid: request.cid, error: '' }
          })
        }
      }
    })
    const lines = [
      `{"cid":"${cidV0}","name":"a","metadata":{"k":"v"},"type":"pin","allocations":["x"],"pin_update":"${cidV1}","timestamp":"?"}`,
      '',
      '{"cid":"nonsense"}',
      'no JSON',
      `{"cid":"${cidV0}","mode":"sideways"}`,
      `{"cid":"${cidV0}","type":"shard-pin"}`,
      '{}',
      `{"cid":"${cidV0}","expire_in":"72h"}`,
      `{"cid":"${cidV1}"}`
    ]
    const answer = await server.ask('POST', '/pins', { headers, body: lines.join('\n') })
    assert.equal(answer.status, 200)
    assert.deepEqual(answer.trailers, { 'x-stream-error': '' })
    const answers = answer.body
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { line: number; cid: string; error?: string })
    assert.deepEqual(
      answers.map(({ line, cid, error }) => [line, cid, error === undefined]),
      [
        [1, cidV0, true],
        [3, '', false],
        [4, '', false],
        [5, '', false],
        [6, '', false],
        [7, '', false],
        [8, '', false],
        [9, cidV1, true]
      ]
    )
    assert.match(answers[1]!.error!, /nonsense/)
    assert.match(answers[3]!.error!, /"sideways" is neither "recursive" nor "direct"/)
    assert.equal(answers[6]!.error, 'cannot decode pin.expire_in: a pin has no such field')
    assert.deepEqual(seen, [
      { cid: cidV0, options: { ...defaultPinOptions, name: 'a', metadata: { k: 'v' } } },
      { cid: cidV1, options: defaultPinOptions, stated: [] }
    ])
  })

  it('answers a line while the request is not complete', async () => {
    await using server = await ApiServer.start()
    const request = httpRequest({ host: '127.0.0.1', port: server.port, method: 'POST', path: '/pins', headers })
    request.write(`{"cid":"${cidV0}"}\n`)
    const [response] = await once(request, 'response')
    const [chunk] = await once(response, 'data')
    assert.equal(String(chunk), `{"line":1,"cid":"${cidV0}"}\n`)
    request.end()
    response.resume()
    await once(response, 'end')
  })

  it('is called by the client with objects and with lines', async () => {
    await using server = await ApiServer.start()
    const pins = [{ cid: cidV0, name: 'a', replicationFactorMin: 2 }, `{"cid":"${cidV1}"}`]
    assert.deepEqual(await collect(server.client().pinMany(pins)), [
      { line: 1, cid: cidV0, error: '' },
      { line: 2, cid: cidV1, error: '' }
    ])
    assert.deepEqual(await collect(server.client().pinMany([])), [])
  })

  it('refuses another type of content, and a line that is too long', async () => {
    await using server = await ApiServer.start()
    const form = await server.ask('POST', '/pins', { body: 'x', headers: { 'Content-Type': 'text/plain' } })
    assert.equal(form.status, 400)
    assert.match(form.body, /Content-Type isn't application\/x-ndjson: text\/plain/)
    const long = await server.ask('POST', '/pins', { headers, body: `{}\n${'x'.repeat(600_000)}` })
    assert.equal(long.status, 200)
    assert.match(long.trailers['x-stream-error'] ?? '', /cannot read line 2: .*longer than 524288 bytes/)
  })

  it('stops reading when the client does not read the answers', async () => {
    let read = 0
    await using server = await ApiServer.start({
      pinMany: async function* (lines) {
        for await (const some of lines) {
          read += some.length
          // Together they are larger than all buffers on the way.
          yield some.map(({ line }) => ({ line, cid: cidV0, error: 'x'.repeat(2_000) }))
        }
      }
    })
    const sent = 20_000
    const body = `{"cid":"${cidV0}"}\n`.repeat(sent)
    const socket = connect(server.port, '127.0.0.1')
    socket.pause()
    socket.write(
      `POST /pins HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\nContent-Length: ${body.length}\r\n\r\n${body}`
    )
    for (let before = -1; before < read; ) {
      before = read
      await setTimeout(200)
    }
    assert.ok(read < sent, 'it has read all lines')
    socket.resume()
    while (read < sent) await setTimeout(10)
    socket.destroy()
  })
})
