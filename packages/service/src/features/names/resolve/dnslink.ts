/**
 * Reads the path that a domain links to, from the TXT records of `_dnslink.<domain>`. Called by `name-resolver.ts`.
 *
 * @see https://dnslink.dev/
 */

import { Resolver } from 'node:dns/promises'
import { errorMessage } from '@quorate/base'
import { ApiError, type ContentPath, parseContentPath } from '@quorate/client/api'
import type { Answer } from './lookup-cache.ts'

const PREFIX = 'dnslink='
/** `node:dns` does not report the TTL of TXT records. */
const TTL_MS = 60_000
/** How long a site stays reachable while its DNS servers do not reply. */
const STALE_MS = 60 * 60_000

/** @param servers - as for `dns.setServers`. Empty: those of the system */
export async function lookUpDnslink(
  domain: string,
  servers: readonly string[],
  signal: AbortSignal
): Promise<Answer<ContentPath>> {
  // Each lookup has its own resolver, because `cancel` ends all queries of one.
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

/** Of several valid links, the first in sorted order counts, so that all peers choose the same. */
function linkIn(domain: string, records: readonly (readonly string[])[]): ContentPath {
  const links = records
    // `node:dns` gives one character for each byte.
    .map((strings) => Buffer.from(strings.join(''), 'latin1').toString().trim())
    .filter((text) => text.startsWith(PREFIX))
    .map((text) => text.slice(PREFIX.length).trim())
    // Old records have only a CID.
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
