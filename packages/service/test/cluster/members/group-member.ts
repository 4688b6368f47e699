/** A member as gossip tells of it, for tests of what reads the list of members. */

import type { GroupMember } from '@quorate/client/api'

export const groupMember = (
  id: string,
  name: string,
  address: string,
  rest: Partial<GroupMember> = {}
): GroupMember => ({
  id,
  name,
  address: '',
  addresses: [address],
  role: 'server',
  build: '1.2.3',
  protocol: '1',
  datacenter: 'dc1',
  tags: {},
  status: 'alive',
  ...rest
})
