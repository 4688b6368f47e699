import assert from 'node:assert/strict'
import { it } from 'node:test'
import { joinAddressFault, resolveJoinAddress } from '../../src/addresses/join-address.ts'

it('reads the addresses that operators write', async () => {
  const id = '12D3KooWQYV9dGMFoRzNStwpXztXaBUjtPqi6aU76ZgUriHhKust'
  const cases: [string, string][] = [
    ['172.20.20.11', '/ip4/172.20.20.11/tcp/9096'],
    ['172.20.20.11:7', '/ip4/172.20.20.11/tcp/7'],
    ['fe80::1', '/ip6/fe80::1/tcp/9096'],
    ['[fe80::1]:7', '/ip6/fe80::1/tcp/7'],
    ['/dns4/a/tcp/1', '/dns4/a/tcp/1'],
    [`/ip4/1.2.3.4/tcp/1/p2p/${id}`, `/ip4/1.2.3.4/tcp/1/p2p/${id}`]
  ]
  for (const [text, address] of cases) assert.deepEqual(await resolveJoinAddress(text), [address])
  assert.ok((await resolveJoinAddress('localhost:8')).includes('/ip4/127.0.0.1/tcp/8'))
})

it('explains why another text is invalid', () => {
  for (const text of ['', 'a b', '1.2.3', '1.2.3.4:0', 'host:70000', '[host]:1', '/ip4/1.2.3.4/udp/1', 'http://a'])
    assert.match(joinAddressFault(text) ?? '', /./, text)
})
