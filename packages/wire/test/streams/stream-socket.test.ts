import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { it } from 'node:test'
import { StreamSocket } from '../../src/index.ts'
import { createHost, introduce } from '../support/host.ts'

const PROTOCOL = '/test/socket/1'
/** More than the largest window of a stream and the buffer of the receiver. */
const SENT_BYTES = 64 * 1024 * 1024

it('a socket over libp2p makes the sender wait for a slow reader', async () => {
  await using a = await createHost()
  await using b = await createHost()
  await introduce(a, b)
  let bytes = 0
  let writes = 0
  const slow = new Writable({
    write(chunk: Uint8Array, _encoding, done) {
      bytes += chunk.byteLength
      // Long enough for the sender to send everything, if it did not wait.
      setTimeout(done, writes++ < 5 ? 300 : 0)
    }
  })
  const received = Promise.withResolvers<void>()
  await b.libp2p.handle(PROTOCOL, (stream) => {
    pipeline(new StreamSocket(stream, a.id), slow).then(received.resolve, received.reject)
  })
  const stream = await a.libp2p.dialProtocol(b.libp2p.peerId, PROTOCOL)
  stream.maxWriteBufferLength = SENT_BYTES
  // In parts, so that some of them arrive while the reader is paused.
  const part = Buffer.alloc(SENT_BYTES / 1024)
  for (let sent = 0; sent < SENT_BYTES; sent += part.length) {
    stream.send(part)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await Promise.all([received.promise, stream.close()])
  assert.equal(bytes, SENT_BYTES)
})
