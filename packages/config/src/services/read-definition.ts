/**
 * Parses definitions of services and checks in Consul's JSON format. They come from configuration files and from
 * requests to Consul's HTTP API.
 *
 * A key that has an effect in Consul but would have none in Quorate is refused, so that nobody relies on a setting that
 * does nothing.
 */

import { isIP } from 'node:net'
import { blockOf, DefinitionError, isUnset, Keys, show } from './definition-keys.ts'
import {
  type CheckDefinition,
  type CheckStatus,
  checkStatuses,
  MAX_PUBLISHED_TEXT,
  type Probe,
  type Service,
  type ServiceDefinition
} from './types.ts'

export { DefinitionError }

const DEFAULT_TIMEOUT_MS = 10_000
const MIN_INTERVAL_MS = 100
const MAX_CHECKS = 64
const MAX_UINT16 = 65_535

/**
 * Parses the definition of a service, including the checks that are defined inside it.
 *
 * @throws {DefinitionError} if the definition is invalid, or uses an unsupported key
 */
export function readService(json: unknown): ServiceDefinition {
  const keys = new Keys(json, 'service')
  keys.refuse(['connect', 'proxy', 'kind'], 'Quorate has no service mesh')
  const name = keys.text('name')
  if (name === '') throw new DefinitionError('service: the key name is missing')
  if (!/^[\w.-]{1,63}$/.test(name)) {
    throw new DefinitionError(
      `service: name is ${show(name)}, and may have at most 63 letters, digits, "-", "_" and "."`
    )
  }
  const id = keys.text('id') || name
  const service: Service = {
    id,
    name,
    tags: keys.texts('tags'),
    meta: keys.textMap('meta', MAX_PUBLISHED_TEXT),
    ...readPlace(keys, 'service'),
    ...readWeights(keys),
    ...readTaggedAddresses(keys),
    ...(keys.boolean('enable_tag_override') && { enableTagOverride: true })
  }
  const checks = [keys.take('check') ?? [], keys.take('checks') ?? []].flat().filter((check) => !isUnset(check))
  // `token` is accepted and ignored. In Consul it authorizes the agent to write to the catalog, but a Quorate node
  // needs no permission to publish its own services.
  keys.take('token')
  keys.end()
  if (checks.length > MAX_CHECKS)
    throw new DefinitionError(`service ${show(name)} has ${checks.length} checks, and may have ${MAX_CHECKS}`)
  return {
    service,
    checks: checks.map((check, at) => {
      const position = checks.length === 1 ? '' : `:${at + 1}`
      return readCheck(check, { id: `service:${id}${position}`, name: `Service '${name}' check`, serviceId: id })
    })
  }
}

function readPlace(keys: Keys, what: string): Pick<Service, 'address' | 'port'> {
  const address = keys.text('address')
  if (address !== '' && isIP(address) === 0 && !/^[a-z\d_-]{1,63}(?:\.[a-z\d_-]{1,63})*$/i.test(address))
    throw new DefinitionError(`${what}: address is ${show(address)}: it must be an IP address or a host name`)
  return { address, port: keys.integer('port', 0, MAX_UINT16) }
}

function readWeights(service: Keys): Pick<Service, 'weights'> {
  const json = Object.fromEntries(service.entries('weights'))
  if (Object.keys(json).length !== 1 && isUnset(json)) return {}
  const keys = new Keys(json, 'service: weights')
  const [passing, warning] = [keys.integer('passing', 1, MAX_UINT16), keys.integer('warning', 0, MAX_UINT16, 1)]
  keys.end()
  return passing === 1 && warning === 1 ? {} : { weights: { passing, warning } }
}

function readTaggedAddresses(service: Keys): Pick<Service, 'taggedAddresses'> {
  const entries = service.entries('tagged_addresses').map(([tag, json]) => {
    const what = `service: tagged address ${show(tag)}`
    const keys = new Keys(blockOf(json), what)
    const place = readPlace(keys, what)
    keys.end()
    return [tag, place] as const
  })
  return entries.length === 0 ? {} : { taggedAddresses: Object.fromEntries(entries) }
}

/**
 * Parses the definition of a check.
 *
 * @param defaults - given if the check is defined inside a service. They apply where the check lacks these keys
 * @throws {DefinitionError} if the definition is invalid, or uses an unsupported key
 */
export function readCheck(
  json: unknown,
  defaults?: { readonly id: string; readonly name: string; readonly serviceId: string }
): CheckDefinition {
  const keys = new Keys(json, 'check')
  keys.refuse(['args', 'script', 'script_args', 'docker_container_id'], 'checks run no commands. Use http, tcp or ttl')
  keys.refuse(
    ['grpc', 'h2ping', 'udp', 'os_service', 'alias_service', 'alias_node'],
    'Quorate lacks this kind of check. Use http, tcp or ttl'
  )
  const name = keys.text('name') || (defaults?.name ?? '')
  if (name === '') throw new DefinitionError('check: the key name is missing')
  const id = [keys.text('check_id'), keys.text('id')].find(Boolean) ?? defaults?.id ?? name
  const serviceId = keys.text('service_id') || (defaults?.serviceId ?? '')
  const notes = keys.text('notes', MAX_PUBLISHED_TEXT)
  const status = keys.text('status') || 'critical'
  if (!isStatus(status))
    throw new DefinitionError(
      `check ${show(name)}: status is ${show(status)}: it must be one of ${checkStatuses.join(', ')}`
    )
  const deregisterAfterMs = keys.duration('deregister_critical_service_after', 3650)
  const outputMaxSize = keys.integer('output_max_size', 0, 2 ** 31)
  const limits = { ...readThresholds(keys), ...(outputMaxSize > 0 && { outputMaxSize }) }
  const probe = readProbe(keys)
  keys.take('token')
  keys.end()
  return { id, name, serviceId, notes, probe, initialStatus: status, deregisterAfterMs, ...limits }
}

export const isStatus = (text: string): text is CheckStatus => checkStatuses.some((status) => status === text)

function readThresholds(keys: Keys): Pick<CheckDefinition, 'thresholds'> {
  const passing = keys.integer('success_before_passing', 0, MAX_UINT16)
  const critical = keys.integer('failures_before_critical', 0, MAX_UINT16)
  const warning = keys.integer('failures_before_warning', 0, Math.max(critical, 1)) || critical
  return passing > 1 || critical > 1 ? { thresholds: { passing, warning, critical } } : {}
}

/**
 * Reads the keys that say how a check runs. As in Consul, keys that belong to another kind of check are accepted and
 * ignored.
 */
function readProbe(keys: Keys): Probe {
  const [http, tcp, ttlMs] = [keys.text('http', 2048), keys.text('tcp'), keys.duration('ttl')]
  // The message mentions commands because `consul services register` drops the command of a script check before it
  // sends the request. Such a check arrives here without any kind, and its user needs to know why it fails.
  if ([http !== '', tcp !== '', ttlMs > 0].filter(Boolean).length !== 1)
    throw new DefinitionError(
      'check: it must have exactly one of http, tcp and ttl. There are no checks that run commands'
    )
  const times = { intervalMs: keys.duration('interval'), timeoutMs: keys.duration('timeout') || DEFAULT_TIMEOUT_MS }
  const request = readRequest(keys)
  if (ttlMs > 0) {
    if (times.intervalMs > 0) throw new DefinitionError('check: it cannot have both ttl and interval')
    return { type: 'ttl', ttlMs }
  }
  if (times.intervalMs < MIN_INTERVAL_MS)
    throw new DefinitionError(`check: interval must be ${MIN_INTERVAL_MS}ms or more, such as "10s"`)
  if (tcp !== '') {
    const [, host, port] = /^\[?([^\]]*)\]?:(\d{1,5})$/.exec(tcp) ?? []
    if (host === undefined || Number(port) > MAX_UINT16)
      throw new DefinitionError(`check: tcp is ${show(tcp)}: it must be host:port`)
    return { type: 'tcp', host: host || 'localhost', port: Number(port), ...times }
  }
  const url = URL.parse(http)
  if (url === null || !/^https?:$/.test(url.protocol))
    throw new DefinitionError(`check: http is ${show(http)}: it must be an http or https address`)
  return { type: 'http', url: http, ...request, ...times }
}

function readRequest(keys: Keys) {
  const method = keys.text('method') || 'GET'
  if (!/^[A-Z]+$/.test(method)) throw new DefinitionError(`check: method is ${show(method)}: it must be as in "GET"`)
  const serverName = keys.text('tls_server_name')
  return {
    method,
    headers: keys.headers('header'),
    body: keys.text('body', 4096),
    skipVerify: keys.boolean('tls_skip_verify'),
    ...(serverName !== '' && { serverName }),
    ...(keys.boolean('disable_redirects') && { disableRedirects: true })
  }
}
