import assert from 'node:assert/strict'
import { it } from 'node:test'
import { hostAndPort, withBestAddressFirst } from '../../../src/cluster/members/best-address.ts'

const member = (hosts: string[], status = 'alive') => ({ status, addresses: hosts.map((ip) => `/ip4/${ip}/tcp/9096`) })
const best = (...members: ReturnType<typeof member>[]) =>
  withBestAddressFirst(members).map(({ addresses }) => hostAndPort(addresses))

it('names a node by the address that it lists first', () => {
  assert.deepEqual(best(member(['93.184.1.9', '172.17.0.1']), member(['127.0.0.1'])), [
    '93.184.1.9:9096',
    '127.0.0.1:9096'
  ])
  assert.equal(hostAndPort(['/ip6/fd00::1/tcp/9096']), '[fd00::1]:9096')
})

it('avoids an address that several nodes have', () => {
  const [one, two] = [member(['10.0.2.15', '172.20.20.10']), member(['10.0.2.15', '172.20.20.11'], 'failed')]
  assert.deepEqual(best(one, two), ['172.20.20.10:9096', '172.20.20.11:9096'])
  assert.equal(best(one, member(['10.0.2.15'], 'left'))[0], '10.0.2.15:9096')
})
