/** The client of AutoNAT against scripted servers on loopback. The DHT lab has real ones. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { lpStream } from '@libp2p/utils'
import { MalformedError } from '@quorate/base'
import * as fc from 'fast-check'
import { AUTONAT_V1, AUTONAT_V2, AutoNat, DIAL_BACK, lastValues } from '../../../src/embedded/reach/autonat.ts'
import { startHost } from './hosts.ts'

const answers = {
  v1Ok: '08011a020800',
  v1Failed: '08011a020864',
  v1Refused: '08011a020865',
  v2Ok: '120608c80118c801',
  v2Failed: '120508c8011864',
  v2Wants30000Bytes: '1a0410b0ea01',
  v2WantsTwoMegabytes: '1a051080808001'
}

interface Script {
  readonly dials?: 'anew' | 'on the same connection'
  readonly wantsData?: string
  readonly answer: string
}

async function ask(t: TestContext, protocol: string, { dials, wantsData, answer }: Script) {
  const [client, server, dialer] = [await startHost(t), await startHost(t), await startHost(t)]
  let arrivals = 0
  const arrived = Promise.withResolvers<void>()
  client.addEventListener('connection:open', ({ detail }) => {
    if (detail.direction === 'outbound') return
    arrivals++
    arrived.resolve()
  })
  const autoNat = new AutoNat(client, () => arrivals)
  await autoNat.start()
  assert.deepEqual(
    client.getProtocols().filter((one) => one.includes('autonat')),
    [DIAL_BACK]
  )
  await server.handle(protocol, async (stream, connection) => {
    const messages = lpStream(stream)
    const request = (await messages.read()).subarray()
    if (wantsData !== undefined) {
      await messages.write(Buffer.from(wantsData, 'hex'))
      for (let bytes = 0; bytes < 30_000; ) bytes += (await messages.read()).byteLength
    }
    const back = dials === 'anew' ? await dialer.dial(client.getMultiaddrs()) : connection
    if (dials === 'anew') await arrived.promise
    if (dials !== undefined && protocol === AUTONAT_V2) {
      const nonces = lpStream(await back.newStream(DIAL_BACK))
      await nonces.write(Buffer.concat([Uint8Array.of(0x09), request.subarray(-8)]))
      await nonces.read().catch(() => undefined)
    }
    await messages.write(Buffer.from(answer, 'hex'))
  })
  return await autoNat.ask(await client.dial(server.getMultiaddrs()), protocol, client.getMultiaddrs()[0]!, t.signal)
}

describe('the client of AutoNAT', { timeout: 60_000 }, () => {
  const cases: readonly (readonly [string, string, Script, string])[] = [
    ['a server that dials', AUTONAT_V1, { dials: 'anew', answer: answers.v1Ok }, 'open'],
    ['a server that only claims to', AUTONAT_V1, { answer: answers.v1Ok }, 'unknown'],
    ['a failed dial', AUTONAT_V1, { answer: answers.v1Failed }, 'closed'],
    ['a refusal', AUTONAT_V1, { answer: answers.v1Refused }, 'unknown'],
    ['a malformed answer', AUTONAT_V1, { answer: '1aff' }, 'unknown'],
    [
      'a server that dials',
      AUTONAT_V2,
      { dials: 'anew', wantsData: answers.v2Wants30000Bytes, answer: answers.v2Ok },
      'open'
    ],
    ['a server that only claims to', AUTONAT_V2, { answer: answers.v2Ok }, 'unknown'],
    ['a nonce without a dial', AUTONAT_V2, { dials: 'on the same connection', answer: answers.v2Ok }, 'unknown'],
    ['a failed dial', AUTONAT_V2, { answer: answers.v2Failed }, 'closed'],
    [
      'a demand for too much data',
      AUTONAT_V2,
      { dials: 'anew', wantsData: answers.v2WantsTwoMegabytes, answer: answers.v2Ok },
      'unknown'
    ]
  ]
  for (const [name, protocol, script, expected] of cases)
    it(`says ${expected} for ${name} (${protocol})`, async (t) =>
      assert.equal(await ask(t, protocol, script), expected))

  it('reads any bytes as fields, or refuses them as malformed', async () => {
    const check = (bytes: Uint8Array): void => {
      try {
        assert.ok(lastValues(bytes).size <= bytes.length / 2)
      } catch (error) {
        assert.ok(error instanceof MalformedError)
      }
    }
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 24 }), check), { numRuns: 1000 })
  })
})
