/**
 * Finds the DNS records of a name in the catalog, with the names of Consul:
 *
 * - `NAME.node[.DATACENTER].DOMAIN`: a node
 * - `[TAG.]NAME.service[.DATACENTER].DOMAIN` and `_NAME._TAG.service[.DATACENTER].DOMAIN`: the instances of a service
 * - `0a000001.addr.DOMAIN`: an address in hexadecimal, for `SRV` records of services that are not at the address of their node
 *
 * A node that has failed is found, because an operator wants to log in to it. Its services are not. Called by `dns-server.ts` for each query.
 */

import { isIPv6 as isAnyIPv6, isIPv4 } from 'node:net'
import { DEFAULT_WEIGHTS } from '@quorate/config'
import { type CatalogNode, type CatalogSnapshot, nodeMeta } from '../catalog/snapshot.ts'
import { type DnsRecord, type Query, type Response, rcodes } from './message.ts'

export interface ZoneInit {
  /** In lower case, such as `quorate`. Answers use the one of the question, and the first for addresses. */
  readonly domains: readonly string[]
  readonly ttlSeconds: number
}

/** Without a zone such as `%eth0`, which has a meaning on one machine only. */
const isIPv6 = (address: string): boolean => isAnyIPv6(address) && !address.includes('%')

/** What a name stands for. Undefined: the name does not exist. */
type Found = { readonly records: readonly DnsRecord[]; readonly additionals?: readonly DnsRecord[] } | undefined

const NAME_SERVERS = 3
/** A `TXT` record consists of parts of at most this size. */
const TEXT_PART_BYTES = 255
/** The parts of a domain under which there are names. */
const kinds = ['node', 'service', 'addr'] as const

/** @param random - from 0 to 1, for the order of the instances of a service */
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
  // The SOA record tells resolvers how long they may remember that there is nothing.
  const authorities = [{ ...soa(zone), name: domain }]
  return { rcode: found === undefined ? rcodes.NXDOMAIN : rcodes.NOERROR, answers, authorities, ttlSeconds }
}

/** The datacenter that a name contains, as in `web.service.dc2.quorate`. */
export function datacenterIn(name: string, domains: readonly string[]): string | undefined {
  const domain = domains.find((domain) => name.endsWith(`.${domain}`))
  return domain === undefined ? undefined : kindAndDatacenter(name.slice(0, -domain.length - 1).split('.'))?.datacenter
}

interface Zone {
  readonly domain: string
  readonly catalog: CatalogSnapshot
  /** That of the query. */
  readonly type: string
  readonly init: ZoneInit
  readonly random: () => number
}

/** @param name - without the domain */
function lookUp(zone: Zone, name: string): Found {
  if (name === '') return apex(zone)
  const labels = name.split('.')
  const path = kindAndDatacenter(labels)
  if (path === undefined) return undefined
  const { kind, rest, datacenter = zone.catalog.self?.datacenter } = path
  const isKnown = ({ datacenter: name }: CatalogNode): boolean => name === datacenter
  if (!zone.catalog.nodes.some(isKnown)) return undefined
  // Names exist below this one, so it exists too (RFC 8020).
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

/** `web.service.dc1` and `web.service.dc1.dc` are the same. */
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
  // As in Consul, a key with this prefix gives a record that has only the value.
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
  // A name has one `CNAME` record at most, and none beside addresses.
  const [names, others] = [[...addresses.values()].filter(isCname), [...addresses.values()].filter((r) => !isCname(r))]
  return { records: [...(others.length > 0 ? others : names.slice(0, 1)), ...services], additionals }
}

const isCname = ({ type }: DnsRecord): boolean => type === 'CNAME'

/** `web`, `v1.web`, `_web._v1`, and `_web._tcp`, which names no tag. */
function serviceName(labels: readonly string[]): { readonly name: string; readonly tag: string | undefined } {
  const [first = '', second = ''] = labels
  if (labels.length === 2 && first.startsWith('_') && second.startsWith('_')) {
    const tag = second.slice(1)
    return { name: first.slice(1), tag: tag === 'tcp' || tag === 'udp' ? undefined : tag }
  }
  return { name: labels.at(-1) ?? '', tag: labels.length > 1 ? labels.slice(0, -1).join('.') : undefined }
}

/**
 * The name by which `SRV` and `NS` records lead to a node, or to an address other than the node's, and the addresses of that name.
 * Undefined while the address is unknown.
 */
function targetOf(
  { domain }: Zone,
  node: CatalogNode,
  address: string
): { readonly name: string; readonly additionals: readonly DnsRecord[] } | undefined {
  // The name of the node leads to all its addresses, and a service with one of them does not listen on the other.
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

/** `1.0.0.10.in-addr.arpa` is 10.0.0.1, and so on with 32 digits for `ip6.arpa`. */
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

/** The URL parser writes an address in its usual, shortest form. */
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
