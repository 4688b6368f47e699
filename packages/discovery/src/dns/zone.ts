/**
 * Finds the DNS records for a name in the catalog. The names have the same forms as in Consul:
 *
 * - `NAME.node[.DATACENTER].DOMAIN` is a node.
 * - `[TAG.]NAME.service[.DATACENTER].DOMAIN` and `_NAME._TAG.service[.DATACENTER].DOMAIN` are the instances of a
 *   service.
 * - `0a000001.addr.DOMAIN` is an IP address in hexadecimal. `SRV` records point to such a name if a service has a
 *   different address than its node.
 *
 * The name of a failed node still resolves, because an operator may want to log in to that machine. The services on a
 * failed node do not resolve.
 */

import { isIPv6 as isAnyIPv6, isIPv4 } from 'node:net'
import { DEFAULT_WEIGHTS } from '@quorate/config'
import { type CatalogNode, type CatalogSnapshot, nodeMeta } from '../catalog/snapshot.ts'
import { type DnsRecord, type Query, type Response, rcodes } from './message.ts'

export interface ZoneInit {
  /**
   * The domains that the server answers for, in lower case, such as `quorate`. A response uses the domain of the query.
   * Reverse lookups use the first domain.
   */
  readonly domains: readonly string[]
  readonly ttlSeconds: number
}

/** Whether the text is an IPv6 address without a zone such as `%eth0`. A zone is meaningful on only one machine. */
const isIPv6 = (address: string): boolean => isAnyIPv6(address) && !address.includes('%')

/** The records of a name, or undefined if the name does not exist. */
type Found = { readonly records: readonly DnsRecord[]; readonly additionals?: readonly DnsRecord[] } | undefined

const NAME_SERVERS = 3
/** Maximum size of one string in a `TXT` record. Longer texts are split into several strings. */
const TEXT_PART_BYTES = 255
/** The subdomains in which the server has names. */
const kinds = ['node', 'service', 'addr'] as const

/**
 * Computes the response to a query.
 *
 * @param random - returns a number from 0 to 1. It is used to shuffle the instances of a service
 */
export function respond(query: Query, catalog: CatalogSnapshot, init: ZoneInit, random: () => number): Response {
  const { ttlSeconds } = init
  if (query.type === 'AXFR' || query.type === 'IXFR') return { rcode: rcodes.NOTIMP, answers: [], ttlSeconds }
  const reversed = addressOfReverseName(query.name)
  const domain =
    reversed === undefined
      ? init.domains.find((name) => query.name === name || query.name.endsWith(`.${name}`))
      : init.domains[0]
  if (domain === undefined) return { rcode: rcodes.REFUSED, answers: [], ttlSeconds }

  const zone = { domain, catalog, type: query.type, init, random }
  const found = reversed === undefined ? lookUp(zone, query.name.slice(0, -domain.length - 1)) : reverse(zone, reversed)
  const records = found?.records ?? []
  const matching = records.filter(({ type }) => query.type === type || query.type === 'ANY')
  const answers = matching.length > 0 ? matching : records.filter(({ type }) => type === 'CNAME')
  if (answers.length > 0) {
    const additionals = answers.some(({ type }) => type === 'SRV' || type === 'NS') ? found?.additionals : undefined
    return { rcode: rcodes.NOERROR, answers, additionals: additionals ?? [], ttlSeconds }
  }
  // The SOA record tells resolvers how long they may cache the negative response.
  const authorities = [{ ...soa(zone), name: domain }]
  return { rcode: found === undefined ? rcodes.NXDOMAIN : rcodes.NOERROR, answers, authorities, ttlSeconds }
}

/**
 * Returns the datacenter that a name specifies, such as `dc2` in `web.service.dc2.quorate`, or undefined if it
 * specifies none.
 */
export function datacenterIn(name: string, domains: readonly string[]): string | undefined {
  const domain = domains.find((domain) => name.endsWith(`.${domain}`))
  return domain === undefined ? undefined : kindAndDatacenter(name.slice(0, -domain.length - 1).split('.'))?.datacenter
}

interface Zone {
  readonly domain: string
  readonly catalog: CatalogSnapshot
  /** The record type that the query asks for. */
  readonly type: string
  readonly init: ZoneInit
  readonly random: () => number
}

/**
 * Finds the records of a name.
 *
 * @param name - the queried name with the domain removed
 */
function lookUp(zone: Zone, name: string): Found {
  if (name === '') return apex(zone)
  const labels = name.split('.')
  const path = kindAndDatacenter(labels)
  if (path === undefined) return undefined
  const { kind, rest, datacenter = zone.catalog.self?.datacenter } = path
  const isKnown = ({ datacenter: name }: CatalogNode): boolean => name === datacenter
  if (!zone.catalog.nodes.some(isKnown)) return undefined
  // A name such as `service.quorate` has no records. It must still be reported as existing, because names exist below
  // it (RFC 8020).
  if (rest.length === 0) return { records: [] }
  switch (kind) {
    case 'node': {
      const node = zone.catalog.named.get(rest.join('.'))
      if (node === undefined || node.status === 'left' || !isKnown(node)) return undefined
      return { records: nodeRecords(node, zone.type) }
    }
    case 'service':
      return serviceRecords(zone, rest, datacenter)
    case 'addr': {
      const address = rest.length === 1 ? fromHex(rest[0]!) : undefined
      return address === undefined ? undefined : { records: addressRecords(address) }
    }
  }
}

/**
 * Splits the labels of a name into the kind, the optional datacenter, and the labels before the kind. `web.service.dc1`
 * and `web.service.dc1.dc` are equivalent.
 */
function kindAndDatacenter(labels: readonly string[]) {
  const at = [1, 2, 3].find(
    (fromEnd) => kinds.some((kind) => kind === labels.at(-fromEnd)) && (fromEnd < 3 || labels.at(-1) === 'dc')
  )
  if (at === undefined) return undefined
  return {
    kind: labels.at(-at) as (typeof kinds)[number],
    rest: labels.slice(0, -at),
    ...(at === 1 ? {} : { datacenter: labels[labels.length - at + 1]! })
  }
}

function apex(zone: Zone): Found {
  const { catalog } = zone
  const servers = catalog.nodes.filter(
    ({ role, status, datacenter }) => role === 'server' && status === 'alive' && datacenter === catalog.self?.datacenter
  )
  const targets = shuffled(servers, zone.random)
    .slice(0, NAME_SERVERS)
    .flatMap((node) => targetOf(zone, node, '') ?? [])
  return {
    records: [soa(zone), ...targets.map(({ name }) => ({ type: 'NS' as const, data: name }))],
    additionals: targets.flatMap(({ additionals }) => additionals)
  }
}

function soa({ domain, init }: Zone): DnsRecord {
  return {
    type: 'SOA',
    data: {
      mname: `ns.${domain}`,
      rname: `hostmaster.${domain}`,
      serial: Math.floor(Date.now() / 1000),
      refresh: 3600,
      retry: 600,
      expire: 86_400,
      minimum: init.ttlSeconds
    }
  }
}

function nodeRecords(node: CatalogNode, type: string): readonly DnsRecord[] {
  const own = [...addressRecords(node.ip4), ...addressRecords(node.ip6)]
  const addresses = own.length > 0 ? own : addressRecords(node.hostname)
  if (type === 'A' || type === 'AAAA') return addresses
  // As in Consul, the record for a key that begins with `rfc1035-` contains only the value, not `key=value`.
  const texts = Object.entries(nodeMeta(node)).map(([key, value]) =>
    textRecord(key.toLowerCase().startsWith('rfc1035-') ? value : `${key}=${value}`)
  )
  return [...addresses, ...texts]
}

function textRecord(text: string): DnsRecord {
  const bytes = Buffer.from(text)
  const length = Math.max(Math.ceil(bytes.length / TEXT_PART_BYTES), 1)
  const part = (at: number): Buffer => bytes.subarray(at * TEXT_PART_BYTES, (at + 1) * TEXT_PART_BYTES)
  return { type: 'TXT', data: Array.from({ length }, (_, at) => part(at)) }
}

function addressRecords(address: string | undefined): readonly DnsRecord[] {
  if (address === undefined) return []
  if (isIPv4(address)) return [{ type: 'A', data: address }]
  if (isIPv6(address)) return [{ type: 'AAAA', data: address }]
  return isDnsName(address) ? [{ type: 'CNAME', data: address }] : []
}

function serviceRecords(zone: Zone, labels: readonly string[], datacenter: string | undefined): Found {
  const { name, tag } = serviceName(labels)
  const instances = (zone.catalog.services.get(name) ?? []).filter(
    ({ node, service, status }) =>
      status !== 'critical' &&
      node.datacenter === datacenter &&
      (tag === undefined || service.tags.some((own) => own.toLowerCase() === tag))
  )
  if (instances.length === 0) return undefined
  const addresses = new Map<unknown, DnsRecord>()
  const services: DnsRecord[] = []
  const additionals: DnsRecord[] = []
  for (const { node, service, status } of shuffled(instances, zone.random)) {
    const { address, port, weights = DEFAULT_WEIGHTS } = service
    const weight = status === 'warning' ? weights.warning : weights.passing
    const own = address === '' ? [node.ip4, node.ip6].flatMap(addressRecords) : addressRecords(address)
    for (const record of own) addresses.set(record.data, record)
    const target = targetOf(zone, node, address)
    if (target === undefined) continue
    services.push({ type: 'SRV', data: { priority: 1, weight, port, target: target.name } })
    additionals.push(...target.additionals)
  }
  // DNS allows at most one `CNAME` record for a name, and none if the name also has address records.
  const [names, others] = [[...addresses.values()].filter(isCname), [...addresses.values()].filter((r) => !isCname(r))]
  return { records: [...(others.length > 0 ? others : names.slice(0, 1)), ...services], additionals }
}

const isCname = ({ type }: DnsRecord): boolean => type === 'CNAME'

/**
 * Extracts the service name and the tag from labels such as `web`, `v1.web` or `_web._v1`. In `_web._tcp` and
 * `_web._udp`, the second label is a protocol and not a tag.
 */
function serviceName(labels: readonly string[]): { readonly name: string; readonly tag: string | undefined } {
  const [first = '', second = ''] = labels
  if (labels.length === 2 && first.startsWith('_') && second.startsWith('_')) {
    const tag = second.slice(1)
    return { name: first.slice(1), tag: tag === 'tcp' || tag === 'udp' ? undefined : tag }
  }
  return { name: labels.at(-1) ?? '', tag: labels.length > 1 ? labels.slice(0, -1).join('.') : undefined }
}

/**
 * Returns the host name to which an `SRV` or `NS` record should point, together with the address records of that name.
 * Returns undefined if there is no usable name or address.
 *
 * @param address - the service's own address, or empty to use the addresses of the node
 */
function targetOf(
  { domain }: Zone,
  node: CatalogNode,
  address: string
): { readonly name: string; readonly additionals: readonly DnsRecord[] } | undefined {
  // The node's name resolves to all of the node's addresses. It cannot be the target if the service listens on only one
  // of two addresses.
  const own = [node.ip4, node.ip6].filter((one) => one !== undefined)
  const isOwn = address === '' || (own.length === 1 && own[0] === address)
  if (isOwn && isDnsName(node.name)) {
    const name = `${node.name}.node.${node.datacenter}.${domain}`
    return { name, additionals: [node.ip4, node.ip6].flatMap(addressRecords).map((record) => ({ ...record, name })) }
  }
  const host = address === '' ? (node.ip4 ?? node.ip6 ?? node.hostname) : address
  if (host === undefined) return undefined
  if (!isIPv4(host) && !isIPv6(host)) return isDnsName(host) ? { name: host, additionals: [] } : undefined
  const name = `${toHex(host)}.addr.${node.datacenter}.${domain}`
  return { name, additionals: addressRecords(host).map((record) => ({ ...record, name })) }
}

const isDnsName = (name: string): boolean =>
  name.length < 128 && name.split('.').every((label) => /^[a-z\d_-]{1,63}$/i.test(label))

function reverse(zone: Zone, address: string): Found {
  const nodes = zone.catalog.nodes.filter(
    ({ status, ip4, ip6, name }) => status !== 'left' && (ip4 === address || ip6 === address) && isDnsName(name)
  )
  if (nodes.length === 0) return undefined
  return {
    records: nodes.map(({ name, datacenter }) => ({ type: 'PTR', data: `${name}.node.${datacenter}.${zone.domain}` }))
  }
}

/**
 * Converts a reverse-lookup name to its IP address. For example, `1.0.0.10.in-addr.arpa` gives 10.0.0.1. A name in
 * `ip6.arpa` has 32 hexadecimal digits, also in reverse order.
 */
function addressOfReverseName(name: string): string | undefined {
  const [, labels, family] = /^([\da-f.]+)\.(in-addr|ip6)\.arpa$/.exec(name) ?? []
  if (labels === undefined) return undefined
  const parts = labels.split('.').reverse()
  if (family === 'in-addr') return isIPv4(parts.join('.')) ? parts.join('.') : undefined
  return parts.length === 32 ? fromHex(parts.join('')) : undefined
}

function fromHex(digits: string): string | undefined {
  if (/^[\da-f]{8}$/.test(digits)) return [...Buffer.from(digits, 'hex')].join('.')
  if (!/^[\da-f]{32}$/.test(digits)) return undefined
  return shortIPv6(digits.match(/.{4}/g)!.join(':'))
}

/** Returns the canonical, shortest form of an IPv6 address, as the URL parser writes it. */
const shortIPv6 = (address: string): string | undefined => URL.parse(`http://[${address}]`)?.hostname.slice(1, -1)

function toHex(address: string): string {
  if (isIPv4(address)) return Buffer.from(address.split('.').map(Number)).toString('hex')
  const [head = '', tail = ''] = (shortIPv6(address) ?? '').split('::')
  const groups = (text: string): string[] => (text === '' ? [] : text.split(':'))
  const missing = 8 - groups(head).length - groups(tail).length
  return [...groups(head), ...Array<string>(missing).fill('0'), ...groups(tail)]
    .map((digits) => digits.padStart(4, '0'))
    .join('')
}

function shuffled<T>(items: readonly T[], random: () => number): readonly T[] {
  const mixed = [...items]
  for (let last = mixed.length - 1; last > 0; last--) {
    const at = Math.floor(random() * (last + 1))
    ;[mixed[last], mixed[at]] = [mixed[at]!, mixed[last]!]
  }
  return mixed
}
