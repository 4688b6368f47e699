/**
 * Starts service discovery: the registry of this node's services, and the DNS server and Consul HTTP API through which
 * callers find services. Called by `endpoints.ts`.
 */

import { errorMessage, type Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { HttpApiSection, ServiceConfig } from '@quorate/config'
import { Catalog, OtherCatalogs, type ServiceRegistry } from '@quorate/discovery'
import type { HttpListener } from '@quorate/http'
import type { AnswerRequest, HttpAgent } from '@quorate/ports'
import { createServicesReader } from '../../cluster/monitor/informers/services.ts'
import type { CurrentParts } from './current-parts.ts'

export interface DiscoveryInit extends CurrentParts {
  readonly config: Pick<ServiceConfig, 'api'>
  /** The peer ID of this node. */
  readonly id: PeerIdString
  readonly version: string
  readonly agent: HttpAgent
  readonly registry: ServiceRegistry
  readonly logger: (component: string) => Logger
}

/**
 * Starts the service registry, DNS and Consul's API. If the port of DNS or of the API is in use, that listener is
 * skipped, because several peers may run on one machine.
 *
 * @returns the handler that answers Consul API requests from other datacenters, or undefined if that API is turned off
 */
export async function openDiscovery(init: DiscoveryInit, parts: Listeners): Promise<AnswerRequest | undefined> {
  const { config, id, agent, registry, servicesOf, refreshServices, logger } = init
  const { dns, consul } = config.api
  await registry.start()
  parts.defer(() => registry.stop())
  const published = createServicesReader(servicesOf)
  const catalog = new Catalog({ agent, own: () => registry.current(), published, refresh: refreshServices }, id)
  const others = new OtherCatalogs(agent.datacenters, logger('dns'))
  if (dns !== undefined && dns.listenMultiaddress.length > 0) {
    const { DnsServer } = await import('@quorate/discovery/dns')
    const server = new DnsServer({ catalog, others, logger: logger('dns') }, dns)
    await server.start()
    parts.defer(() => server.stop())
  }
  if (consul === undefined || consul.httpListenMultiaddress.length === 0) return undefined
  const { createConsulApi } = await import('@quorate/discovery/consul')
  const log = logger('consul')
  const api = createConsulApi({ ...init, catalog, logger: log }, consul)
  await serveOptional(api, 'api.consul', log, parts)
  const inside = createConsulApi({ ...init, catalog, logger: log }, forDatacenters(consul))
  parts.defer(() => inside.stop())
  return inside.answer
}

/**
 * Derives the settings of the API instance that answers other datacenters. That instance has no listener, TLS or
 * password. `cluster.wan` determines the access role of its requests.
 */
export const forDatacenters = (section: HttpApiSection): HttpApiSection => ({
  ...section,
  httpListenMultiaddress: [],
  basicAuthCredentials: undefined,
  sslCertFile: undefined,
  sslKeyFile: undefined
})

/** The open listeners of a process, and the configuration sections of those that could not be opened. */
export class Listeners extends AsyncDisposableStack {
  readonly failed: string[] = []
}

function adviceFor(cause: unknown, section: string): string {
  const { code, syscall } = (cause ?? {}) as NodeJS.ErrnoException
  if (syscall === 'listen' && code === 'EACCES')
    return `A port below 1024 needs the capability CAP_NET_BIND_SERVICE, which Quorate's systemd unit grants. Or change the address in ${section}`
  if (syscall !== 'listen')
    return `Check the addresses and files in ${section}, and that the peer's user may read the files. Then restart this peer`
  const ofKubo =
    section === 'api.gateway' && code === 'EADDRINUSE' ? '. If Kubo has that port, stop Kubo and restart this peer' : ''
  return `Change its address in ${section} to serve it${ofKubo}`
}

/**
 * Starts an API that the peer can run without. If the API cannot listen, for example because its address is in use, a
 * warning is logged and the API is not served.
 *
 * @returns the multiaddrs on which the API listens; empty if it is not served
 */
export async function serveOptional(
  api: HttpListener,
  section: string,
  logger: Logger,
  parts: Listeners
): Promise<readonly string[]> {
  try {
    await api.start()
  } catch (error) {
    logger.warn(`${errorMessage(error)}. ${adviceFor((error as Error).cause, section)}`)
    parts.failed.push(section)
    return []
  }
  parts.defer(() => api.stop())
  return api.addresses()
}
