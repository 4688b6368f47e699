/**
 * Decides which addresses a public node announces to the DHT, and tracks whether other nodes on the internet can reach
 * it at those addresses. Created by `network.ts`.
 */

import { isIP } from 'node:net'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { isLocalName, type Logger } from '@quorate/base'
import { hostOf, isLoopbackAddress, withoutPeerId } from '@quorate/wire/hosts'
import type { PublicReachState, PublicStatus } from '../../connector.ts'
import { type AddressGuard, isPublicIp } from '../transport/address-guard.ts'
import { type Resolve, resolveName, type Scope, scopeOfName } from './host-names.ts'
import { OuterAddress, type OuterAddressComponents } from './outer-address.ts'

/** How long an incoming connection from the internet counts as proof that this node is reachable. */
const REACHED_MS = 24 * 3_600_000
/** How often the DNS names in the configured addresses are resolved. */
const REFRESH_MS = 15_000

export interface PublicAddressesComponents extends Omit<OuterAddressComponents, 'addressAt' | 'onChange'> {
  readonly guard: AddressGuard
  readonly isSource: (peer: string) => boolean
  readonly logger: Logger
  readonly resolve?: Resolve
}

export class PublicAddresses {
  readonly #components: PublicAddressesComponents
  readonly #configured: readonly string[]
  readonly #outer: OuterAddress
  /** The scope of each configured DNS name. A name keeps its last known scope while it cannot be resolved. */
  readonly #names = new Map<string, Scope>()
  readonly #resolving = new Set<string>()
  #reachedAtMs = Number.NEGATIVE_INFINITY
  #closedAtMs = Number.NEGATIVE_INFINITY
  #timer: NodeJS.Timeout | undefined

  /** @param configured - the addresses that the operator has given in addition to the listen addresses */
  constructor(components: PublicAddressesComponents, configured: readonly string[]) {
    this.#components = components
    this.#configured = configured.map((address) => withoutPeerId(multiaddr(address)))
    const { libp2p, isSource } = components
    this.#outer = new OuterAddress({
      ...components,
      addressAt: (ip) => this.#addressAt(ip),
      onChange: () => this.#onFinding()
    })
    libp2p.addEventListener('connection:open', ({ detail: { direction, remoteAddr, remotePeer } }) => {
      if (direction === 'inbound' && !isSource(remotePeer.toString()) && isPublicIp(hostOf(remoteAddr)))
        this.#reachedAtMs = performance.now()
    })
  }

  /** Starts the periodic checks. Call this after the libp2p host has started listening. */
  async start(): Promise<void> {
    await this.#outer.start()
    this.#refresh()
    this.#timer = setInterval(() => this.#refresh(), REFRESH_MS)
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await this.#outer.stop()
  }

  /**
   * Checks the addresses again soon. Call this when the node has reconnected to the DHT, because it may have moved to
   * another network.
   */
  checkSoon(): void {
    this.#refresh()
    this.#outer.checkSoon()
  }

  /**
   * The node's external address, if it is confirmed to be reachable. The libp2p host must include it in its own
   * addresses.
   */
  get confirmed(): Multiaddr | undefined {
    const { finding } = this.#outer
    return finding?.result === 'open' ? finding.address : undefined
  }

  /** Returns the addresses to announce: the node's public addresses, and its addresses in `allowed_networks`. */
  announced(): Multiaddr[] {
    return this.#components.libp2p.getMultiaddrs().filter((address) => this.#scopeOf(address) !== 'private')
  }

  status(): Pick<PublicStatus, 'state' | 'addresses' | 'closedAddress' | 'privateNames'> {
    const announced = this.announced()
    const { finding } = this.#outer
    const names = this.#configured.filter((address) => address.startsWith('/dns'))
    return {
      state: this.#stateWith(announced),
      addresses: announced.map(withoutPeerId),
      ...(finding?.result === 'closed' && { closedAddress: finding.address.toString() }),
      privateNames: [...new Set(names.filter((address) => this.#scopeOf(address) === 'private').map(hostOf))]
    }
  }

  #stateWith(announced: readonly Multiaddr[]): PublicReachState {
    const open = announced.filter((address) => this.#scopeOf(address) === 'public')
    if (open.length === 0) return announced.length === 0 ? 'no-address' : 'local'
    if (this.confirmed !== undefined) return 'reached'
    if (this.#reachedAtMs > Math.max(this.#closedAtMs, performance.now() - REACHED_MS)) return 'reached'
    // The state is `closed` only if all public addresses have the host that failed the test. Another address, such as a
    // proxy's, may still be reachable.
    const { finding } = this.#outer
    const isClosed = finding?.result === 'closed' && open.every((one) => hostOf(one) === hostOf(finding.address))
    return isClosed ? 'closed' : 'announced'
  }

  #scopeOf(address: Multiaddr | string): Scope {
    const host = hostOf(address)
    if (isIP(host) !== 0)
      return isPublicIp(host) ? 'public' : this.#components.guard.isListed(host) ? 'listed' : 'private'
    // A `/dnsaddr` name is judged without resolving it, because it points to TXT records and need not have an IP
    // address.
    if (address.toString().startsWith('/dnsaddr/')) return isLocalName(host) ? 'private' : 'public'
    return this.#names.get(host) ?? 'private'
  }

  /**
   * Combines the external IP address with a TCP port. The port of a configured address with that IP is preferred over a
   * listen port, because the operator knows which port the NAT router forwards.
   */
  #addressAt(ip: string): Multiaddr | undefined {
    const own = this.#components.libp2p.getMultiaddrs().map(withoutPeerId)
    const plain = own.filter((address) => /^\/ip4\/[^/]+\/tcp\/\d+$/.test(address) && !isLoopbackAddress(address))
    const isGiven = (address: string): boolean => this.#configured.includes(address)
    const chosen =
      plain.find((address) => hostOf(address) === ip && isGiven(address)) ??
      plain.find((address) => !isGiven(address)) ??
      // Every address can be a configured one, because `--advertise` may name the listen address itself.
      plain[0]
    return chosen === undefined ? undefined : multiaddr(`/ip4/${ip}/tcp/${chosen.split('/')[4]}`)
  }

  #onFinding(): void {
    const { address, result } = this.#outer.finding!
    if (result === 'closed') this.#closedAtMs = performance.now()
    if (result !== 'unknown') {
      const text = `nodes of the internet ${result === 'open' ? 'can' : 'cannot'} connect to the IPFS node`
      this.#components.logger.info({ address: address.toString() }, text)
    }
  }

  #refresh(): void {
    const { guard, resolve = resolveName } = this.#components
    for (const name of this.#configured.filter((address) => /^\/dns[46]?\//.test(address)).map(hostOf)) {
      if (this.#resolving.has(name)) continue
      this.#resolving.add(name)
      void scopeOfName(name, guard, resolve).then((scope) => {
        this.#resolving.delete(name)
        if (scope !== undefined) this.#names.set(name, scope)
      })
    }
  }
}
