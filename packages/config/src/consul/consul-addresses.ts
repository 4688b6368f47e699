/**
 * Applies Consul's keys `addresses.http` and `addresses.dns`, which override `client_addr` for the HTTP APIs and for
 * DNS.
 */

import { resolve } from 'node:path'
import { errorMessage } from '@quorate/base'
import { fillTemplate } from '../addresses/address-template.ts'
import { apisOnHosts, clientHosts, onHosts } from '../addresses/bind-address.ts'
import { StartError } from '../errors.ts'
import type { ServiceConfig } from '../schema.ts'
import type { Setting } from './consul-keys.ts'

type Apis = ServiceConfig['api']

/**
 * Returns the API sections with the listen addresses from these two keys.
 *
 * `addresses.http` applies to all HTTP APIs, not only to Consul's, because each of them can change the cluster. A Unix
 * socket in that key applies only to Consul's API. If the key lists nothing but sockets, the other APIs listen on the
 * loopback address.
 *
 * @throws {StartError} if an address is invalid
 */
export function withConsulAddresses(api: Apis, settings: ReadonlyMap<string, Setting>): Apis {
  const [http, dns] = [settings.get('addresses.http'), settings.get('addresses.dns')]
  const result = { ...api }
  if (dns !== undefined && api.dns !== undefined)
    result.dns = { ...api.dns, listenMultiaddress: onHosts(api.dns.listenMultiaddress, read(dns, false).hosts) }
  if (http === undefined) return result
  const { hosts, sockets } = read(http, true)
  const { consul } = api
  return {
    ...apisOnHosts(api, hosts.length > 0 ? hosts : ['127.0.0.1']),
    dns: result.dns,
    consul: consul && {
      ...consul,
      httpListenMultiaddress: [...onHosts(consul.httpListenMultiaddress, hosts), ...sockets]
    }
  }
}

function read({ value, origin }: Setting, allowsSockets: boolean): { hosts: string[]; sockets: string[] } {
  const hosts: string[] = []
  const sockets: string[] = []
  try {
    for (const word of fillTemplate(String(value)).split(/\s+/)) {
      if (allowsSockets && /^unix:\/\/./.test(word)) sockets.push(`/unix${resolve(word.slice('unix://'.length))}`)
      else hosts.push(...clientHosts(word))
    }
  } catch (cause) {
    throw new StartError(`cannot use ${origin}, ${JSON.stringify(value)}: ${errorMessage(cause)}`, { cause })
  }
  return { hosts, sockets }
}
