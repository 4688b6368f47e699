/** Access tokens that are kept in memory, for tests of the HTTP APIs. */

import type { StoredToken } from '@quorate/ports'
import { clusterTokens } from '../../../src/cluster/access/cluster-tokens.ts'

export function memoryTokens(): ReturnType<typeof clusterTokens> {
  const records = new Map<string, StoredToken>()
  return clusterTokens({
    records: () => records,
    create: async (record) => void records.set(record.id, record),
    revoke: async (id) => void records.delete(id)
  })
}
