/** Tests that other nodes can request blocks on one stream as long as they are connected, as Kubo does. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import { randomBlock, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from '../store/churn.ts'

const BITSWAP = '/ipfs/bitswap/1.2.0'

const field = (tag: number, bytes: readonly number[]): number[] => [tag, bytes.length, ...bytes]

/** A message that asks whether the node has a block, with its length before it. */
function question(cid: string): Uint8Array {
  const wantHave = [0x20, 1]
  const entry = [...field(0x0a, [...CID.parse(cid).bytes]), ...wantHave]
  const message = field(0x0a, field(0x0a, entry))
  return Uint8Array.of(message.length, ...message)
}

describe('a stream with requests for blocks', { timeout: 20_000 }, () => {
  it('is still read after a pause', async (t) => {
    const folder = await temporaryFolder()
    const node = await startNode(folder)
    const other = await createLibp2p({
      transports: [tcp()],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()],
      services: { identify: identify() }
    })
    t.after(async () => {
      await Promise.all([other.stop(), node.stop()])
      await rm(folder, { recursive: true, force: true })
    })
    const blocks = [randomBlock(), randomBlock()] as const
    await node.uploads.put(streamOf(blocks), 1, new AbortController().signal, { isPublic: true })
    let answered = Promise.withResolvers<void>()
    await other.handle(BITSWAP, () => answered.resolve())
    await other.dial(multiaddr(node.id().addresses[0]))
    await node.network.connectSwarm([`/p2p/${other.peerId}`], t.signal)

    // The test decides when the time limits of the library end.
    const limits: AbortController[] = []
    t.mock.method(AbortSignal, 'timeout', () => {
      limits.push(new AbortController())
      return limits.at(-1)!.signal
    })
    const stream = await other.dialProtocol(multiaddr(node.id().addresses[0]), BITSWAP)
    stream.send(question(blocks[0].cid))
    await answered.promise

    for (const limit of limits) limit.abort()
    answered = Promise.withResolvers()
    stream.send(question(blocks[1].cid))
    await answered.promise
    assert.equal(stream.status, 'open')
  })
})
