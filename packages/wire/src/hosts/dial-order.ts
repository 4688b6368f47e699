/**
 * Decides in which order a libp2p host dials the addresses of a peer. Used by the cluster network and by the embedded
 * IPFS node.
 *
 * libp2p dials the addresses one after the other, and by default tries public addresses first. That order has two
 * problems. Members should use their private network if they have one. And an address behind a firewall can use up the
 * whole timeout of every attempt, so an address that has failed slowly is moved to the end of the list.
 */

import type { Address, Transport } from '@libp2p/interface'
import { isLoopback, isPrivate } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { BoundedMap } from '@quorate/base'

/**
 * A dial that takes at least this long to fail moves its address to the end of the list. Faster failures hardly delay
 * the other addresses.
 */
const SLOW_MS = 1000
const MAX_SLOW_ADDRESSES = 1024

export class DialOrder {
  readonly #prefersPrivate: (address: Multiaddr) => boolean
  /** The time of each address's most recent slow failure, from `performance.now()`. The oldest entry is first. */
  readonly #failedAtMs = new BoundedMap<string, number>(MAX_SLOW_ADDRESSES)

  /**
   * @param prefersPrivate - given an address, returns whether that peer's private addresses should be dialled before
   *   its public addresses
   */
  constructor(prefersPrivate: (address: Multiaddr) => boolean) {
    this.#prefersPrivate = prefersPrivate
  }

  /** The comparison function to pass as libp2p's `addressSorter` option. */
  readonly compare = (a: Address, b: Address): -1 | 0 | 1 => {
    const order =
      this.#lastFailureMs(a) - this.#lastFailureMs(b) ||
      this.#rank(a) - this.#rank(b) ||
      Number(b.isCertified) - Number(a.isCertified)
    return Math.sign(order) as -1 | 0 | 1
  }

  /** Wraps a libp2p transport in order to record which addresses fail slowly. */
  watch<Components>(make: (components: Components) => Transport): (components: Components) => Transport {
    return (components) => {
      const transport = make(components)
      const dial: Transport['dial'] = async (address, options) => {
        const key = address.toString()
        const beganMs = performance.now()
        this.#failedAtMs.delete(key)
        try {
          return await transport.dial(address, options)
        } catch (error) {
          if (performance.now() - beganMs >= SLOW_MS || options.signal.aborted)
            this.#failedAtMs.set(key, performance.now())
          throw error
        }
      }
      return Object.create(transport, { dial: { value: dial } }) as Transport
    }
  }

  #lastFailureMs({ multiaddr }: Address): number {
    return this.#failedAtMs.get(multiaddr.toString()) ?? 0
  }

  #rank({ multiaddr }: Address): number {
    // DNS names come first, because they stay valid when a peer's IP address changes.
    if (multiaddr.toString().startsWith('/dns')) return 0
    if (isLoopback(multiaddr)) return 3
    return isPrivate(multiaddr) === this.#prefersPrivate(multiaddr) ? 1 : 2
  }
}
