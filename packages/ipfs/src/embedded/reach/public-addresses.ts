/** Decides which addresses a public node announces to the DHT, and knows whether strangers reach it there. Created by `network.ts`. */

import { isIP } from 'node:net'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { isLocalName, type Logger } from '@quorate/base'
import { hostOf, isLoopbackAddress, withoutPeerId } from '@quorate/wire/hosts'
import type { PublicReachState, PublicStatus } from '../../connector.ts'
import { type AddressGuard, isPublicIp } from '../transport/address-guard.ts'
import { type Resolve, resolveName, type Scope, scopeOfName } from './host-names.ts'
import { OuterAddress, type OuterAddressComponents } from './outer-address.ts'

/** How long a connection from the internet counts as proof that this node can be reached. */
const REACHED_MS = 24 * 3_600_000
/** How often the configured names are resolved. */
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
  /** A name keeps its scope while it cannot be resolved. */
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

  /** Call this when the host listens. */
  async start(): Promise<void> {
    await this.#outer.start()
    this.#refresh()
    this.#timer = setInterval(() => this.#refresh(), REFRESH_MS)
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await this.#outer.stop()
  }

  /** Call this when the node is back in the DHT, possibly in another network. */
  checkSoon(): void {
    this.#refresh()
    this.#outer.checkSoon()
  }

  /** The outer address, if it is confirmed. The host must list it among its own. */
  get confirmed(): Multiaddr | undefined {
    const { finding } = this.#outer
    return finding?.result === 'open' ? finding.address : undefined
  }

  /** The public addresses, and those in the allowed networks. */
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
    // Another address, such as that of a proxy, may still be open.
    const { finding } = this.#outer
    const isClosed = finding?.result === 'closed' && open.every((one) => hostOf(one) === hostOf(finding.address))
    return isClosed ? 'closed' : 'announced'
  }

  #scopeOf(address: Multiaddr | string): Scope {
    const host = hostOf(address)
    if (isIP(host) !== 0)
      return isPublicIp(host) ? 'public' : this.#components.guard.isListed(host) ? 'listed' : 'private'
    // Such a name has text records, and need not have an address.
    if (address.toString().startsWith('/dnsaddr/')) return isLocalName(host) ? 'private' : 'public'
    return this.#names.get(host) ?? 'private'
  }

  /** The operator knows best to which port a router forwards. */
  #addressAt(ip: string): Multiaddr | undefined {
    const own = this.#components.libp2p.getMultiaddrs().map(withoutPeerId)
    const plain = own.filter((address) => /^\/ip4\/[^/]+\/tcp\/\d+$/.test(address) && !isLoopbackAddress(address))
    const isGiven = (address: string): boolean => this.#configured.includes(address)
    const chosen =
      plain.find((address) => hostOf(address) === ip && isGiven(address)) ??
      plain.find((address) => !isGiven(address)) ??
      // `--advertise` may name the listen address itself.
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
