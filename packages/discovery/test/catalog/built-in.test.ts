/** The addresses at which the catalog shows the REST API of a node. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { groupMember } from '../../../service/test/cluster/members/group-member.ts'
import { registerBuiltIn } from '../../src/catalog/register-built-in.ts'
import type { OwnService } from '../../src/catalog/registry.ts'
import { nodeOf, seenFromOutside, snapshotOf } from '../../src/catalog/snapshot.ts'
import { addressOf } from '../../src/consul/json.ts'

const at = (port: number) => (host: string) =>
  host.startsWith('/') ? host : `/ip${host.includes(':') ? 6 : 4}/${host}/tcp/${port}`

/** @returns the addresses of `quorate-api` and `api`, and of `api` for another datacenter */
function found(hosts: readonly string[], listeners: readonly string[], tags = {}): string {
  const member = groupMember('a', 'one', '', { addresses: hosts.map(at(9096)), tags })
  const own: OwnService[] = []
  const registry = { setOwn: (describe: () => readonly OwnService[]) => void own.push(...describe()) }
  const parts = { registry, agent: { members: () => [member] }, id: 'a', failure: () => undefined }
  registerBuiltIn(parts, { api: listeners.map(at(9094)), gateway: [] })
  const catalog = snapshotOf([nodeOf(member, { services: own.map(({ service }) => service), checks: [] })], 'a')
  return [
    catalog.services.get('quorate-api'),
    catalog.services.get('api'),
    seenFromOutside(catalog).services.get('api')
  ]
    .map(([one] = []) => (one === undefined ? '-' : one.service.address || `node:${addressOf(one.node)}`))
    .join(' ')
}

it('an API that only its machine reaches is not listed, and other datacenters do not get it', () => {
  assert.equal(found(['10.0.0.1'], ['127.0.0.1']), '- 127.0.0.1 -')
  assert.equal(found(['fd00::1'], ['::1']), '- ::1 -')
  assert.equal(found(['127.0.0.1', 'fd00::1'], ['0.0.0.0']), '- 127.0.0.1 -')
  assert.equal(found(['127.0.0.1'], ['0.0.0.0']), '- node:127.0.0.1 node:127.0.0.1')
  assert.equal(found(['10.0.0.1'], ['/unix/run/api.sock', '/ip4/10.0.0.1/tcp/9194/p2p/a']), '- - -')
})

it('an API is listed at an address on which it listens', () => {
  const everywhere = (address: string): string => [address, address, address].join(' ')
  assert.equal(found(['127.0.0.1', '10.0.0.1', '::1'], ['0.0.0.0']), everywhere('node:10.0.0.1'))
  assert.equal(found(['10.0.0.1'], ['/unix/a', '127.0.0.1', '192.168.0.1']), everywhere('192.168.0.1'))
  assert.equal(found(['203.0.113.1', '172.17.0.1'], ['0.0.0.0']), everywhere('node:203.0.113.1'))
  assert.equal(found(['10.0.0.1', 'fd00::1'], ['0.0.0.0']), everywhere('10.0.0.1'))
  assert.equal(found(['fd00::1', '172.17.0.1'], ['::']), everywhere('node:fd00::1'))
  const tags = { wan_address: '203.0.113.1' }
  assert.equal(found(['10.0.0.1', 'fd00::1'], ['0.0.0.0'], tags), '10.0.0.1 10.0.0.1 node:203.0.113.1')
})
