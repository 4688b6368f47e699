/** What a listener believes of a reverse proxy. `test/e2e/web/reverse-proxy.e2e.ts` runs a real one. */

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { isIP, type Socket } from 'node:net'
import { join } from 'node:path'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { temporaryFolder } from '../../config/test/temporary-folder.ts'
import { ApiServer, cidV0 } from '../../service/test/api/rest/api-server.ts'
import { TrustedProxies } from '../src/forwarded.ts'

const proxies = new TrustedProxies(['10.0.0.0/8', 'fd00::/64', '192.168.0.1'])
const from = (remoteAddress: string | undefined, headers: Record<string, string>, trusted = proxies, isUnix = false) =>
  trusted.callerOf({ socket: { remoteAddress } as Socket, headers }, isUnix)

it('the client is the last address that is not a trusted proxy', () => {
  for (const [socket, hops, client] of [
    ['127.0.0.1', '203.0.113.1', '127.0.0.1'],
    ['192.168.0.2', '203.0.113.1', '192.168.0.2'],
    ['::ffff:192.168.0.1', '203.0.113.1', '203.0.113.1'],
    ['fd00::5', '127.0.0.1, 203.0.113.1:4711 , 10.1.1.1', '203.0.113.1'],
    ['10.0.0.1', '[2001:DB8:0:0::1]:443', '2001:db8::1'],
    ['10.0.0.1', '10.0.0.3, 10.0.0.2', '10.0.0.3'],
    ['10.0.0.1', '203.0.113.1, unknown, 10.0.0.2', '10.0.0.2'],
    ['10.0.0.1', '', '10.0.0.1']
  ] as const)
    assert.equal(from(socket, { 'x-forwarded-for': hops }).address, client, hops)
  const headers = { 'x-forwarded-for': '203.0.113.1' }
  const unix = new TrustedProxies(['unix'])
  assert.equal(from(undefined, headers, unix, true).address, '203.0.113.1')
  assert.equal(from(undefined, headers, unix).address, '')
  assert.equal(from(undefined, headers, proxies, true).address, '')
})

it('the host is the one that the outermost trusted proxy has appended', () => {
  const host = (hops: string) => from('10.0.0.1', { 'x-forwarded-for': hops, 'x-forwarded-host': 'a, b, c' }).host
  assert.deepEqual([host('203.0.113.1'), host('10.0.0.9, 203.0.113.1, 10.0.0.2')], ['c', 'b'])
})

it('any header gives an IP address, and a prefix that stays on the site', async () => {
  const parts = ['/', '\\', ',', ':', '[', ']', '%', '.', ' ', '\t', 'a', '1', '::', '10.0.0.2', 'ffff', '?']
  const text = fc.array(fc.constantFrom(...parts), { maxLength: 8 }).map((list) => list.join(''))
  const check = (value: string): void => {
    const { address, prefix = '' } = from('10.0.0.1', { 'x-forwarded-for': value, 'x-forwarded-prefix': value })
    assert.notEqual(isIP(address), 0)
    assert.equal(new URL(`${prefix}/pins`, 'http://own').host, 'own')
  }
  await fc.assert(fc.property(text, check), { numRuns: 2000 })
})

const headers = {
  'X-Forwarded-For': '203.0.113.1',
  'X-Forwarded-Host': 'ipfs.example.org',
  'X-Forwarded-Proto': 'https',
  'X-Forwarded-Prefix': '/quorate/'
}

for (const isTrusted of [true, false])
  it(`logs, origins and redirects ${isTrusted ? 'follow a trusted proxy' : 'ignore other senders, also on loopback'}`, async (context) => {
    const httpLogFile = join(await temporaryFolder(context), 'access.log')
    {
      const trustedProxies = [isTrusted ? '127.0.0.0/8' : '10.0.0.1']
      await using server = await ApiServer.start(
        {},
        { anonymousRole: 'admin', trustedProxies, httpLogFile, allowedHosts: ['ipfs.example.org'] }
      )
      const pin = async (more: object) =>
        (await server.ask('POST', `/pins/${cidV0}`, { headers: { ...headers, ...more } })).status
      assert.equal((await server.ask('GET', '/id/', { headers })).headers.location, isTrusted ? '/quorate/id' : '/id')
      assert.equal(await pin({ Origin: 'https://ipfs.example.org' }), isTrusted ? 200 : 403)
      assert.equal(await pin({ Origin: 'http://ipfs.example.org' }), 403)
      assert.equal(await pin({ 'X-Forwarded-Host': 'other.example' }), isTrusted ? 403 : 200)
      assert.equal(await pin({ Host: 'other.example', 'X-Forwarded-Host': 'localhost' }), 403)
    }
    assert.equal((await readFile(httpLogFile, 'utf8')).split(' ')[0], isTrusted ? '203.0.113.1' : '127.0.0.1')
  })

it('reports the first few proxies that are not trusted, each once', () => {
  const reported: string[] = []
  const trusted = new TrustedProxies(['10.0.0.1'], (address) => reported.push(address))
  const headers = { 'x-forwarded-for': '203.0.113.1' }
  from('10.0.0.1', headers, trusted)
  from('10.0.0.2', {}, trusted)
  for (let at = 0; at < 100; at++) from(`10.0.1.${at >> 1}`, headers, trusted)
  assert.deepEqual(
    reported,
    Array.from({ length: 8 }, (_, at) => `10.0.1.${at}`)
  )
})

it('names a proxy that is not trusted when it refuses a host or an origin', async () => {
  await using server = await ApiServer.start()
  for (const more of [{ Host: 'peer.example.org' }, { Origin: 'https://example.org' }]) {
    const { status, body } = await server.ask('GET', '/id', { headers: { 'X-Forwarded-Host': 'example.org', ...more } })
    assert.equal(status, 403)
    assert.match(body, /the address of the proxy is not in api.restapi.trusted_proxies/)
  }
})
