/** Public nodes on loopback, without bootstrap nodes, and with routers and gateways of this test. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { buffer } from 'node:stream/consumers'
import { describe, it, type TestContext } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { createIPNSRecord, marshalIPNSRecord } from 'ipns'
import { WebSocket } from 'ws'
import type { IpfsConnector } from '../../../src/connector.ts'
import { AddressGuard } from '../../../src/embedded/transport/address-guard.ts'
import { randomBlock } from '../../blocks.ts'
import { publicNode, serve } from './public-fixtures.ts'

/** A router that names one provider for each address. */
async function routerOf(t: TestContext, addresses: readonly string[]): Promise<string> {
  const record = async (address: string) =>
    JSON.stringify({
      ID: peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString(),
      Addrs: ['nonsense', address]
    })
  const lines = ['not JSON', 'null', ...(await Promise.all(addresses.map(record)))]
  return (await serve(t, (_request, response) => response.end(lines.join('\n')))).url
}

/** Pins until the report of its providers matches all patterns. */
async function failedFetch(
  node: IpfsConnector,
  origins: readonly string[],
  patterns: readonly RegExp[]
): Promise<void> {
  const done = new AbortController()
  let last = ''
  const pin = node.pin(randomBlock().cid, {
    mode: 'direct',
    origins,
    signal: AbortSignal.any([done.signal, AbortSignal.timeout(30_000)]),
    onProgress: ({ providerReport = '' }) => {
      last = providerReport
      if (patterns.every((pattern) => pattern.test(providerReport))) done.abort()
    }
  })
  await assert.rejects(pin)
  assert.ok(done.signal.aborted, last)
}

describe('a public node', { timeout: 120_000 }, () => {
  it('pins from the gateway that follows thirty useless providers, and says why each kind fails', async (t) => {
    const block = randomBlock()
    const good = await serve(t, ({ url }, response) =>
      url?.includes(block.cid) ? response.end(block.bytes) : response.writeHead(404).end()
    )
    const wrong = await serve(t, (_request, response) => response.end('other bytes'))
    const large = await serve(t, (_request, response) => response.end(Buffer.alloc(3 * 1024 * 1024)))
    const useless = [...Array(15).fill(wrong.gateway), ...Array(14).fill('/ip4/127.0.0.1/udp/1/quic-v1'), large.gateway]
    const broken = await serve(t, (_request, response) => response.writeHead(500).end())
    const node = await publicNode(t, {
      routers: [await routerOf(t, [...useless, good.gateway]), broken.url],
      allowedNetworks: ['127.0.0.0/8']
    })
    await node.pin(block.cid, { mode: 'direct' })
    assert.deepEqual(Buffer.from(await node.getBlock(block.cid, { isLocal: true })), Buffer.from(block.bytes))
    await failedFetch(
      node,
      [],
      [
        /^31 providers found/,
        /and 13 more: sent bytes that do not match the CID/,
        /and 12 more: has no address for TCP/,
        /sent more than 2097152 bytes/,
        /does not have the block/,
        /router 127.0.0.1:\d+: answered with status 500/
      ]
    )
  })

  it('connects to no private address of a stranger, in any form, and follows no redirect to one', async (t) => {
    const inner = await serve(t, (_request, response) => response.end())
    const hosts = ['/ip4/127.0.0.1', '/dns4/localhost', '/dns/127.0.0.1', '/ip6/::ffff:7f00:1']
    const addresses = hosts.flatMap((host) =>
      ['', '/ws', '/tls/ws', '/http', '/https'].map((end) => `${host}/tcp/${inner.port}${end}`)
    )
    const redirecting = await serve(t, (_request, response) =>
      response.writeHead(302, { location: `http://localhost:${inner.port}/` }).end()
    )
    const node = await publicNode(t, { routers: [await routerOf(t, addresses)] })
    await failedFetch(
      node,
      [redirecting.gateway],
      [/^21 providers found; [^;]* and 19 more: has a private address[^;]*$/]
    )
    assert.ok(redirecting.connections > 0)
    assert.equal(inner.connections, 0)
  })

  it('takes the origins of a fetch for addresses of a stranger', async (t) => {
    const block = randomBlock()
    const origin = await serve(t, (_request, response) => response.end(block.bytes))
    const id = peerIdFromPrivateKey(await generateKeyPair('Ed25519'))
    const origins = [origin.gateway, `/ip4/127.0.0.1/tcp/${origin.port}/p2p/${id}`]
    const fetchAt = async (node: IpfsConnector, timeoutMs: number): Promise<Uint8Array> => {
      const fetch = await node.openFetch!({ cid: block.cid, mode: 'direct' }, origins)
      return await fetch.getBlock(block.cid, { signal: AbortSignal.timeout(timeoutMs) }).finally(() => fetch.release())
    }
    await assert.rejects(fetchAt(await publicNode(t), 1500))
    assert.equal(origin.connections, 0)
    const fetched = await fetchAt(await publicNode(t, { allowedNetworks: ['127.0.0.0/8'] }), 30_000)
    assert.deepEqual(Buffer.from(fetched), Buffer.from(block.bytes))
  })

  it('pins from an origin on loopback over WebSockets, whose listener survives a message that is too long', async (t) => {
    const [origin, node] = await Promise.all([
      publicNode(t, { listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0/ws'] }),
      publicNode(t)
    ])
    const { addresses } = await origin.id()
    const socket = new WebSocket(`ws://127.0.0.1:${addresses[0]!.split('/')[4]}`).on('error', () => undefined)
    await once(socket, 'open')
    socket.send(Buffer.alloc(2 * 1024 * 1024))
    await new Promise((resolve) => socket.on('close', resolve))
    const block = randomBlock(2_000_000)
    await origin.putBlocks(ReadableStream.from([block]), { isPublic: true })
    await node.pin(block.cid, { mode: 'direct', origins: addresses })
    assert.equal(await node.pinLsCid(block.cid), 'direct')
  })

  it('puts an IPNS record at a router, and gets it back only for its own name', async (t) => {
    let stored: Buffer | undefined
    const router = await serve(t, (request, response) => {
      void buffer(request).then((body) => {
        if (request.method === 'PUT') stored = body
        response.writeHead(200, { 'content-type': 'application/vnd.ipfs.ipns-record' }).end(stored)
      })
    })
    const node = await publicNode(t, { routers: [router.url] })
    const key = await generateKeyPair('Ed25519')
    const name = peerIdFromPrivateKey(key)
    const other = peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString()
    const record = new Uint8Array(
      marshalIPNSRecord(await createIPNSRecord(key, `/ipfs/${randomBlock().cid}`, 1, 3_600_000))
    )
    await assert.rejects(node.putNameRecord!(other, record), /is invalid/)
    await node.putNameRecord!(name.toString(), record)
    assert.deepEqual(await node.getNameRecords!(name.toCID().toString()), [record])
    assert.deepEqual(await node.getNameRecords!(other), [])
    await assert.rejects(node.getNameRecords!('blog'), /"blog" is not the key/)
  })
})

describe('AddressGuard', () => {
  it('lets strangers name only public and allowed addresses, and origins all but link-local ones', () => {
    const guard = new AddressGuard(['10.1.0.0/16'])
    const inner = [
      '0.0.0.0',
      '10.2.0.1',
      '100.64.0.1',
      '224.0.0.1',
      '::',
      '::1',
      '::7f00:1',
      '::ffff:192.168.0.1',
      'fd00::1',
      '64:ff9b::a00:1',
      '2002:a00:1::'
    ]
    const linkLocal = ['169.254.1.1', '::ffff:169.254.1.1', 'fe80::1']
    const open = ['11.0.0.1', '::ffff:11.0.0.1', '64:ff9b::b00:1', '2a00::1', '10.1.2.3']
    const all = [...inner, ...linkLocal, ...open]
    assert.deepEqual(
      all.filter((ip) => guard.allows(ip, 'stranger')),
      open
    )
    assert.deepEqual(
      all.filter((ip) => guard.allows(ip, 'origin')),
      [...inner, ...open]
    )
  })
})
