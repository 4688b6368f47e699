/** Lets the HTTP endpoints accept the names under which DNS finds them, such as `api.service.quorate`. Called by `agent/process/read-config.ts`. */

import type { ServiceConfig } from './schema.ts'
import { defaultDomains } from './sections/api.ts'

/** These names, as entries of `allowed_hosts`. */
export function ownHostNames(api: ServiceConfig['api'], datacenter: string): readonly string[] {
  // Without DNS on this node, other nodes still answer for it.
  return (api.dns?.domains ?? defaultDomains).flatMap((text) => {
    const domain = text.toLowerCase().replace(/\.$/, '')
    if (defaultDomains.includes(domain)) return [`*.${domain}`]
    // A domain such as `dev` or `example.org` has public names too, and these may belong to an attacker.
    return ['service', 'node', 'addr'].flatMap((kind) =>
      ['', `.${datacenter}`, `.${datacenter}.dc`].map((place) => `*.${kind}${place}.${domain}`)
    )
  })
}

/** The host of `public_url`, if a section has one. */
export const publicHostOf = (section: { readonly publicUrl?: string } | undefined): string[] =>
  section?.publicUrl ? [new URL(section.publicUrl).hostname] : []

/** Adds them to `allowed_hosts` of each API, and also the host of its `public_url`. */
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
