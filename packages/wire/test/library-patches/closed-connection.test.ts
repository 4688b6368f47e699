import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { multiaddrConnectionPair } from '@libp2p/utils'
import { yamux } from '@libp2p/yamux'
import { boundedYamux } from '../../src/library-patches/bounded-yamux.ts'

it('drops a window update that yamux sends after its connection has closed', async () => {
  const [connection] = multiaddrConnectionPair()
  const muxer = boundedYamux(yamux())().createStreamMuxer(connection) as unknown as { send(frame: Uint8Array): boolean }
  connection.abort(new Error('closed'))
  await turn()
  const frameOf = (type: number): Uint8Array => Uint8Array.of(0, type, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0)
  assert.equal(muxer.send(frameOf(1)), false)
  assert.throws(() => muxer.send(frameOf(0)), { name: 'StreamStateError' })
})
