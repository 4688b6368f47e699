import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defaultDocument } from '../src/document.ts'
import type { JsonObject } from '../src/field.ts'
import { readDocument } from '../src/load.ts'
import { withOwnHostNames } from '../src/own-host-names.ts'
import { browserHosts, publicGateway } from '../src/public-urls.ts'
import { objectAt, type ServiceConfig } from '../src/schema.ts'
import { ipfsClusterSecret } from './ipfs-cluster-folder.ts'

function configOf(restapi: JsonObject, gateway: JsonObject): ServiceConfig {
  const document = defaultDocument({ kind: 'embedded' })
  Object.assign(objectAt(document, ['api', 'restapi'])!, restapi)
  Object.assign(objectAt(document, ['api', 'gateway'])!, gateway)
  const config = readDocument(document, '/q', { CLUSTER_SECRET: ipfsClusterSecret }, 'service.json')
  return { ...config, api: withOwnHostNames(config.api, config.cluster.datacenter) }
}

it('refuses a public URL to which no path can be appended', () => {
  const wrong = [
    'example.org',
    'javascript:x',
    'https://',
    'https://a:b@x.org',
    'https://x.org?a',
    'https://x.org/#',
    'https://*.x.org',
    'http://x:y'
  ]
  for (const url of wrong) {
    assert.throws(() => configOf({ public_url: url }, {}), /api\.restapi\.public_url/, url)
    assert.throws(() => configOf({}, { public_url: url }), /api\.gateway\.public_url/, url)
  }
})

it('has subdomains only for a host that the gateway serves in this way', () => {
  const of = (url: string) => publicGateway(configOf({}, { public_url: url, subdomain_hosts: ['Sites.example'] }).api)
  assert.equal(of(''), undefined)
  assert.deepEqual(of('HTTPS://sites.EXAMPLE:8443/'), { url: 'https://sites.example:8443', hasSubdomains: true })
  assert.deepEqual(of('https://sites.example/a/'), { url: 'https://sites.example/a', hasSubdomains: false })
  assert.deepEqual(of('https://other.example'), { url: 'https://other.example', hasSubdomains: false })
})

it('lists the hosts of the web page and of content', () => {
  const at = (ip: string) => ({ http_listen_multiaddress: `/ip4/${ip}/tcp/1` })
  const cases: readonly [JsonObject, JsonObject, string, string][] = [
    [{}, {}, '127.0.0.1', '127.0.0.1'],
    [{ ui: false }, {}, '', '127.0.0.1'],
    [{}, { http_listen_multiaddress: [] }, '127.0.0.1', ''],
    [at('0.0.0.0'), at('10.0.0.1'), '127.0.0.1 10.0.0.1', '10.0.0.1'],
    [{ public_url: 'https://a.org/q' }, at('0.0.0.0'), 'a.org', 'a.org'],
    [{ allowed_hosts: ['*'] }, { public_url: 'http://[::2]:80' }, '127.0.0.1', '::2'],
    [
      {},
      { public_url: 'https://b.org.', allowed_hosts: ['*.C.org'], subdomain_hosts: ['d.org'] },
      '127.0.0.1',
      'b.org c.org d.org'
    ]
  ]
  for (const [restapi, gateway, ...expected] of cases) {
    const { pageHosts, contentHosts } = browserHosts(configOf(restapi, gateway))
    assert.deepEqual([pageHosts.join(' '), contentHosts.join(' ')], expected)
  }
})
