/**
 * Decides which IP addresses a public node may connect to, so that an untrusted node cannot make it send requests into
 * its own private network. The check applies to the IP address that the socket really connects to: a DNS name is
 * resolved only once, by the socket's own `lookup` function.
 *
 * @see docs/decisions/0064-being-reached.md
 */

import { lookup } from 'node:dns'
import { BlockList, isIP, type LookupFunction } from 'node:net'
import { machineAddresses } from '@quorate/base'

/**
 * How far an address is trusted, according to who supplied it. `operator`: the configuration or a member. `origin`: the
 * `origins` of a pin. `stranger`: anybody else.
 */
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

/**
 * Builds a matcher for IP ranges. An IPv4 range also matches the IPv4-mapped IPv6 form of its addresses.
 *
 * @param ranges - CIDR ranges such as `10.0.0.0/8`, or single addresses
 */
function listOf(ranges: readonly string[]): BlockList {
  const list = new BlockList()
  for (const range of ranges) {
    const [ip = '', bits] = range.split('/')
    if (bits === undefined) list.addAddress(ip, familyOf(ip))
    else list.addSubnet(ip, Number(bits), familyOf(ip))
  }
  return list
}

/**
 * The IPv4 ranges that are not routed on the internet, according to IANA's registry of special-purpose addresses, plus
 * multicast.
 */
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

/**
 * Returns the IPv6 range that a NAT64 router translates to this IPv4 range. The IPv4 address is in the last 32 bits.
 */
function behindNat64(range: string): string {
  const [ip, bits] = range.split('/')
  return `64:ff9b::${ip}/${96 + Number(bits)}`
}

/**
 * All special-purpose ranges. Teredo (in 2001::/23) and 6to4 (2002::/16) are included because their addresses embed an
 * IPv4 address, as NAT64 addresses do.
 */
const special = listOf([...SPECIAL_IPV4, ...SPECIAL_IPV4.map(behindNat64), '2001::/23', '2001:db8::/32', '2002::/16'])
const routed = listOf(['0.0.0.0/0', '2000::/3', '64:ff9b::/96'])
/**
 * The link-local and metadata addresses, from which cloud machines get their credentials. Even the origins of a pin may
 * not use them.
 */
const linkLocal = listOf(['169.254.0.0/16', behindNat64('169.254.0.0/16'), 'fe80::/10', 'fd00:ec2::/32'])

export const isPublicIp = (ip: string): boolean => routed.check(ip, familyOf(ip)) && !special.check(ip, familyOf(ip))

/** How long the list of this machine's own addresses is cached. */
const OWN_ADDRESSES_MS = 10_000

export class AddressGuard {
  readonly #allowed: BlockList
  #own: { readonly list: BlockList; readonly untilMs: number } | undefined

  /** @param allowedNetworks - ranges such as `10.0.0.0/8` that may be dialled whoever supplied the address */
  constructor(allowedNetworks: readonly string[]) {
    this.#allowed = listOf(allowedNetworks)
  }

  /** Whether this IP address is in one of the allowed networks. */
  isListed(ip: string): boolean {
    return isIP(ip) !== 0 && this.#allowed.check(ip, familyOf(ip))
  }

  allows(ip: string, trust: Trust): boolean {
    if (trust === 'operator' || this.isListed(ip)) return true
    if (trust === 'origin') return !linkLocal.check(ip, familyOf(ip))
    return isPublicIp(ip) && !this.#isOwn(ip)
  }

  /**
   * Returns the `lookup` option for a socket to this host. That function resolves the name and drops the addresses that
   * are not allowed. Node.js does not call `lookup` if the host is already an IP address, so that case is checked here.
   *
   * @param host - the host, exactly as it is passed to the socket
   * @throws {AddressRefusedError} if the host is an IP address that is not allowed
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

  /**
   * Whether an IP address belongs to this machine. Such an address is refused even if it is public, because a
   * connection to it would bypass the firewall in front of the machine.
   */
  #isOwn(ip: string): boolean {
    const nowMs = performance.now()
    if (this.#own === undefined || nowMs > this.#own.untilMs)
      this.#own = { list: listOf(machineAddresses().map(({ address }) => address)), untilMs: nowMs + OWN_ADDRESSES_MS }
    return this.#own.list.check(ip, familyOf(ip))
  }
}
