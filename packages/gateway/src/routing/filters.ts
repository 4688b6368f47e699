/**
 * Applies the parameters `filter-addrs` and `filter-protocols` of `/routing/v1`. Called by `routing-api.ts`.
 *
 * @see https://specs.ipfs.tech/ipips/ipip-0484/
 */

import { splitMultiaddr } from '@quorate/client/api'
import type { PeerRecord } from './peer-records.ts'

/**
 * Removes the records and addresses that do not match the caller's filters. A record with no address left is removed
 * too.
 */
export function filterRecords(records: readonly PeerRecord[], query: URLSearchParams): PeerRecord[] {
  const listOf = (name: string): string[] => (query.get(name) ?? '').toLowerCase().split(',').filter(Boolean)
  const protocols = new Set(listOf('filter-protocols'))
  const filters = listOf('filter-addrs')
  const wanted = new Set(filters.filter((name) => !name.startsWith('!')))
  const unwanted = new Set(filters.filter((name) => name.startsWith('!')).map((name) => name.slice(1)))
  const passes = (address: string): boolean => {
    const names = new Set(splitMultiaddr(address).map(({ protocol }) => protocol))
    return names.isDisjointFrom(unwanted) && (wanted.size === 0 || !names.isDisjointFrom(wanted))
  }
  return records
    .filter(({ Protocols }) => protocols.size === 0 || Protocols.some((name) => protocols.has(name)))
    .map((record) => ({ ...record, Addrs: record.Addrs.filter(passes) }))
    .filter(({ Addrs }) => Addrs.length > 0)
}
