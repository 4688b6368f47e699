/**
 * Determines this node's external IPv4 address by a majority vote among the addresses at which other nodes report
 * seeing it. Used by `outer-address.ts`.
 */

import { isIPv4 } from 'node:net'
import { BoundedMap } from '@quorate/base'
import { isPublicIp } from '../transport/address-guard.ts'
import { networkOf } from '../transport/ip-network.ts'

/** Only the reports from this many most recent /24 networks are kept, so that a new address soon wins the majority. */
const MAX_NETWORKS = 9
const MIN_NETWORKS = 2

export class Observations {
  /** The most recent reported address from each /24 network. The oldest report is first. */
  readonly #reports = new BoundedMap<string, string>(MAX_NETWORKS)

  /**
   * Records a report. Each /24 network has one vote, however many nodes it contains. Reports from private networks are
   * ignored, because a node there does not see this node's external address.
   */
  add(observerIp: string, observedIp: string): void {
    if (!isIPv4(observerIp) || !isPublicIp(observerIp) || !isIPv4(observedIp)) return
    this.#reports.set(networkOf(observerIp), observedIp)
  }

  /** Whether the most recent report matches the address that the majority reports. */
  get isSettled(): boolean {
    const { agreed } = this
    return agreed !== undefined && [...this.#reports.values()].at(-1) === agreed
  }

  /**
   * The public IP address that more than half of the networks report, and at least two. Undefined if there is no such
   * address.
   */
  get agreed(): string | undefined {
    for (const [ip, votes] of Map.groupBy(this.#reports.values(), (reported) => reported))
      if (votes.length >= MIN_NETWORKS && 2 * votes.length > this.#reports.size && isPublicIp(ip)) return ip
    return undefined
  }
}
