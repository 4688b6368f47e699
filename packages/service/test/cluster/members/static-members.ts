/** Members that never change. */

import type { Members } from '@quorate/ports'

/** Each is a server that is alive, with a name and an address made from its ID. */
export function staticMembers(...ids: string[]): Members {
  const members = ids.map((id, position) => ({
    id,
    peername: `${id}-name`,
    addresses: [`/ip4/127.0.0.1/tcp/${position + 1}`],
    role: 'server' as const,
    datacenter: 'dc1',
    tags: {},

    status: 'alive' as const,
    draining: false,
    holdsPins: true
  }))
  return { ids: () => ids, list: () => members }
}
