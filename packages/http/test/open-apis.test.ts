import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defaultDocument } from '../../config/src/document.ts'
import { readDocument } from '../../config/src/load.ts'
import { ipfsClusterSecret } from '../../config/test/ipfs-cluster-folder.ts'
import { openApiWarning } from '../src/open-apis.ts'

function warningWith(env: NodeJS.ProcessEnv): string {
  const document = defaultDocument({ kind: 'embedded' })
  const { api } = readDocument(document, '/q', { CLUSTER_SECRET: ipfsClusterSecret, ...env }, 'service.json')
  return Object.values(openApiWarning(api) ?? {}).join('. ')
}

const everywhere = {
  CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: '/ip4/10.0.0.1/tcp/9094',
  CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/9095,/ip6/::/tcp/9095',
  CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: '/dns4/one.example/tcp/9097',
  CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/8500'
}

const opened = Object.fromEntries(
  ['RESTAPI', 'IPFSPROXY', 'PINSVCAPI', 'CONSUL'].map((name) => [`CLUSTER_${name}_ANONYMOUSROLE`, 'admin'])
)

it('names each API that anonymous_role opens to other machines, and none by default', () => {
  assert.match(warningWith({ ...everywhere, ...opened }), /REST API.*proxy \(\/ip6\/::.*Pinning Service.*Consul/)
  assert.equal(warningWith({ ...everywhere, CLUSTER_RESTAPI_TRUSTEDPROXIES: '127.0.0.1' }), '')
})

it('warns behind a reverse proxy, and if a password is optional', () => {
  const proxied = { ...opened, CLUSTER_RESTAPI_TRUSTEDPROXIES: '127.0.0.1' }
  assert.match(warningWith(proxied), /REST API \(behind a reverse proxy\)/)
  const withPassword = { ...everywhere, CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ada:secret' }
  assert.doesNotMatch(warningWith({ ...withPassword, CLUSTER_RESTAPI_ANONYMOUSROLE: 'read' }), /REST API/)
  assert.match(warningWith({ ...withPassword, CLUSTER_RESTAPI_ANONYMOUSROLE: 'pin' }), /REST API/)
})

it('is silent about loopback, Unix sockets and the gateway', () => {
  const local = '/ip6/::1/tcp/1,/dns4/localhost/tcp/2,/unix/run/api.sock'
  const gateway = { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/8080' }
  assert.equal(warningWith({ ...gateway, ...opened, CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: local }), '')
})

it('refuses a trusted proxy that is no address, and names it', () => {
  for (const entry of ['proxy.example', '10.0.0.0/33', '*'])
    assert.throws(
      () => warningWith({ CLUSTER_RESTAPI_TRUSTEDPROXIES: `10.0.0.1,${entry}` }),
      ({ message }: Error) => message.includes(entry) && message.includes('a list of IP addresses')
    )
})
