/** Applies `AddressGuard` to the dials of libp2p. Trust belongs to an exact address, because a stranger can put any peer ID behind any address. */

import { isIP, type LookupFunction } from 'node:net'
import type { Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { withoutPeerId } from '@quorate/wire/hosts'
import { type AddressGuard, AddressRefusedError, type Trust } from './address-guard.ts'

export class DialGuard {
  readonly #guard: AddressGuard
  #ofOperator: ReadonlySet<string> = new Set()
  /** How many running pins name each address. */
  readonly #origins = new Map<string, number>()

  constructor(guard: AddressGuard) {
    this.#guard = guard
  }

  /** Replaces the addresses of the sources and the bootstrap nodes. */
  trust(addresses: readonly Multiaddr[]): void {
    this.#ofOperator = new Set(addresses.map(withoutPeerId))
  }

  /** Trusts the origins of a pin until the result is disposed of. */
  trustOrigins(origins: readonly Multiaddr[]): Disposable {
    const count = (change: number): void => {
      for (const key of origins.map(withoutPeerId)) {
        const pins = (this.#origins.get(key) ?? 0) + change
        if (pins === 0) this.#origins.delete(key)
        else this.#origins.set(key, pins)
      }
    }
    count(1)
    return { [Symbol.dispose]: () => count(-1) }
  }

  /** Whether a running pin names this address. */
  isOrigin(address: Multiaddr): boolean {
    return this.#origins.has(withoutPeerId(address))
  }

  /** False if a dial would be refused without resolving a name. */
  mayAllow(address: Multiaddr): boolean {
    const host = hostOf(address)
    return host !== undefined && (isIP(host) === 0 || this.#guard.allows(host, this.#trustIn(address)))
  }

  /** See `AddressGuard.lookupFor`. */
  lookupFor(address: Multiaddr, host: string): LookupFunction {
    return this.#guard.lookupFor(host, this.#trustIn(address))
  }

  /** Wraps the TCP transport, which passes the options of a dial on to its socket. It would also dial Unix sockets. */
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

/** Undefined unless the address begins with an IP address or a name. */
function hostOf(address: Multiaddr): string | undefined {
  const [first] = address.getComponents()
  return /^(?:ip[46]|dns(?:[46]|addr)?)$/.test(first?.name ?? '') && first?.value ? first.value : undefined
}
