import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Member } from '@quorate/gossip'
import { DatacenterFilter } from '../../../src/features/datacenters/wide-area.ts'

const server = (name: string, cluster: string, status: Member['status']): Member => ({
  peerId: `${name} ${cluster}`,
  name: `${name}.dc1`,
  role: 'server',
  datacenter: 'dc1',
  addresses: [],
  tags: { cluster },
  status,
  since: 0,
  permanent: false
})

it('a datacenter keeps its name while one of its servers is alive, and can be set up again after that', () => {
  const filter = new DatacenterFilter('dc2', () => undefined)
  filter.members = () => [server('a', 'old', 'failed'), server('b', 'old', 'alive')]
  assert.match(filter.refusal(server('a', 'new', 'alive')) ?? '', /there is a datacenter 'dc1' already/)
  filter.members = () => [server('a', 'old', 'failed'), server('b', 'old', 'left')]
  assert.equal(filter.refusal(server('a', 'new', 'alive')), undefined)
})

it('a server of a release before 0.26.0 is refused with the remedy', () => {
  const filter = new DatacenterFilter('dc2', () => undefined)
  filter.members = () => []
  const refusalOf = (build: string) => filter.refusal({ ...server('a', 'c', 'alive'), tags: { cluster: 'c', build } })
  assert.match(refusalOf('0.25.0')!, /runs release 0\.25\.0, .* Upgrade it too/)
  assert.equal(refusalOf('0.26.0'), undefined)
})
