/** Tests that a member can connect while an attacker at the same address opens many connections. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { describe, it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { until } from '../consensus/fakes.ts'
import { openHost } from '../rpc/hosts.ts'

describe('a member', () => {
  it('can connect while silent connections use all places, because the oldest of them is closed', async () => {
    await using host = await openHost({ maxGreetings: 20 })
    await using member = await openHost()
    const port = Number(/\/tcp\/(\d+)/.exec(host.address)?.[1])
    const silent = await Promise.all(
      Array.from({ length: 20 }, async () => {
        const socket = connect(port, '127.0.0.1').resume()
        socket.on('error', () => undefined)
        await once(socket, 'connect')
        return socket
      })
    )
    try {
      const connection = await member.libp2p.dial(multiaddr(host.address))
      assert.equal(connection.status, 'open')
      await until(() => silent.some(({ closed }) => closed))
    } finally {
      for (const socket of silent) socket.destroy()
    }
  })

  it('can connect and stays connected while peers with the secret use all places', async () => {
    const members = new Set<string>()
    await using host = await openHost({ maxConnections: 4, isMember: (peer) => members.has(peer) })
    await using member = await openHost()
    await using stranger = await openHost()
    members.add(member.id)
    const address = multiaddr(host.address)
    const fill = async (): Promise<void> => {
      for (let i = 0; i < 6; i++) await stranger.libp2p.dial(address, { force: true })
    }
    await fill()
    const connection = await member.libp2p.dial(address)
    await fill()
    await until(() => host.libp2p.getConnections().length === 4)
    assert.equal(connection.status, 'open')
    assert.equal(host.libp2p.getConnections(member.libp2p.peerId).length, 1)
  })
})

describe('a connection', () => {
  it('supports several concurrent pings, because libp2p closes it if one of them fails', async () => {
    await using host = await openHost()
    await using other = await openHost()
    const connection = await other.libp2p.dial(multiaddr(host.address))
    const pings = Array.from({ length: 4 }, () => connection.newStream('/ipfs/ping/1.0.0'))
    for (const stream of await Promise.all(pings)) assert.equal(stream.status, 'open')
  })
})
