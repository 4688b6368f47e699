import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { streamPair } from '@libp2p/utils'
import { PeerHttp } from '../../../src/features/datacenters/peer-http.ts'

it('fails a request whose stream is reset before the dial returns', async () => {
  const [stream] = await streamPair()
  stream.abort(new Error('this peer may not ask'))
  const http = new PeerHttp({ dialProtocol: async () => stream } as never)
  const peer = peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString()
  const asked = { method: 'GET', target: '/id', headers: {}, signal: AbortSignal.timeout(5_000) }
  await assert.rejects(http.request(peer, asked), { name: 'NotSentError' })
})
