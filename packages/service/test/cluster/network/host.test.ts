import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { describe, it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { errorMessage } from '@quorate/base'
import { withoutPeerId } from '@quorate/wire/hosts'
import { openHost } from '../rpc/hosts.ts'

describe('a host of the cluster network', () => {
  it('says in one line why it cannot listen', async () => {
    await using first = await openHost()
    const listen = first.address.replace(/\/p2p\/.*/, '')
    await assert.rejects(openHost({ listenMultiaddrs: [listen] }), (error: Error) =>
      /^Cannot open the cluster network on \S+: listen EADDRINUSE: address already in use 127\.0\.0\.1:\d+$/.test(
        error.message
      )
    )
  })

  it('does not announce the addresses that the operator has excluded', async () => {
    const announceMultiaddrs = [
      '/ip4/10.1.2.3/tcp/1',
      '/ip4/11.0.0.1/tcp/1',
      '/ip4/11.0.0.1/tcp/2',
      '/ip6/fd00::1/tcp/1',
      '/dns4/a.example/tcp/1'
    ]
    const noAnnounceMultiaddrs = ['/ip4/10.0.0.0/ipcidr/8', '/ip4/11.0.0.1/tcp/1', '/ip6/fc00::/ipcidr/7']
    await using host = await openHost({ announceMultiaddrs, noAnnounceMultiaddrs })
    assert.deepEqual(host.libp2p.getMultiaddrs().map(withoutPeerId), ['/ip4/11.0.0.1/tcp/2', '/dns4/a.example/tcp/1'])
  })

  it('reaches a peer whose first address never answers', async (t) => {
    await using host = await openHost()
    await using other = await openHost()
    const attempt = new AbortController()
    const silent = createServer((socket) => {
      t.after(() => socket.destroy())
      attempt.abort()
    })
    t.after(() => silent.close())
    await once(silent.listen(0, '127.0.0.1'), 'listening')
    const first = `/ip4/127.0.0.1/tcp/${(silent.address() as AddressInfo).port}/p2p/${other.id}`
    const addresses = [multiaddr(first), multiaddr(other.address)]
    await assert.rejects(host.libp2p.dial(addresses, { signal: attempt.signal }))
    await new Promise(setImmediate)
    const tried: string[] = []
    silent.on('connection', () => tried.push(first))
    const connection = await host.libp2p.dial(addresses)
    assert.equal(connection.remotePeer.toString(), other.id)
    assert.deepEqual(tried, [])
  })

  it('does not dial its own address, which peers on other machines announce as well', async () => {
    await using host = await openHost()
    await using other = await openHost()
    const own = multiaddr(host.address.replace(host.id, other.id))
    const failure = await host.libp2p.dial(own).catch(errorMessage)
    assert.equal(failure, 'the only known address is that of this peer itself')
    const connection = await host.libp2p.dial([own, multiaddr(other.address)])
    assert.equal(connection.remotePeer.toString(), other.id)
  })
})
