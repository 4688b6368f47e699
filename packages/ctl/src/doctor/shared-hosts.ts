/**
 * The `doctor` check that warns if web pages uploaded by owners can set cookies for the dashboard.
 *
 * Cookies are shared between ports, and a page can set them for any parent domain that is not a public suffix. With
 * enough cookies, the browser's requests become too large, and the dashboard responds with status 431.
 */

import { isIP } from 'node:net'
import { isLoopbackIp } from '@quorate/base'
import type { Facts } from './facts.ts'
import { type Finding, warning } from './finding.ts'

/**
 * Returns the registrable domain of a host, for example `example.org` for `a.example.org`. Instead of the Public Suffix
 * List, it uses a heuristic that recognises suffixes such as `org` and `co.uk`.
 */
const siteOf = (host: string): string =>
  isIP(host) === 0 ? (/[^.]+\.(?:(?:ac|com?|edu|gov?|net?|org?)\.[a-z]{2}|[^.]+)$/.exec(host)?.[0] ?? host) : host

const isLocal = (host: string): boolean => host === 'localhost' || isLoopbackIp(host)

/** Returns one warning for each registrable domain that serves both content and a dashboard. */
export function sharedHosts({ agent, checks = [], hasOwners, calledHosts = [] }: Facts): Finding[] {
  if (hasOwners !== true) return []
  const pages = checks.flatMap(({ id, name, pageHosts = [] }) =>
    [...pageHosts, ...(id === agent.id && pageHosts.length > 0 ? calledHosts : [])].map((host) => ({ id, name, host }))
  )
  const bySite = new Map<string, Finding>()
  for (const { id, name, contentHosts = [] } of checks) {
    for (const host of contentHosts) {
      const site = siteOf(host)
      const page = pages.find((one) => siteOf(one.host) === site && (one.id === id || !isLocal(host)))
      if (page === undefined || bySite.has(site)) continue
      const shared = page.host === host ? 'the same host name' : `${page.host}, also in the domain ${site}`
      bySite.set(
        site,
        warning(
          'access',
          `${name} serves content at ${host}, and the web page of ${page.name} is at ${shared}, so a page that an owner uploads can set cookies that lock you out of the web page`,
          'give the gateway a domain of its own, and set api.gateway.public_url on each peer. See docs/start/host-for-others.md'
        )
      )
    }
  }
  return [...bySite.values()]
}
