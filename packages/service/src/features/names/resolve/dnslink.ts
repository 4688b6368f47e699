/**
 * Looks up the content path of a domain in the TXT records of `_dnslink.<domain>`.
 *
 * @see https://dnslink.dev/
 */

import { Resolver } from 'node:dns/promises'
import { errorMessage } from '@quorate/base'
import { ApiError, type ContentPath, parseContentPath } from '@quorate/client/api'
import type { Answer } from './lookup-cache.ts'

const PREFIX = 'dnslink='
/** How long a result is cached. The time is fixed, because `node:dns` does not report the TTL of TXT records. */
const TTL_MS = 60_000
/** How long a cached result may still be used while the DNS servers do not reply. */
const STALE_MS = 60 * 60_000

/**
 * Looks up the DNSLink of a domain, without using a cache.
 *
 * @param servers - DNS servers in the format of `dns.setServers`. If empty, the system's servers are used
 */
export async function lookUpDnslink(
  domain: string,
  servers: readonly string[],
  signal: AbortSignal
): Promise<Answer<ContentPath>> {
  // Each lookup needs its own resolver, because `cancel` aborts all queries of a resolver.
  const resolver = new Resolver({ timeout: 2_000, tries: 2 })
  if (servers.length > 0) resolver.setServers(servers)
  signal.addEventListener('abort', () => resolver.cancel(), { once: true })
  const records = await resolver.resolveTxt(`_dnslink.${domain}`).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOTFOUND' || error.code === 'ENODATA') return []
    throw new Error(`the DNS servers gave no answer for _dnslink.${domain} (${error.code})`, { cause: error })
  })
  const nowMs = Date.now()
  return { value: linkIn(domain, records), freshUntilMs: nowMs + TTL_MS, usableUntilMs: nowMs + STALE_MS }
}

/**
 * Extracts the link from TXT records. If several are valid, the first in sorted order is used, so that all peers choose
 * the same one.
 */
function linkIn(domain: string, records: readonly (readonly string[])[]): ContentPath {
  const links = records
    // `node:dns` returns each byte as one character, so decode the text as UTF-8 here.
    .map((strings) => Buffer.from(strings.join(''), 'latin1').toString().trim())
    .filter((text) => text.startsWith(PREFIX))
    .map((text) => text.slice(PREFIX.length).trim())
    // Records in the old format contain only a CID.
    .map((link) => (link.startsWith('/') ? link : `/ipfs/${link}`))
    .sort()
  let reason = `_dnslink.${domain} has no TXT record that begins with "${PREFIX}"`
  for (const link of links) {
    try {
      return parseContentPath(link)
    } catch (error) {
      reason = `the TXT record of _dnslink.${domain} has an ${errorMessage(error)}`
    }
  }
  throw new ApiError('content-not-found', `cannot resolve ${domain}: ${reason}`)
}
