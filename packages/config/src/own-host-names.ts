/**
 * Makes the HTTP endpoints accept requests for their own host names: the names in the cluster's DNS, such as
 * `api.service.quorate`, and the host of `public_url`.
 */

import type { ServiceConfig } from './schema.ts'
import { defaultDomains } from './sections/api.ts'

/** Returns patterns for the names in the cluster's DNS, in the syntax of `allowed_hosts`. */
export function ownHostNames(api: ServiceConfig['api'], datacenter: string): readonly string[] {
  // The default domains apply even if this node serves no DNS, because other nodes still answer queries about it.
  return (api.dns?.domains ?? defaultDomains).flatMap((text) => {
    const domain = text.toLowerCase().replace(/\.$/, '')
    if (defaultDomains.includes(domain)) return [`*.${domain}`]
    // A custom domain such as `dev` or `example.org` also contains public names, which an attacker may control. So only
    // the subdomains that the cluster's DNS serves are allowed.
    return ['service', 'node', 'addr'].flatMap((kind) =>
      ['', `.${datacenter}`, `.${datacenter}.dc`].map((place) => `*.${kind}${place}.${domain}`)
    )
  })
}

/** Returns a list with the host of the section's `public_url`, or an empty list if that key is not set. */
export const publicHostOf = (section: { readonly publicUrl?: string } | undefined): string[] =>
  section?.publicUrl ? [new URL(section.publicUrl).hostname] : []

/** Adds the cluster's DNS names and the host of `public_url` to `allowed_hosts` of each HTTP API. */
export function withOwnHostNames(api: ServiceConfig['api'], datacenter: string): ServiceConfig['api'] {
  const names = ownHostNames(api, datacenter)
  const allow = <T extends { readonly allowedHosts: readonly string[]; readonly publicUrl?: string }>(
    section: T | undefined
  ) => section && { ...section, allowedHosts: [...section.allowedHosts, ...names, ...publicHostOf(section)] }
  return {
    ...api,
    restapi: allow(api.restapi),
    pinsvcapi: allow(api.pinsvcapi),
    ipfsproxy: allow(api.ipfsproxy),
    gateway: allow(api.gateway),
    consul: allow(api.consul)
  }
}
