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
   * - `open`: one of its addresses accepts connections.
   * - `closed`: none does.
   * - `unconnected`: the port accepts connections, but the two IPFS nodes do not connect.
   * - `dial-out`: none does, and none has to, because the node is a client that opens its connections itself.
   * - `unknown`: no TCP address of the node is known.
   */
  state: s.oneOf(portStates),
  /** Host and port: the address that has accepted the connection, or all that have not. */
  addresses: s.strings(),
  /** Why the connections have failed. */
  error: s.omitEmpty(s.text)
}
/** The result of opening a new connection to one node, in one of its networks. */
export interface PortCheck extends s.Shape<typeof portCheck> {}
const portCheckCodec: Codec<PortCheck> = s.object('check.ports', portCheck)

const stalledPin = {
  cid: s.cid,
  /** The time since its last block, or since its start. */
  idleMs: s.integer
}
/** A running attempt to pin that gets no blocks. */
export interface StalledPin extends s.Shape<typeof stalledPin> {}
const stalledPinCodec: Codec<StalledPin> = s.object('check.stalled_pins', stalledPin)

const nodeCheck = {
  /** Undefined for another datacenter of which no server has answered. */
  id: s.unlessBlank(s.peerId),
  name: s.text,
  /** `silent`: the node did not answer. `unsupported`: its release has no checks, or its datacenter does not permit them. */
  state: s.oneOf(['checked', 'silent', 'unsupported']),
  /** Why the node has checked nothing. */
  error: s.omitEmpty(s.text),
  ports: s.list(portCheckCodec),
  stalledPins: s.list(stalledPinCodec),
  /** As in `AgentInfo`. */
  anonymousApis: s.optional(s.strings()),
  /** The host names and addresses under which browsers reach the web page of the node, and the content of its gateway. */
  pageHosts: s.optional(s.strings()),
  contentHosts: s.optional(s.strings()),
  /** Set if a denylist file cannot be read, or has a wrong line. */
  hasFaultyDenylist: s.optional(s.boolean)
}
/** What one node has observed. */
export interface NodeCheck extends s.Shape<typeof nodeCheck> {}
export const nodeCheckCodec: Codec<NodeCheck> = s.object('check', nodeCheck)

const networkNames: Readonly<Record<PortCheck['network'], string>> = {
  cluster: 'the cluster port',
  ipfs: 'the IPFS port',
  wan: 'the wide-area port'
}

/** Says in one sentence that a connection has failed. @param from - names the nodes that have tried it */
export function describePortCheck(from: string, { name, network, state, addresses, error }: PortCheck): string {
  const where = `${networkNames[network]} of ${name} at ${addresses.join(', ')}`
  return state === 'unconnected'
    ? `${where} is open, but the IPFS node of ${from} gets no connection to that of ${name}`
    : `${from} cannot reach ${where}: ${error}`
}
