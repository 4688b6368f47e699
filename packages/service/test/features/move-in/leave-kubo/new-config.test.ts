import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultDocument } from '../../../../../config/src/document.ts'
import { readDocument } from '../../../../../config/src/load.ts'
import { objectAt, sections } from '../../../../../config/src/schema.ts'
import { kuboConfig, privateByConfig } from '../../../../src/features/move-in/leave-kubo/kubo-node.ts'
import { withEmbeddedNode } from '../../../../src/features/move-in/leave-kubo/new-config.ts'
import { otherSettings } from '../../../../src/features/move-in/leave-kubo/other-settings.ts'

describe('the configuration of a peer that leaves Kubo', () => {
  it('is public only if Kubo joins the public network', () => {
    const isPublic = (Type: string, ...Bootstrap: string[]) =>
      privateByConfig(kuboConfig.parse({ Routing: { Type }, Bootstrap })) === undefined
    assert.ok(isPublic('auto', 'auto'))
    assert.ok(isPublic('dht', '/dnsaddr/bootstrap.libp2p.io/p2p/Qm'))
    assert.ok(!isPublic('none', 'auto'))
    assert.ok(!isPublic('dht', '/ip4/10.0.0.1/tcp/4001/p2p/Qm'))
    assert.ok(!isPublic('auto'))
    assert.match(
      privateByConfig(kuboConfig.parse({ Bootstrap: ['auto'], Bitswap: { ServerEnabled: false } }))!,
      /Bitswap/
    )
  })

  it('names each changed setting that it does not take over, and no secret', () => {
    const next = readDocument(defaultDocument({ kind: 'embedded' }), '/peer', {}, 'new')
    const kubo = kuboConfig.parse({
      Identity: { PrivKey: 'secret' },
      Addresses: {
        Swarm: ['/ip4/0.0.0.0/tcp/4001', '/ip4/0.0.0.0/tcp/4002/ws'],
        NoAnnounce: ['/ip4/10.0.0.0/ipcidr/8']
      },
      Bootstrap: ['auto'],
      API: { HTTPHeaders: {}, Authorizations: { ann: { AuthSecret: 'secret' } } },
      AutoTLS: { RegistrationToken: 'secret' },
      Routing: { DelegatedRouters: [] },
      DNS: { Resolvers: { '.': 'auto', 'eth.': 'https://a:secret@dns.example' } },
      Swarm: { AddrFilters: null, DisableNatPortMap: false, Transports: { Network: { TCP: false } } },
      Gateway: {
        NoFetch: false,
        NoDNSLink: true,
        DeserializedResponses: false,
        PublicGateways: {
          'all.example': {
            Paths: ['/ipfs', '/ipns'],
            UseSubdomains: true,
            NoDNSLink: false,
            DeserializedResponses: null
          },
          'none.example': { Paths: [], DeserializedResponses: false },
          'off.example': null
        }
      },
      Future: { OnlyFor: ['/a'] }
    })
    const lines = otherSettings(kubo, next)
    assert.doesNotMatch(lines.join(), /secret/)
    assert.deepEqual(lines.map((line) => line.split(': ')[0]).sort(), [
      'API.Authorizations',
      'Addresses.NoAnnounce = ["/ip4/10.0.0.0/ipcidr/8"]',
      'Addresses.Swarm = ["/ip4/0.0.0.0/tcp/4002/ws"]',
      'AutoTLS.RegistrationToken',
      'DNS.Resolvers.eth.',
      'Future.OnlyFor = ["/a"]',
      'Gateway.DeserializedResponses = false',
      'Gateway.NoDNSLink = true',
      'Gateway.PublicGateways.none.example.DeserializedResponses = false',
      'Gateway.PublicGateways.none.example.Paths = []',
      'Gateway.PublicGateways.off.example = null',
      'Routing.DelegatedRouters = []',
      'Swarm.Transports.Network.TCP = false'
    ])
  })

  it('replaces the section ipfshttp, and keeps its limits and the addresses of Kubo', () => {
    const document = defaultDocument({ kind: 'ipfshttp', nodeMultiaddress: '/ip4/127.0.0.1/tcp/5002' })
    Object.assign(objectAt(document, sections.ipfshttp.path)!, { pin_timeout: '7m', node_auth_secret: 'bearer:a' })
    // IPFS Cluster has no gateway.
    delete objectAt(document, ['api'])!.gateway
    const Swarm = ['/ip4/0.0.0.0/tcp/4002', '/ip6/::/tcp/4002', '/ip4/0.0.0.0/udp/4002/quic-v1', '/ip4/10.0.0.9/tcp/1']
    const kubo = kuboConfig.parse({
      Addresses: { Swarm, Gateway: '/ip4/10.0.0.1/tcp/8081' },
      Gateway: { PublicGateways: { 'sub.example': { UseSubdomains: true }, 'path.example': {}, 'off.example': null } }
    })
    const next = withEmbeddedNode({
      document,
      config: readDocument(document, '/peer', {}, 'old'),
      env: { CLUSTER_EMBEDDED_STORAGEMAX: '5GB' },
      defaults: objectAt(defaultDocument({ kind: 'embedded' }), sections.embedded.path)!,
      kubo: { config: kubo, privateBecause: undefined },
      ownIps: ['10.0.0.1'],
      disks: []
    })
    const { ipfsConnector: node, api } = readDocument(next, '/peer', {}, 'new')
    assert.ok(node.kind === 'embedded')
    assert.deepEqual(
      [node.network, node.pinTimeoutMs, node.storageMaxBytes, node.listenMultiaddress],
      ['public', 420_000, 5e9, ['/ip4/0.0.0.0/tcp/4002']]
    )
    assert.deepEqual(
      [api.gateway?.httpListenMultiaddress, api.gateway?.subdomainHosts, api.gateway?.allowedHosts],
      [['/ip4/10.0.0.1/tcp/8081'], ['sub.example'], ['path.example']]
    )
    assert.doesNotMatch(JSON.stringify(next), /5002|bearer/)
  })
})
