/** Joins the nodes at some addresses, and says which of them have failed. Used by `pool.ts`, and by the wide-area pool. */

import { isIP } from 'node:net'
import { type AbortOptions, errorMessage } from '@quorate/base'
import type { JoinOutcome } from '@quorate/client/api'
import { isLookup, lookupLabel, ONLY_LOCAL, parseHostAndPort, resolveJoinAddress } from '@quorate/config'
import type { Gossip, JoinFailure } from '@quorate/gossip'
import { endpointsOf, formatEndpoint, isLocal } from '../network/port-probe.ts'

/** A name may have hundreds of addresses. */
const MAX_SHOWN_FAILURES = 8

/**
 * A host name often stands for all servers, this one included. Such an entry is an error if no other node answers. An entry that names only this
 * node counts in `joined`, because all nodes may be given the same list or command.
 */
export interface JoinReport extends JoinOutcome {
  /** The number of entries through which another node has answered. @default joined */
  readonly others?: number
  /** Whether this node is among the addresses. It may then be the first one that the others join. */
  readonly hasSelf?: boolean
  /** What is wrong with entries that count in `joined`. It matters while the node waits for a cluster. */
  readonly warnings?: JoinOutcome['errors']
}

export const othersIn = ({ joined, others = joined }: JoinReport): number => others

/** @param options - `defaultPort`: for addresses without one */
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
      // Addresses come here from APIs and peers too. Only `keep-joined.ts` carries out lookups.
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
  // A name may lack the other nodes by mistake. A node that is given only its own IP address is the one that the others join.
  if (others + errors.length === 0)
    warnings.push(
      ...addresses.filter(isName).map((address) => ({ address, error: 'it leads only to this node itself' }))
    )
  return { joined: addresses.length - errors.length, errors, others, hasSelf, warnings }
}

const isName = (entry: string): boolean => !entry.startsWith('/') && isIP(parseHostAndPort(entry).host) === 0

/** The name of this machine may also have an IPv6 address while the node listens only on IPv4, or the reverse. That is no missing node. */
const isOtherFamilyOf = (own: readonly string[], address: string): boolean =>
  own.length > 0 &&
  !own.some((one) => one.startsWith(address.slice(0, '/ip4'.length))) &&
  endpointsOf([address]).some(isLocal)

/** Puts the address before each reason, unless the entry or the reason has it already. */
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
