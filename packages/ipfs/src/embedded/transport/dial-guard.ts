/**
 * Applies `AddressGuard` to the dials of libp2p. Trust is attached to exact addresses instead of peer IDs, because an
 * untrusted node can append any peer ID to any address.
 */

import { isIP, type LookupFunction } from 'node:net'
import type { Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { addToCount } from '@quorate/base'
import { withoutPeerId } from '@quorate/wire/hosts'
import { type AddressGuard, AddressRefusedError, type Trust } from './address-guard.ts'

export class DialGuard {
  readonly #guard: AddressGuard
  #ofOperator: ReadonlySet<string> = new Set()
  /** For each origin address, the number of running pins that name it. */
  readonly #origins = new Map<string, number>()

  constructor(guard: AddressGuard) {
    this.#guard = guard
  }

  /**
   * Replaces the set of fully trusted addresses, which are the addresses of the cluster's known nodes and of the
   * bootstrap nodes.
   */
  trust(addresses: readonly Multiaddr[]): void {
    this.#ofOperator = new Set(addresses.map(withoutPeerId))
  }

  /** Gives these addresses the trust level `origin` until the returned object is disposed of. */
  trustOrigins(origins: readonly Multiaddr[]): Disposable {
    const count = (change: number): void => {
      for (const key of origins.map(withoutPeerId)) {
        addToCount(this.#origins, key, change)
      }
    }
    count(1)
    return { [Symbol.dispose]: () => count(-1) }
  }

  /** Whether a running pin names this address as an origin. */
  isOrigin(address: Multiaddr): boolean {
    return this.#origins.has(withoutPeerId(address))
  }

  /**
   * A quick check that needs no DNS lookup. Returns false if a dial to this address would certainly be refused. An
   * address with a DNS name always passes.
   */
  mayAllow(address: Multiaddr): boolean {
    const host = hostOf(address)
    return host !== undefined && (isIP(host) === 0 || this.#guard.allows(host, this.#trustIn(address)))
  }

  /**
   * Returns the `lookup` option for a socket to this address, according to its trust level. See
   * `AddressGuard.lookupFor`.
   */
  lookupFor(address: Multiaddr, host: string): LookupFunction {
    return this.#guard.lookupFor(host, this.#trustIn(address))
  }

  /**
   * Wraps the TCP transport so that its dials are checked. The check is injected as the `lookup` option, which the
   * transport passes on to its socket. Addresses without a host are refused unless they are fully trusted, because the
   * transport would also dial Unix sockets.
   */
  watch<Components>(make: (components: Components) => Transport): (components: Components) => Transport {
    return (components) => {
      const transport = make(components)
      const dial: Transport['dial'] = async (address, options) => {
        if (this.#trustIn(address) === 'operator') return await transport.dial(address, options)
        const host = hostOf(address)
        if (host === undefined) throw new AddressRefusedError(address.toString())
        const guarded = { ...options, lookup: this.lookupFor(address, host) }
        return await transport.dial(address, guarded)
      }
      return Object.create(transport, { dial: { value: dial } }) as Transport
    }
  }

  #trustIn(address: Multiaddr): Trust {
    const key = withoutPeerId(address)
    return this.#ofOperator.has(key) ? 'operator' : this.#origins.has(key) ? 'origin' : 'stranger'
  }
}

/** Returns the IP address or DNS name at the start of a multiaddress, or undefined if it starts with anything else. */
function hostOf(address: Multiaddr): string | undefined {
  const [first] = address.getComponents()
  return /^(?:ip[46]|dns(?:[46]|addr)?)$/.test(first?.name ?? '') && first?.value ? first.value : undefined
}
