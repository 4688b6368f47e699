/**
 * Reads the address of an HTTP API in the spellings that the command-line programs accept, and looks up the addresses
 * behind `/dnsaddr/NAME`.
 *
 * @see https://github.com/multiformats/multiaddr/blob/master/protocols/DNSADDR.md
 */

import { parseMultiaddr } from './api/identifiers.ts'
import { orUndefined } from './api/thrown.ts'

/**
 * Converts `host` or `host:port` to a multiaddr. The host is a name or an IP address. An IPv6 address needs brackets if
 * a port follows. A multiaddr or a URL is returned unchanged, for the caller to validate.
 *
 * @throws {SyntaxError} if the text has none of these forms
 */
export function parseApiAddress(text: string, defaultPort: number): string {
  if (text.startsWith('/')) return text
  if (text.includes('://')) return text.replace(/^\w+/, (scheme) => scheme.toLowerCase())
  const match = /^\[([^\]/]+)\](?::(\d+))?$/.exec(text) ?? /^([\w.-]+)(?::(\d+))?$/.exec(text)
  const [, host = text, port = defaultPort] = match ?? []
  const protocol = match === null || text.startsWith('[') ? 'ip6' : /^[\d.]+$/.test(host) ? 'ip4' : 'dns'
  try {
    // Escaping a slash makes it invalid. Otherwise the host could add parts to the multiaddr.
    return parseMultiaddr(`/${protocol}/${host.replaceAll('/', '%2F')}/tcp/${port}`)
  } catch (cause) {
    const forms = `host:port such as "127.0.0.1:${defaultPort}", a URL or a multiaddr`
    throw new SyntaxError(`invalid address ${JSON.stringify(text)}: expected ${forms}`, { cause })
  }
}

/** Limits the lookups for one name, because records can refer to each other in a circle. */
const MAX_LOOKUPS = 16
const MAX_ADDRESSES = 32
const LOOKUP_TIMEOUT_MS = 2_500
/** The records that can lead to an API. In particular, a record cannot name a Unix socket of this machine. */
const OVER_TCP = /^\/(?:ip[46]|dns[46]?)\/[^/]+\/tcp\/\d+(?:\/(?:tls|https?|tls\/http|p2p\/\w+))?$/

/**
 * Returns the multiaddrs in the TXT records of `/dnsaddr/NAME`, and follows records that are such addresses themselves.
 * With a suffix, such as `/p2p/<peer ID>`, only the records that end in it count. Any other address is returned as it
 * is. Node.js only.
 *
 * @throws {Error} if the lookup fails, or finds no TCP address
 */
export async function resolveDnsaddr(address: string, signal?: AbortSignal): Promise<string[]> {
  const [, name, suffix = ''] = /^\/dnsaddr\/([^/]+)(.*?)\/?$/.exec(address) ?? []
  if (name === undefined) return [address]
  const dns = process.getBuiltinModule('node:dns')
  const resolver = new dns.promises.Resolver({ timeout: LOOKUP_TIMEOUT_MS, tries: 2 })
  resolver.setServers(dns.getServers())
  const cancel = (): void => resolver.cancel()
  signal?.addEventListener('abort', cancel)
  const [names, found] = [new Set([name]), new Set<string>()]
  let reason = 'no TXT record has the form dnsaddr=/ip4/<address>/tcp/<port>'
  for (const next of names) {
    if (signal?.aborted === true) break
    const records = await resolver.resolveTxt(`_dnsaddr.${next}`).catch((error: Error) => {
      reason = error.message
      return []
    })
    for (const record of records) {
      const [, target = '', nested] = /^dnsaddr=(\/dnsaddr\/([^/]+).*|.*)$/.exec(record.join('')) ?? []
      if (nested !== undefined && names.size < MAX_LOOKUPS) names.add(nested)
      else if (OVER_TCP.test(target) && target.endsWith(suffix) && isMultiaddr(target)) found.add(target)
    }
  }
  signal?.removeEventListener('abort', cancel)
  signal?.throwIfAborted()
  if (found.size === 0) throw new Error(`cannot resolve ${address}: ${reason}`)
  return [...found].slice(0, MAX_ADDRESSES)
}

const isMultiaddr = (text: string): boolean => orUndefined(() => parseMultiaddr(text)) !== undefined
