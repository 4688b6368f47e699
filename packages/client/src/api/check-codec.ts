/** The JSON of `/health/checks`: which ports of the other nodes each node reaches, and which of its pins make no progress. */

import { parseCid, parsePeerId } from './identifiers.ts'
import {
  type Codec,
  DecodeError,
  type JsonObject,
  omitEmpty,
  readInteger,
  readList,
  readObject,
  readOptional,
  readRequired,
  readString,
  readStrings
} from './json.ts'
import type { CidString, PeerIdString } from './types.ts'

export const portNetworks = ['cluster', 'ipfs', 'wan'] as const
export const portStates = ['open', 'closed', 'unconnected', 'dial-out', 'unknown'] as const
const nodeStates = ['checked', 'silent', 'unsupported'] as const

/** The result of opening a new connection to one node, in one of its networks. */
export interface PortCheck {
  /** The node that was dialled. */
  readonly peer: PeerIdString
  readonly name: string
  readonly network: (typeof portNetworks)[number]
  /**
   * - `open`: one of its addresses accepts connections.
   * - `closed`: none does.
   * - `unconnected`: the port accepts connections, but the two IPFS nodes do not connect.
   * - `dial-out`: none does, and none has to, because the node is a client that opens its connections itself.
   * - `unknown`: no TCP address of the node is known.
   */
  readonly state: (typeof portStates)[number]
  /** Host and port: the address that has accepted the connection, or all that have not. */
  readonly addresses: readonly string[]
  /** Why the connections have failed. */
  readonly error: string
}

/** A running attempt to pin that gets no blocks. */
export interface StalledPin {
  readonly cid: CidString
  /** The time since its last block, or since its start. */
  readonly idleMs: number
}

/** What one node has observed. */
export interface NodeCheck {
  /** Undefined for another datacenter of which no server has answered. */
  readonly id: PeerIdString | undefined
  readonly name: string
  /** `silent`: the node did not answer. `unsupported`: its release has no checks, or its datacenter does not permit them. */
  readonly state: (typeof nodeStates)[number]
  /** Why the node has checked nothing. */
  readonly error: string
  readonly ports: readonly PortCheck[]
  readonly stalledPins: readonly StalledPin[]
}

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

function readWord<T extends string>(json: JsonObject, key: string, at: string, words: readonly T[]): T {
  const word = words.find((known) => known === json[key])
  if (word === undefined) throw new DecodeError(`${at}.${key}`, `expected one of ${words.join(', ')}`)
  return word
}

export const nodeCheckCodec: Codec<NodeCheck> = {
  encode: ({ id, name, state, error, ports, stalledPins }) => ({
    id,
    name,
    state,
    error: omitEmpty(error),
    ports: ports.map((port) => ({ ...port, error: omitEmpty(port.error) })),
    stalled_pins: stalledPins.map(({ cid, idleMs }) => ({ cid, idle_ms: idleMs }))
  }),
  decode: (value) => {
    const json = readObject(value, 'check')
    return {
      id: readOptional(json, 'id', 'check', parsePeerId),
      name: readString(json, 'name', 'check'),
      state: readWord(json, 'state', 'check', nodeStates),
      error: readString(json, 'error', 'check'),
      ports: readList(json, 'ports', 'check', (item) => {
        const at = 'check.ports'
        const port = readObject(item, at)
        return {
          peer: readRequired(port, 'peer', at, parsePeerId),
          name: readString(port, 'name', at),
          network: readWord(port, 'network', at, portNetworks),
          state: readWord(port, 'state', at, portStates),
          addresses: readStrings(port, 'addresses', at, (address) => address),
          error: readString(port, 'error', at)
        }
      }),
      stalledPins: readList(json, 'stalled_pins', 'check', (item) => {
        const at = 'check.stalled_pins'
        const pin = readObject(item, at)
        return { cid: readRequired(pin, 'cid', at, parseCid), idleMs: readInteger(pin, 'idle_ms', at) }
      })
    }
  }
}
