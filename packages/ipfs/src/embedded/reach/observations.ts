/** Decides from the reports of other nodes which IPv4 address they see this node at. Used by `outer-address.ts`. */

import { isIPv4 } from 'node:net'
import { BoundedMap } from '@quorate/base'
import { isPublicIp } from '../transport/address-guard.ts'
import { networkOf } from '../transport/ip-network.ts'

/** Only the latest reports count, so that a new address soon has the majority. */
const MAX_NETWORKS = 9
const MIN_NETWORKS = 2

export class Observations {
  /** The last report from each network. The oldest is first. */
  readonly #reports = new BoundedMap<string, string>(MAX_NETWORKS)

  /** A network has one vote, however many nodes it has. A node in a private network does not see the outer address. */
  add(observerIp: string, observedIp: string): void {
    if (!isIPv4(observerIp) || !isPublicIp(observerIp) || !isIPv4(observedIp)) return
    this.#reports.set(networkOf(observerIp), observedIp)
  }

  /** Whether the latest report names the agreed address. */
  get isSettled(): boolean {
    const { agreed } = this
    return agreed !== undefined && [...this.#reports.values()].at(-1) === agreed
  }

  /** The public address that more than half of the networks report. */
  get agreed(): string | undefined {
    for (const [ip, votes] of Map.groupBy(this.#reports.values(), (reported) => reported))
      if (votes.length >= MIN_NETWORKS && 2 * votes.length > this.#reports.size && isPublicIp(ip)) return ip
    return undefined
  }
}
