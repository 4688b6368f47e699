/**
 * Decides to which IP addresses a public node connects, so that an address from a stranger cannot make it send requests into its own network.
 * The check applies to the address that the socket connects to: a name is resolved once, by the `lookup` of that socket.
 *
 * @see docs/decisions/0064-being-reached.md
 */

import { lookup } from 'node:dns'
import { BlockList, isIP, type LookupFunction } from 'node:net'
import { machineAddresses } from '@quorate/base'

/** Who has named an address: the configuration or a member, the `origins` of a pin, or anybody else. */
export type Trust = 'operator' | 'origin' | 'stranger'

export class AddressRefusedError extends Error {
  static override readonly name = 'AddressRefusedError'
  override readonly name = 'AddressRefusedError'
  readonly code = 'address-refused'

  constructor(address: string) {
    super(`${address} is not a public address, and is not in ipfs_connector.embedded.allowed_networks`)
  }
}

const familyOf = (ip: string): 'ipv4' | 'ipv6' => (isIP(ip) === 6 ? 'ipv6' : 'ipv4')

/** An IPv4 range of the list also matches the same addresses mapped to IPv6. @param ranges - such as `10.0.0.0/8`, or single addresses */
function listOf(ranges: readonly string[]): BlockList {
  const list = new BlockList()
  for (const range of ranges) {
    const [ip = '', bits] = range.split('/')
    if (bits === undefined) list.addAddress(ip, familyOf(ip))
    else list.addSubnet(ip, Number(bits), familyOf(ip))
  }
  return list
}

/** The ranges of IANA's registry of special-purpose addresses that the internet does not route, and multicast. */
const SPECIAL_IPV4 = [
  '0.0.0.0/8',
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.0.0.0/24',
  '192.0.2.0/24',
  '192.168.0.0/16',
  '198.18.0.0/15',
  '198.51.100.0/24',
  '203.0.113.0/24',
  '224.0.0.0/3'
]

/** A NAT64 router passes these on to the IPv4 address in their last 32 bits. */
function behindNat64(range: string): string {
  const [ip, bits] = range.split('/')
  return `64:ff9b::${ip}/${96 + Number(bits)}`
}

/** Teredo (in 2001::/23) and 6to4 (2002::/16) contain an IPv4 address too. */
const special = listOf([...SPECIAL_IPV4, ...SPECIAL_IPV4.map(behindNat64), '2001::/23', '2001:db8::/32', '2002::/16'])
const routed = listOf(['0.0.0.0/0', '2000::/3', '64:ff9b::/96'])
/** Cloud machines get their credentials from these addresses. */
const linkLocal = listOf(['169.254.0.0/16', behindNat64('169.254.0.0/16'), 'fe80::/10', 'fd00:ec2::/32'])

export const isPublicIp = (ip: string): boolean => routed.check(ip, familyOf(ip)) && !special.check(ip, familyOf(ip))

/** How long the list of this machine's addresses is used. */
const OWN_ADDRESSES_MS = 10_000

export class AddressGuard {
  readonly #allowed: BlockList
  #own: { readonly list: BlockList; readonly untilMs: number } | undefined

  /** @param allowedNetworks - ranges that anybody may name, such as `10.0.0.0/8` */
  constructor(allowedNetworks: readonly string[]) {
    this.#allowed = listOf(allowedNetworks)
  }

  /** Whether the operator has allowed this address. */
  isListed(ip: string): boolean {
    return isIP(ip) !== 0 && this.#allowed.check(ip, familyOf(ip))
  }

  allows(ip: string, trust: Trust): boolean {
    if (trust === 'operator' || this.isListed(ip)) return true
    if (trust === 'origin') return !linkLocal.check(ip, familyOf(ip))
    return isPublicIp(ip) && !this.#isOwn(ip)
  }

  /**
   * Returns the option `lookup` for a socket to this host. Node does not call it for an IP address, which is therefore checked here.
   *
   * @param host - exactly as the socket gets it
   * @throws {AddressRefusedError}
   */
  lookupFor(host: string, trust: Trust): LookupFunction {
    if (isIP(host) !== 0 && !this.allows(host, trust)) throw new AddressRefusedError(host)
    return (name, options, done) =>
      lookup(name, { ...options, all: true }, (error, found) => {
        if (error !== null) return done(error, [])
        const allowed = found.filter(({ address }) => this.allows(address, trust))
        const [first] = allowed
        if (first === undefined) done(new AddressRefusedError(name), [])
        else if (options.all === true) done(null, allowed)
        else done(null, first.address, first.family)
      })
  }

  /** A connection to a public address of this machine does not pass the firewall in front of it. */
  #isOwn(ip: string): boolean {
    const nowMs = performance.now()
    if (this.#own === undefined || nowMs > this.#own.untilMs)
      this.#own = { list: listOf(machineAddresses().map(({ address }) => address)), untilMs: nowMs + OWN_ADDRESSES_MS }
    return this.#own.list.check(ip, familyOf(ip))
  }
}
