import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { offered } from '@quorate/wire/hosts'
import { offeredForIpfs } from '../../../src/cluster/network/ipfs-addresses.ts'

const at = (host: string, port = 4001) => `/${host.includes(':') ? 'ip6' : 'ip4'}/${host}/tcp/${port}/p2p/node`
const machine = [
  { name: 'lo', address: '127.0.0.1' },
  { name: 'docker0', address: '172.17.0.1' },
  { name: 'eth0', address: '2001:db8::5', isDefault: true },
  { name: 'eth2', address: '93.184.1.9' },
  { name: 'eth1', address: '10.9.0.5' },
  { name: 'eth0', address: '192.168.1.5', isDefault: true }
]
const all = machine.map(({ address }) => at(address))

describe('the addresses for other machines', () => {
  it('begin with the private one of the default route, end with container bridges, and lack loopback', () => {
    assert.deepEqual(
      offered(all, machine),
      ['192.168.1.5', '10.9.0.5', '93.184.1.9', '2001:db8::5', '172.17.0.1'].map((host) => at(host))
    )
  })

  it('are those of loopback if there are no others', () => {
    assert.deepEqual(offered([at('127.0.0.2'), at('::1')], machine), [at('127.0.0.2'), at('::1')])
  })
})

describe('the addresses of an IPFS node', () => {
  const reported = ['127.0.0.1', '192.168.1.5', '93.184.1.9'].map((host) => at(host))

  it('are the advertised one instead of the private ones, and keep the public ones', () => {
    assert.deepEqual(offeredForIpfs(reported, { hosts: ['10.1.1.1'], isExclusive: true }, [], machine), [
      at('10.1.1.1'),
      at('93.184.1.9')
    ])
  })

  it('keep the private ones beside an address for other datacenters', () => {
    assert.deepEqual(offeredForIpfs(reported, { hosts: ['east.example'], isExclusive: false }, [], machine), [
      '/dns/east.example/tcp/4001/p2p/node',
      at('192.168.1.5'),
      at('93.184.1.9')
    ])
  })

  it('begin with a published port that the operator has set', () => {
    const given = ['/ip4/10.1.1.1/tcp/14001']
    const addresses = [at('192.168.1.5'), at('10.1.1.1', 14001)]
    assert.deepEqual(offeredForIpfs(addresses, { hosts: [], isExclusive: true }, given, machine), [
      at('10.1.1.1', 14001)
    ])
  })

  it('take the port from a TCP address of Kubo, not from QUIC', () => {
    const kubo = ['/ip4/127.0.0.1/udp/5555/quic-v1/p2p/node', at('127.0.0.1', 4002)]
    assert.deepEqual(offeredForIpfs(kubo, { hosts: ['10.1.1.1'], isExclusive: false }, [], machine), [
      at('10.1.1.1', 4002)
    ])
  })
})
