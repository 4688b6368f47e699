/**
 * Handles the command-line options that set a configuration key. Each option is converted to a value of the environment
 * variable for that key. Called by `daemon-command.ts`.
 */

import { hkdfSync } from 'node:crypto'
import { type ConfigFlag, defaultDomains, type Environment, joinListText } from '@quorate/config'
import { portOf, wideAreaAddress } from './address-options.ts'
import type { GivenOptions } from './given-options.ts'

/**
 * Converts an option that was given to the value of its variable. Returns undefined if the variable is not to be set.
 */
type Read = (given: GivenOptions, option: string) => string | undefined

const asText: Read = (given, option) => given.text(option)

const asAddresses: Read = (given, option) => {
  const value = joinListText(given.all(option))
  if (value === '') throw given.error(option, 'it has no value')
  return value
}

const asTruth: Read = (given, option) => String(given.truth(option))

/** Converts a port to a listen address on loopback. `--client-addr` can change the IP address afterwards. */
const asListener =
  (transport: string): Read =>
  (given, option) => {
    const port = portOf(given, option, { min: 0, mayBeOff: true })
    return port === -1 ? '' : `/ip4/127.0.0.1/${transport}/${port}`
  }

/**
 * Derives the cluster secret from a Consul gossip key. The HKDF label is part of the protocol. If it changed, nodes
 * with the same key could not connect.
 */
const asSecret: Read = (given, option) => {
  const text = given.text(option)?.trim() ?? ''
  const key = Buffer.from(text, 'base64')
  if (!/^[A-Za-z\d+/]+={0,2}$/.test(text) || ![16, 24, 32].includes(key.length)) {
    throw given.error(
      option,
      'it must be 16, 24 or 32 bytes in base64, as `consul keygen` or `openssl rand -base64 32` prints them'
    )
  }
  return Buffer.from(hkdfSync('sha256', key, '', 'quorate cluster secret', 32)).toString('hex')
}

const asMetadata: Read = (given, option) => {
  const pairs = given.all(option).map((pair) => {
    const [, key, value] = /^([^:]+):(.*)$/s.exec(pair) ?? []
    if (key === undefined) throw given.error(option, 'it must be key:value', pair)
    return [key, value]
  })
  return JSON.stringify(Object.fromEntries(pairs))
}

const asDomains: Read = (given) =>
  [given.text('domain') ?? defaultDomains, given.text('alt-domain') ?? []].flat().join()

const rows: readonly (readonly [option: string, variable: string, read: Read])[] = [
  ['node', 'CLUSTER_PEERNAME', asText],
  ['datacenter', 'CLUSTER_DATACENTER', asText],
  ['bootstrap-expect', 'CLUSTER_RAFT_BOOTSTRAPEXPECT', asText],
  ['join', 'CLUSTER_STARTJOIN', asAddresses],
  ['retry-join', 'CLUSTER_RETRYJOIN', asAddresses],
  ['retry-interval', 'CLUSTER_RETRYINTERVAL', asText],
  ['retry-max', 'CLUSTER_RETRYMAX', asText],
  ['advertise-wan', 'CLUSTER_WAN_ADVERTISE', (given) => wideAreaAddress(given).host],
  ['advertise-wan', 'CLUSTER_WAN_ANNOUNCEMULTIADDRESS', (given) => wideAreaAddress(given).withPort],
  ['join-wan', 'CLUSTER_WAN_STARTJOIN', asAddresses],
  ['retry-join-wan', 'CLUSTER_WAN_RETRYJOIN', asAddresses],
  ['retry-interval-wan', 'CLUSTER_WAN_RETRYINTERVAL', asText],
  ['retry-max-wan', 'CLUSTER_WAN_RETRYMAX', asText],
  ['encrypt', 'CLUSTER_SECRET', asSecret],
  ['node-meta', 'CLUSTER_NODEMETA', asMetadata],
  ['http-port', 'CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS', asListener('tcp')],
  ['dns-port', 'CLUSTER_DNS_LISTENMULTIADDRESS', asListener('udp')],
  ['domain', 'CLUSTER_DNS_DOMAINS', asDomains],
  [
    'alt-domain',
    'CLUSTER_DNS_DOMAINS',
    (given, option) => (given.has('domain') ? undefined : asDomains(given, option))
  ],
  ['ui', 'CLUSTER_RESTAPI_UI', asTruth]
]

/**
 * Returns the configuration values that the options set. An environment variable overrides a file, and the command line
 * overrides both.
 *
 * @throws {UsageError} if a value is invalid
 */
export function configFlags(given: GivenOptions, env: Environment): ConfigFlag[] {
  const flags = rows.flatMap(([option, variable, read]) => {
    if (!given.has(option) || (given.isFromFile(option) && env[variable])) return []
    const value = read(given, option)
    return value === undefined ? [] : [{ name: given.nameOf(option), variable, value }]
  })
  return [...flags, ...autoJoinFlags(given)]
}

/** Converts `--auto-join [NAME]`. The values `true` and `false` are no names, because the option is also a switch. */
function autoJoinFlags(given: GivenOptions): ConfigFlag[] {
  const value = given.text('auto-join-name') ?? String(given.truth('auto-join') === true)
  if (value === 'false') return []
  const name = given.nameOf(given.has('auto-join-name') ? 'auto-join-name' : 'auto-join')
  const on = { name, variable: 'CLUSTER_AUTOJOIN', value: 'true' }
  return value === 'true' ? [on] : [on, { name, variable: 'CLUSTER_AUTOJOINNAME', value }]
}
