import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import { NarrowLinks } from '../../../src/cluster/network/narrow-links.ts'
import { until } from '../consensus/fakes.ts'
import { openHost } from '../rpc/hosts.ts'

it('the test of a healthy link closes its connections, but not under other streams', async (t) => {
  await using near = await openHost()
  await using far = await openHost()
  const first = await near.libp2p.dial(multiaddr(far.address))
  const links = new NarrowLinks(near.libp2p, () => true)
  t.after(() => links.stop())
  const opening = Promise.withResolvers<Stream>()
  near.libp2p.addEventListener(
    'connection:open',
    () => opening.resolve(near.libp2p.dialProtocol(first.remotePeer, '/ipfs/ping/1.0.0')),
    { once: true }
  )
  for (let round = 0; round < 3; round++) assert.equal(await links.check(first.remotePeer.toString(), t.signal), false)

  const stream = await opening.promise
  assert.ok(!first.streams.includes(stream), 'the stream uses the connection of the first test')
  await until(() => near.libp2p.getConnections().length <= 2)
  const bytes = byteStream(stream)
  await bytes.write(new Uint8Array(32))
  await bytes.read({ bytes: 32, signal: t.signal })

  stream.abort(new Error('the stream is not needed any more'))
  await until(() => near.libp2p.getConnections().length === 1)
  assert.equal(first.status, 'open')
})
