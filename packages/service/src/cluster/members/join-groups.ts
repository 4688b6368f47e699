/**
 * Joins the gossip groups of the nodes at the given addresses, and reports which addresses have failed. Used by
 * `pool.ts` and by the wide-area pool.
 */

import { isIP } from 'node:net'
import { type AbortOptions, errorMessage } from '@quorate/base'
import type { JoinOutcome } from '@quorate/client/api'
import { isLookup, lookupLabel, ONLY_LOCAL, parseHostAndPort, resolveJoinAddress } from '@quorate/config'
import type { Gossip, JoinFailure } from '@quorate/gossip'
import { endpointsOf, formatEndpoint, isLocal } from '../network/port-probe.ts'

/** Maximum number of failures that are shown for one entry. A host name may resolve to hundreds of addresses. */
const MAX_SHOWN_FAILURES = 8

/**
 * The outcome of joining a list of entries, each of which is an address or a host name.
 *
 * A host name often resolves to all servers, including this node. Such an entry is an error if none of the other nodes
 * responds. An entry that leads only to this node is counted in `joined`, because operators may give all nodes the same
 * list or command.
 */
export interface JoinReport extends JoinOutcome {
  /**
   * The number of entries through which another node has responded.
   *
   * @default the value of `joined`
   */
  readonly others?: number
  /**
   * Whether one of the addresses belongs to this node. If so, this node may be the first node, which the others will
   * join.
   */
  readonly hasSelf?: boolean
  /**
   * Problems with entries that are still counted in `joined`. They matter only while the node is waiting for a cluster.
   */
  readonly warnings?: JoinOutcome['errors']
}

export const othersIn = ({ joined, others = joined }: JoinReport): number => others

/** Joins the nodes at all addresses concurrently. `defaultPort` is used for addresses without a port. */
export async function joinGroups(
  gossip: Pick<Gossip, 'join' | 'isOwnAddress'>,
  addresses: readonly string[],
  { signal, defaultPort }: AbortOptions & { readonly defaultPort?: number | undefined }
): Promise<JoinReport> {
  const errors: { address: string; error: string }[] = []
  const warnings: typeof errors = []
  let others = 0
  let hasSelf = false
  await Promise.all(
    addresses.map(async (address) => {
      // Lookups (`provider=` and `exec=`) are refused here, because these addresses may come from an API or another
      // peer. Only `keep-joined.ts` runs lookups.
      if (isLookup(address)) return void errors.push({ address: lookupLabel(address), error: ONLY_LOCAL })
      try {
        const resolved = await resolveJoinAddress(address, defaultPort)
        const own = resolved.filter((one) => gossip.isOwnAddress(one))
        hasSelf ||= own.length > 0
        const foreign = resolved.filter((one) => !own.includes(one))
        const { joined, failures: all } = await gossip.join(foreign, signal === undefined ? {} : { signal })
        const failures = all.filter((failure) => !isOtherFamilyOf(own, failure.address))
        if (joined > 0) others++
        const list = joined > 0 ? warnings : errors
        if (failures.length > 0) list.push({ address, error: describe(address, failures) })
      } catch (error) {
        signal?.throwIfAborted()
        errors.push({ address, error: errorMessage(error) })
      }
    })
  )
  // Warn about a host name that resolves only to this node, because the other nodes may be missing from DNS by mistake.
  // A node's own IP address needs no warning, because that node is the one that the others join.
  if (others + errors.length === 0)
    warnings.push(
      ...addresses.filter(isName).map((address) => ({ address, error: 'it leads only to this node itself' }))
    )
  return { joined: addresses.length - errors.length, errors, others, hasSelf, warnings }
}

const isName = (entry: string): boolean => !entry.startsWith('/') && isIP(parseHostAndPort(entry).host) === 0

/**
 * Returns whether an address belongs to this machine but has an IP version on which the node does not listen. For
 * example, the machine's name may resolve to an IPv6 address while the node listens only on IPv4. A failure at such an
 * address does not indicate a missing node.
 */
const isOtherFamilyOf = (own: readonly string[], address: string): boolean =>
  own.length > 0 &&
  !own.some((one) => one.startsWith(address.slice(0, '/ip4'.length))) &&
  endpointsOf([address]).some(isLocal)

/**
 * Formats the failures of one entry. Each reason is prefixed with its address, unless the entry or the reason already
 * contains that address.
 */
function describe(entry: string, failures: readonly JoinFailure[]): string {
  const texts = failures.map(({ address, reason }) => {
    const [endpoint] = endpointsOf([address])
    if (address === entry) return reason
    if (endpoint === undefined) return `${address}: ${reason}`
    const place = formatEndpoint(endpoint)
    return [endpoint.host, place].includes(entry) || reason.includes(place) ? reason : `${place}: ${reason}`
  })
  const more = texts.length - MAX_SHOWN_FAILURES
  return [...texts.sort().slice(0, MAX_SHOWN_FAILURES), ...(more > 0 ? [`and ${more} more`] : [])].join('; ')
}
