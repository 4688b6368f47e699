/**
 * Decides in which order a libp2p host dials the addresses of a peer. Used by the cluster network and by the embedded IPFS node.
 *
 * libp2p dials one address after the other, public ones first. But members should use their private network if they have one. Also, an address behind a
 * firewall may use up the time limit of every attempt, so it goes to the end of the list once it has done that.
 */

import type { Address, Transport } from '@libp2p/interface'
import { isLoopback, isPrivate } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { BoundedMap } from '@quorate/base'

/** An address that fails sooner does not hold up the others. */
const SLOW_MS = 1000
const MAX_SLOW_ADDRESSES = 1024

export class DialOrder {
  readonly #prefersPrivate: (address: Multiaddr) => boolean
  /** When each address failed slowly for the last time, by `performance.now()`. The oldest is first. */
  readonly #failedAtMs = new BoundedMap<string, number>(MAX_SLOW_ADDRESSES)

  /** @param prefersPrivate - whether the address is that of a peer whose private addresses come before its public ones */
  constructor(prefersPrivate: (address: Multiaddr) => boolean) {
    this.#prefersPrivate = prefersPrivate
  }

  /** For the option `addressSorter` of libp2p. */
  readonly compare = (a: Address, b: Address): -1 | 0 | 1 => {
    const order =
      this.#lastFailureMs(a) - this.#lastFailureMs(b) ||
      this.#rank(a) - this.#rank(b) ||
      Number(b.isCertified) - Number(a.isCertified)
    return Math.sign(order) as -1 | 0 | 1
  }

  /** Wraps a transport of libp2p, to learn which addresses fail. */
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
    // A name stays valid when the IP address of a peer changes.
    if (multiaddr.toString().startsWith('/dns')) return 0
    if (isLoopback(multiaddr)) return 3
    return isPrivate(multiaddr) === this.#prefersPrivate(multiaddr) ? 1 : 2
  }
}
