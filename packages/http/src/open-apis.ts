/**
 * Finds the APIs that `anonymous_role` has opened to everybody. The daemon logs the result when it starts, and `doctor`
 * shows it.
 */

import { isLoopbackIp } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import { anonymousRole } from './authenticate.ts'

const NAMES = {
  restapi: 'the REST API',
  ipfsproxy: 'the IPFS proxy',
  pinsvcapi: 'the Pinning Service API',
  consul: "Consul's API"
} as const

type ApiName = keyof typeof NAMES

/**
 * Returns a warning that lists the APIs through which other machines can write without credentials, with advice on how
 * to secure them. Returns undefined if there is no such API.
 */
export function openApiWarning(api: ServiceConfig['api']): { message: string; advice: string } | undefined {
  const open = (Object.keys(NAMES) as ApiName[]).flatMap((name) => {
    const place = openAt(api, name)
    return place === undefined ? [] : [{ name, place }]
  })
  if (open.length === 0) return undefined
  const places = open.map(({ name, place }) => `${NAMES[name]} (${place})`).join(', ')
  const keys = open.map(({ name }) => `api.${name}`).join(', ')
  return {
    message: `other machines can write without a password through ${places}`,
    advice: `give them access tokens instead, remove "anonymous_role" from ${keys}, and restart the peer`
  }
}

/**
 * Returns the configuration sections of the APIs through which an owner could bypass its restrictions by sending no
 * credentials. APIs that listen only on loopback are included.
 */
export const anonymousApis = (api: ServiceConfig['api']): string[] =>
  (Object.keys(NAMES) as ApiName[]).flatMap((name) => {
    const section = api[name]
    if (section === undefined || addressesOf(section).length === 0) return []
    const role = anonymousRole({ basicAuthCredentials: undefined, ...section })
    // Read access to Consul's API is harmless here, because that API shows no pins.
    return role === 'none' || role === 'local' || (name === 'consul' && role !== 'admin') ? [] : [`api.${name}`]
  })

/** Returns whether at least one API is on, and none of them accepts a caller without credentials. */
export function areApisClosed(api: ServiceConfig['api']): boolean {
  const on = (Object.keys(NAMES) as ApiName[])
    .flatMap((name) => api[name] ?? [])
    .filter((one) => addressesOf(one).length > 0)
  return (
    on.length > 0 && on.every((section) => anonymousRole({ basicAuthCredentials: undefined, ...section }) === 'none')
  )
}

const addressesOf = (section: NonNullable<ServiceConfig['api'][ApiName]>): readonly string[] =>
  'listenMultiaddress' in section
    ? section.listenMultiaddress
    : [...section.httpListenMultiaddress, ...section.libp2pListenMultiaddress]

/**
 * Returns the address at which other machines can write to an API without credentials, or the text
 * `behind a reverse proxy`. Returns undefined if they cannot.
 */
function openAt(api: ServiceConfig['api'], name: ApiName): string | undefined {
  const section = api[name]
  if (section === undefined) return undefined
  const role = anonymousRole({ basicAuthCredentials: undefined, ...section })
  // In Consul's API, every change needs the role `admin`.
  if (role !== 'admin' && (role !== 'pin' || name === 'consul')) return undefined
  const addresses = addressesOf(section)
  const isBehindProxy = addresses.length > 0 && section.trustedProxies.length > 0
  return addresses.find((address) => !isLocal(address)) ?? (isBehindProxy ? 'behind a reverse proxy' : undefined)
}

function isLocal(address: string): boolean {
  const [, protocol, host = ''] = address.split('/')
  return protocol === 'unix' || host === 'localhost' || isLoopbackIp(host)
}
