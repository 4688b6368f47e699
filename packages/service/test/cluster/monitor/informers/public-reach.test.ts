/** From the status of a public node, through its metrics, to the words of `doctor` and the web page. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { publicDetailsIn, publicReachIn } from '@quorate/client'
import type { EmbeddedFeatures, PublicStatus } from '@quorate/ipfs'
import { createPublicReachInformer } from '../../../../src/cluster/monitor/informers/public-reach.ts'

const reached: PublicStatus = {
  state: 'reached',
  addresses: ['/ip4/44.0.0.1/tcp/4001'],
  privateNames: [],
  silentBootstrapNodes: [],
  silentRouters: [],
  announcing: { state: 'confirmed', detail: '' }
}

async function linesOf(status: Partial<PublicStatus>): Promise<string> {
  const embedded = { publicStatus: async () => ({ ...reached, ...status }) } as EmbeddedFeatures
  const metrics = await createPublicReachInformer({ embedded }, 1000).measure({ signal: new AbortController().signal })
  const valuesOf = (name: string) =>
    metrics.filter((one) => one.name === name).map(({ value }) => ({ peer: 'a', value }))
  return [...publicReachIn(valuesOf('public_reach')), ...publicDetailsIn(valuesOf('public_details'))]
    .map(({ text, advice, isUnknown }) => `${advice === '' ? (isUnknown ? 'unknown' : 'ok') : 'warning'} ${text}`)
    .join('\n')
}

describe('the state in the public network', () => {
  it('is ok only if strangers have connected and the DHT has the records', async () => {
    assert.match(await linesOf({ privateNames: ['a.lan'] }), /^ok [^\n]*$/)
    assert.match(await linesOf({ state: 'announced' }), /^unknown /)
    assert.match(await linesOf({ announcing: { state: 'pending', detail: '' } }), /^unknown /)
    assert.match(await linesOf({ announcing: { state: 'failing', detail: '' } }), /^warning fails to announce/)
    assert.match(await linesOf({ state: 'refusing' }), /^warning has refused/)
  })

  it('names the closed address, the private names, and the bootstrap nodes and routers that do not answer', async () => {
    const lines = await linesOf({
      state: 'no-address',
      closedAddress: '/ip4/44.0.0.1/tcp/4001',
      privateNames: ['a.lan'],
      silentBootstrapNodes: ['one', 'two'],
      silentRouters: ['three']
    })
    assert.match(lines, /no public address.*\n.*44\.0\.0\.1.*\n.*a\.lan\n.*nodes: one, two\n.*routers: three$/)
  })

  it('ignores details that are malformed', () => {
    const values = ['', 'null', '7', '{"routers":"x"}', '{"routers":[{}]}', '{"later":["x"]}']
    assert.deepEqual(publicDetailsIn(values.map((value) => ({ peer: 'a', value }))), [])
  })
})
