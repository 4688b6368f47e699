/** The JSON format of `/health/checks`, for which the nodes test their ports and report stalled pins. */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

export const portNetworks = ['cluster', 'ipfs', 'wan'] as const
export const portStates = ['open', 'closed', 'unconnected', 'dial-out', 'unknown'] as const

const portCheck = {
  /** The node that was dialled. */
  peer: s.peerId,
  name: s.text,
  network: s.oneOf(portNetworks),
  /**
   * The result of the check:
   *
   * - `open`: one of the node's addresses accepts connections.
   * - `closed`: none of its addresses accepts connections.
   * - `unconnected`: the port accepts connections, but the two IPFS nodes do not connect.
   * - `dial-out`: no address accepts connections, which is fine because the node is a client that opens its connections
   *   itself.
   * - `unknown`: no TCP address of the node is known.
   */
  state: s.oneOf(portStates),
  /** The address that accepted the connection, or else all addresses that were tried. Each is a host and a port. */
  addresses: s.strings(),
  /** Why the connections have failed. */
  error: s.omitEmpty(s.text)
}
/** The result of opening a new connection to one node, in one of its networks. */
export interface PortCheck extends s.Shape<typeof portCheck> {}
const portCheckCodec: Codec<PortCheck> = s.object('check.ports', portCheck)

const stalledPin = {
  cid: s.cid,
  /** The time since the last block of the pin arrived, or since the attempt began if no block has arrived. */
  idleMs: s.integer
}
/** A running pin operation that is not receiving any blocks. */
export interface StalledPin extends s.Shape<typeof stalledPin> {}
const stalledPinCodec: Codec<StalledPin> = s.object('check.stalled_pins', stalledPin)

const nodeCheck = {
  /** The ID of the node. Undefined if the entry stands for another datacenter in which no server responded. */
  id: s.unlessBlank(s.peerId),
  name: s.text,
  /**
   * `silent` means that the node did not respond. `unsupported` means that the node or its datacenter does
   * not permit the checks.
   */
  state: s.oneOf(['checked', 'silent', 'unsupported']),
  /** Why the node ran no checks. Empty if it ran them. */
  error: s.omitEmpty(s.text),
  ports: s.list(portCheckCodec),
  stalledPins: s.list(stalledPinCodec),
  /**
   * The configuration sections of the APIs through which a caller without credentials can see or change the pins of all
   * owners.
   */
  anonymousApis: s.optional(s.strings()),
  /**
   * The host names and addresses at which browsers reach the node's web page. `contentHosts` is the same list for the
   * content that its gateway serves.
   */
  pageHosts: s.optional(s.strings()),
  contentHosts: s.optional(s.strings()),
  /** Set if a denylist file cannot be read or contains an invalid line. */
  hasFaultyDenylist: s.optional(s.boolean),
  /** The configuration sections of the APIs that the node could not open. */
  failedApis: s.optional(s.strings()),
  /** The settings that should be equal on all servers, by their keys. */
  settings: s.optional(s.map(s.text)),
  /** How long a synced write in the node's data folder has just taken. */
  syncMs: s.optional(s.integer),
  /** The members to which the link passes small packets, but loses large ones. */
  narrowLinks: s.optional(s.list(s.peerId)),
  /** The round trips to other members, as measured during recent calls. */
  roundTrips: s.optional(s.list(s.object('check.round_trips', { peer: s.peerId, ms: s.integer })))
}
/** The results of the checks that one node ran. */
export interface NodeCheck extends s.Shape<typeof nodeCheck> {}
export const nodeCheckCodec: Codec<NodeCheck> = s.object('check', nodeCheck)

const networkNames: Readonly<Record<PortCheck['network'], string>> = {
  cluster: 'the cluster port',
  ipfs: 'the IPFS port',
  wan: 'the wide-area port'
}

/**
 * Describes a failed port check in one sentence.
 *
 * @param from - the names of the nodes that tried to connect
 */
export function describePortCheck(from: string, { name, network, state, addresses, error }: PortCheck): string {
  const where = `${networkNames[network]} of ${name} at ${addresses.join(', ')}`
  return state === 'unconnected'
    ? `${where} is open, but the IPFS node of ${from} cannot connect to the IPFS node of ${name}`
    : `${from} cannot reach ${where}: ${error}`
}
