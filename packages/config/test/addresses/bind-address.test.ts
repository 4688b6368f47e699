import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MachineAddress } from '@quorate/base'
import { type BindOptions, chooseAddresses, listenForClients } from '../../src/addresses/bind-address.ts'
import { defaultDocument } from '../../src/document.ts'
import { readDocument } from '../../src/load.ts'

const lo = { name: 'lo', address: '127.0.0.1' }
const eth0 = { name: 'eth0', address: '10.0.0.5' }
const rented = { name: 'eth1', address: '203.0.113.9' }
const docker0 = { name: 'docker0', address: '172.17.0.1' }
const ipv6 = { name: 'eth0', address: '2001:db8::5' }
const linkLocal = { name: 'eth0', address: 'fe80::1' }

const configWith = (env: Record<string, string> = {}, kubo?: string) => {
  const document = defaultDocument(
    kubo === undefined ? { kind: 'embedded' } : { kind: 'ipfshttp', nodeMultiaddress: kubo }
  )
  return readDocument(document, '/q', env, 'service.json', { inWideArea: true })
}

function choose(options: Partial<BindOptions>, machine: MachineAddress[], config = configWith()) {
  const all = { bind: undefined, advertise: undefined, needsOneAddress: false, ...options }
  const { cluster, ipfsConnector, advertised } = chooseAddresses(config, all, machine)
  const ipfs = ipfsConnector.kind === 'embedded' ? ipfsConnector.listenMultiaddress : []
  return {
    listen: [...cluster.listenMultiaddress, ...cluster.wan.listenMultiaddress, ...ipfs],
    announce: [...cluster.announceMultiaddress, ...cluster.wan.announceMultiaddress],
    advertised
  }
}

it('takes ports from the options, and names an option as it was typed', () => {
  assert.deepEqual(
    choose({ bind: 'eth0:8301', wideAreaPort: 8302 }, [lo, eth0]).listen,
    [8301, 8302, 4001].map((port) => `/ip4/10.0.0.5/tcp/${port}`)
  )
  assert.deepEqual(choose({ clusterPort: 8301, wideAreaPort: -1 }, [lo, eth0]).listen, [
    '/ip4/0.0.0.0/tcp/8301',
    '/ip4/0.0.0.0/tcp/4001'
  ])
  assert.throws(
    () => choose({ bind: '10.9.9.9', names: { bind: '-bind' } }, [lo]),
    /cannot use -bind 10\.9\.9\.9: this machine/
  )
})

const threePorts = (...hosts: string[]) =>
  [9096, 9196, 4001].flatMap((port) => hosts.map((host) => `${host}/tcp/${port}`))

describe('listening', () => {
  it('keeps the configuration without options', () => {
    assert.deepEqual(choose({}, [lo, eth0, ipv6, docker0]), {
      listen: threePorts('/ip4/0.0.0.0'),
      announce: [],
      advertised: { hosts: [], isExclusive: false }
    })
  })

  it('binds all three networks to the given address or interface', () => {
    const machine = [lo, linkLocal, ipv6, eth0, docker0]
    const cases = [
      ['10.0.0.5', '/ip4/10.0.0.5'],
      ['eth0', '/ip4/10.0.0.5'],
      ['127.0.0.1', '/ip4/127.0.0.1'],
      ['[::]', '/ip6/::'],
      ['2001:DB8:0::0005', '/ip6/2001:db8::5']
    ] as const
    for (const [bind, host] of cases)
      assert.deepEqual(choose({ bind, needsOneAddress: true }, machine).listen, threePorts(host), bind)
    assert.deepEqual(choose({ bind: 'eth0' }, [lo, linkLocal, ipv6]).listen, threePorts('/ip6/2001:db8::5'))
    assert.throws(() => choose({ bind: '10.0.0.6' }, [lo, eth0]), /--bind 10.0.0.6: .* only lo=127.0.0.1 eth0=10.0.0.5/)
  })

  it('leaves the IPFS node at an address that the operator has set', () => {
    const named = configWith({ CLUSTER_EMBEDDED_LISTENMULTIADDRESS: '/ip4/203.0.113.9/tcp/4002' })
    assert.equal(choose({ bind: 'eth0' }, [eth0, rented], named).listen.at(-1), '/ip4/203.0.113.9/tcp/4002')
    assert.equal(choose({ bind: 'eth0', isIpfsAddressSet: true }, [eth0]).listen.at(-1), '/ip4/0.0.0.0/tcp/4001')
  })

  it('adds IPv6 for a public IPFS node with listen_ipv6, if the machine has it', () => {
    const ipfsOf = (env: Record<string, string>, machine: MachineAddress[], options = {}) =>
      choose(options, machine, configWith(env)).listen.slice(2)
    const [on, ipv4] = [{ CLUSTER_EMBEDDED_LISTENIPV6: 'true' }, '/ip4/0.0.0.0/tcp/4001']
    assert.deepEqual(ipfsOf(on, [eth0, ipv6]), [ipv4, '/ip6/::/tcp/4001'])
    assert.deepEqual(ipfsOf(on, [eth0, linkLocal]), [ipv4])
    assert.deepEqual(ipfsOf(on, [eth0, ipv6], { bind: '0.0.0.0' }), [ipv4])
    assert.deepEqual(ipfsOf({ ...on, CLUSTER_EMBEDDED_NETWORK: 'private' }, [eth0, ipv6]), [ipv4])
    assert.deepEqual(ipfsOf({}, [eth0, ipv6]), [ipv4])
  })

  it('adds IPv6 on a machine without IPv4, or for an advertised IPv6 address', () => {
    const both = threePorts('/ip4/0.0.0.0', '/ip6/::')
    assert.deepEqual(choose({ needsOneAddress: true }, [lo, linkLocal, ipv6, docker0]).listen, both)
    assert.deepEqual(choose({ advertise: '2001:db8::5' }, [lo, eth0, ipv6]).listen, both)
    assert.deepEqual(choose({}, [lo, linkLocal]).listen, threePorts('/ip4/0.0.0.0'))
    const dual = configWith({ CLUSTER_LISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9096,/ip6/::/tcp/9096' })
    assert.deepEqual(choose({}, [lo, eth0, ipv6], dual).listen, both)
  })
})

describe('announcing', () => {
  it('gives the advertised address to all three networks, although it belongs to another machine', () => {
    const { announce, advertised } = choose({ advertise: '203.0.113.7' }, [lo, eth0])
    assert.deepEqual(announce, ['/ip4/203.0.113.7/tcp/9096', '/ip4/203.0.113.7/tcp/9196'])
    assert.deepEqual(advertised, { hosts: ['203.0.113.7'], isExclusive: true })
  })

  it('uses a port of --advertise for the cluster network only', () => {
    assert.deepEqual(choose({ advertise: '[2001:db8::7]:19096' }, [lo, eth0]).announce, [
      '/ip6/2001:db8::7/tcp/19096',
      '/ip6/2001:db8::7/tcp/9196'
    ])
  })

  it('refuses an address to which no node can connect', () => {
    for (const advertise of ['0.0.0.0', '::', '[::]', '0.0.0.0:9096'])
      assert.throws(() => choose({ advertise }, [lo]), /no node can connect to it/)
    for (const advertise of ['10.0.0.300', '10.0.0.1:70000', 'a b', 'http://one'])
      assert.throws(() => choose({ advertise }, [lo]), {
        message: new RegExp(`^cannot use --advertise ${advertise}: `)
      })
  })

  it('gives the IPFS node the address for other datacenters too', () => {
    const { announce, advertised } = choose({}, [lo, eth0], configWith({ CLUSTER_WAN_ADVERTISE: 'east.example' }))
    assert.deepEqual(announce, ['/dns/east.example/tcp/9196'])
    assert.deepEqual(advertised, { hosts: ['east.example'], isExclusive: false })
  })

  it('keeps the published port that the operator has given to the IPFS node', () => {
    const config = configWith({ CLUSTER_EMBEDDED_ANNOUNCEMULTIADDRESS: '/ip4/203.0.113.7/tcp/14001' })
    assert.deepEqual(choose({ advertise: '203.0.113.7' }, [lo, eth0], config).advertised?.hosts, [])
  })

  it('advertises a Kubo only if it runs on this machine', () => {
    const hostsWith = (kubo: string) =>
      choose({ advertise: '203.0.113.7' }, [lo], configWith({}, kubo)).advertised?.hosts
    assert.deepEqual(hostsWith('/ip4/127.0.0.1/tcp/5001'), ['203.0.113.7'])
    assert.deepEqual(hostsWith('/dns4/ipfs0/tcp/5001'), [])
  })

  it('lists several private addresses and asks for a choice', () => {
    const options = { needsOneAddress: true }
    assert.throws(
      () => choose(options, [lo, docker0, eth0]),
      /Multiple private IPv4 addresses found: docker0=172\.17\.0\.1 eth0=10\.0\.0\.5\. .*--bind 10\.0\.0\.5 .*--advertise 10\.0\.0\.5/
    )
    assert.deepEqual(choose(options, [lo, eth0]).announce, ['/ip4/10.0.0.5/tcp/9096', '/ip4/10.0.0.5/tcp/9196'])
  })

  it('warns of several private addresses if it need not choose', () => {
    const warnings = (...machine: MachineAddress[]) =>
      chooseAddresses(
        configWith({ CLUSTER_SECRET: 'ab'.repeat(32) }),
        { bind: undefined, advertise: undefined, needsOneAddress: false },
        machine
      ).warnings
    assert.match(
      warnings(eth0, { name: 'eth1', address: '10.1.0.5' }).join(),
      /eth0=10.0.0.5 eth1=10.1.0.5.*--advertise/
    )
    assert.deepEqual(warnings(eth0, docker0, rented), [])
  })

  it('never chooses a container bridge as the one address', () => {
    assert.deepEqual(choose({ needsOneAddress: true }, [lo, rented, docker0]).announce, [])
  })
})

it('moves the HTTP APIs and DNS to the address for clients, and keeps their ports', () => {
  const { api } = configWith()
  const moved = listenForClients(api, '[::1]')
  const http = [moved.restapi, moved.pinsvcapi, moved.gateway, moved.consul].map((one) => one?.httpListenMultiaddress)
  assert.deepEqual(
    http,
    [9094, 9097, 8080, 8500].map((port) => [`/ip6/::1/tcp/${port}`])
  )
  assert.deepEqual(moved.ipfsproxy?.listenMultiaddress, ['/ip6/::1/tcp/9095'])
  assert.deepEqual(moved.dns?.listenMultiaddress, ['/ip6/::1/udp/8600'])
  assert.throws(() => listenForClients(api, 'eth0'), /must be an IP address/)
})
