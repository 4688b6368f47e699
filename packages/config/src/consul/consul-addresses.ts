/** Applies Consul's keys `addresses.http` and `addresses.dns`, which replace `client_addr` for some listeners. Called by `agent/process/read-config.ts`. */

import { isIP } from 'node:net'
import { resolve } from 'node:path'
import { errorMessage } from '@quorate/base'
import { fillTemplate } from '../addresses/address-template.ts'
import { clientHosts } from '../addresses/bind-address.ts'
import { StartError } from '../errors.ts'
import type { ServiceConfig } from '../schema.ts'
import type { Setting } from './consul-keys.ts'

type Apis = ServiceConfig['api']

/**
 * `addresses.http` moves all HTTP APIs, because each of them can change the cluster. A socket is for Consul's API alone. If there is only a socket, the
 * other APIs listen on the loopback address.
 *
 * @throws {StartError} if an address is invalid
 */
export function withConsulAddresses(api: Apis, settings: ReadonlyMap<string, Setting>): Apis {
  const [http, dns] = [settings.get('addresses.http'), settings.get('addresses.dns')]
  const result = { ...api }
  if (dns !== undefined && api.dns !== undefined)
    result.dns = { ...api.dns, listenMultiaddress: move(api.dns.listenMultiaddress, read(dns, false).hosts) }
  if (http === undefined) return result
  const { hosts, sockets } = read(http, true)
  const others = hosts.length > 0 ? hosts : ['127.0.0.1']
  const moveHttp = <T extends { readonly httpListenMultiaddress: readonly string[] }>(section: T | undefined) =>
    section && { ...section, httpListenMultiaddress: move(section.httpListenMultiaddress, others) }
  const { consul, ipfsproxy } = api
  return {
    ...result,
    restapi: moveHttp(api.restapi),
    pinsvcapi: moveHttp(api.pinsvcapi),
    gateway: moveHttp(api.gateway),
    consul: consul && {
      ...consul,
      httpListenMultiaddress: [...move(consul.httpListenMultiaddress, hosts), ...sockets]
    },
    ipfsproxy: ipfsproxy && { ...ipfsproxy, listenMultiaddress: move(ipfsproxy.listenMultiaddress, others) }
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

function move(addresses: readonly string[], hosts: readonly string[]): readonly string[] {
  const moved = addresses.flatMap((address) =>
    address.startsWith('/unix/')
      ? [address]
      : hosts.map((host) => address.replace(/^\/[^/]+\/[^/]+/, `/ip${isIP(host)}/${host}`))
  )
  return [...new Set(moved)]
}
