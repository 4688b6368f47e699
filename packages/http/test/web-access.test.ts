/** The web pages and host names that are rejected. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { withOwnHostNames } from '../../config/src/own-host-names.ts'
import type { ServiceConfig } from '../../config/src/schema.ts'
import { hostRefusal, originRefusal, type WebAccessPolicy, type WebRequest } from '../src/web-access.ts'

const policy: WebAccessPolicy = {
  section: 'api.restapi',
  hostname: 'Node1.example.net',
  allowedHosts: ['ipfs.example.org'],
  corsAllowedOrigins: []
}

describe('a host name', () => {
  const hosts = (known: boolean, names: readonly string[], given = policy): void => {
    for (const name of names) assert.equal(hostRefusal(given, name) === undefined, known, name)
  }

  it('is known if it is an address, a local name, the name of this machine, or configured', () => {
    hosts(true, [
      '127.0.0.1:9094',
      '10.1.2.3',
      '[::1]:9094',
      '[fd00::1]',
      'localhost:9094',
      'localhost.',
      'a.localhost'
    ])
    hosts(true, ['cluster0:9094', 'ipfs-cluster', 'printer.local', 'cluster0.default.svc.cluster.local', 'a.internal'])
    hosts(true, ['node1.example.net:9094', 'NODE1.EXAMPLE.NET', 'ipfs.example.org', 'IPFS.example.org.:80'])
  })

  it('is rejected if an attacker may own it', () => {
    hosts(false, ['attacker.example:9094', '127.0.0.1.attacker.example', 'localhost.attacker.example', 'example.net'])
    hosts(false, ['127.0.0.1@attacker.example', 'x.ipfs.example.org', 'notlocal.xlocal', '', ' ', ':::', 'a b'])
    assert.match(
      hostRefusal(policy, 'attacker.example:9094') ?? '',
      /"attacker\.example": add it to api\.restapi\.allowed_hosts/
    )
  })

  it('is known if it is a name of Kubernetes, of a home network, or in an allowed domain', () => {
    hosts(true, ['quorate.default.svc:9094', 'q-0.quorate.ipfs.svc.', 'nas.lan', 'box.localdomain'])
    hosts(false, ['a.svc.attacker.example', 'a.cluster.local.attacker.example', 'a.notsvc', 'quorate.dev'])
    const given = { ...policy, allowedHosts: ['*.Example.org'] }
    hosts(true, ['a.example.org', 'a.b.example.org:80'], given)
    hosts(false, ['example.org', 'notexample.org', 'a.example.org.attacker.example'], given)
  })

  it('is known if the DNS of the cluster answers for it, but not in the rest of a public domain', () => {
    const withDomains = (domains?: readonly string[]): WebAccessPolicy => {
      const api = { restapi: { allowedHosts: [] }, dns: domains && { domains } } as unknown as ServiceConfig['api']
      return { ...policy, allowedHosts: withOwnHostNames(api, 'dc1').restapi!.allowedHosts }
    }
    hosts(true, ['api.service.quorate:9094', 'one.node.dc2.consul.'], withDomains())
    hosts(false, ['api.service.quorate.attacker.example', 'a.notquorate'], withDomains())
    hosts(true, ['api.service.dev', 'one.node.dc1.dev', '_api._tcp.service.dc1.dc.dev'], withDomains(['Dev.']))
    hosts(false, ['attacker.dev', 'api.service.attacker.dev', 'api.service.quorate'], withDomains(['Dev.']))
  })

  it('is always accepted if the list contains a star', () => {
    hosts(true, ['attacker.example'], { ...policy, allowedHosts: ['*'] })
  })
})

describe('a web page', () => {
  const request: WebRequest = {
    method: 'GET',
    host: '127.0.0.1:9094',
    origin: undefined,
    fetchSite: undefined,
    fetchDest: undefined
  }
  const allowed = (corsAllowedOrigins: readonly string[], change: Partial<WebRequest>): boolean =>
    originRefusal({ ...policy, corsAllowedOrigins }, { ...request, ...change }) === undefined
  const POST = { method: 'POST' }

  it('may use the endpoint that has served it', () => {
    assert.ok(allowed([], { ...POST, origin: 'http://127.0.0.1:9094' }))
    // A proxy that terminates TLS and forwards the Host header.
    assert.ok(allowed([], { ...POST, origin: 'https://ipfs.example.org', host: 'ipfs.example.org' }))
    assert.ok(!allowed([], { ...POST, origin: 'http://127.0.0.1:3000' }))
    assert.ok(!allowed([], { ...POST, origin: 'http://localhost:9094' }))
  })

  it('of another origin may neither read nor write by default', () => {
    for (const origin of ['https://attacker.example', 'null', 'file://', 'nonsense', '']) {
      assert.ok(!allowed([], { origin }), origin)
      assert.ok(!allowed([], { ...POST, origin }), origin)
    }
  })

  it('that matches only a star may read but not write', () => {
    for (const list of [['*'], ['https://*.example.org']]) {
      const origin = 'https://app.example.org'
      assert.ok(allowed(list, { origin }))
      assert.ok(!allowed(list, { ...POST, origin }))
      assert.ok(!allowed(list, { method: 'DELETE', origin }))
    }
    assert.ok(!allowed(['https://*.example.org'], { origin: 'https://example.org' }))
  })

  it('of a listed origin may write', () => {
    assert.ok(allowed(['*', 'https://App.example.org'], { ...POST, origin: 'https://app.example.org' }))
    assert.ok(!allowed(['https://app.example.org'], { ...POST, origin: 'https://app.example.org.attacker.example' }))
  })

  it('may link to the endpoint but not embed it', () => {
    const foreign = { fetchSite: 'cross-site' }
    assert.ok(allowed([], { ...foreign, fetchDest: 'document' }))
    assert.ok(!allowed([], { ...foreign, fetchDest: 'image' }))
    assert.ok(!allowed([], { ...foreign, fetchDest: 'iframe' }))
    assert.ok(allowed(['*'], { ...foreign, fetchDest: 'image' }))
    assert.ok(allowed([], { fetchSite: 'same-origin', fetchDest: 'empty' }))
    assert.ok(allowed([], { fetchSite: 'none', fetchDest: 'document' }))
  })

  it('is not identified by a missing Origin, so other clients are allowed', () => {
    for (const method of ['GET', 'POST', 'DELETE']) assert.ok(allowed([], { method }))
  })
})
