/**
 * Describes the IPFS nodes that the embedded node knows, lists its connections, and dials a node on request. Created by
 * `network.ts`.
 */

import { publicKeyToProtobuf } from '@libp2p/crypto/keys'
import type { Libp2p, PeerId } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { Deadline, errorMessage } from '@quorate/base'
import { withoutPeerId } from '@quorate/wire/hosts'
import { IpfsRequestError } from '../../errors.ts'
import type { NodeAddresses, NodeConnection, NodeDescription } from '../../network-features.ts'
import type { DialGuard } from '../transport/dial-guard.ts'

const DIAL_TIMEOUT_MS = 15_000
/**
 * Limits on the strings and lists in the description of another node. They are needed because that node supplies the
 * values and may be untrusted.
 */
const MAX_TEXT_CHARACTERS = 128
const MAX_ITEMS = 64

const UNKNOWN = 'so this node dials only the nodes that the cluster knows'
const UNREACHED = 'and that node has not answered at the addresses that the cluster knows. This node keeps trying them'

const cleaned = (text: string): string => text.slice(0, MAX_TEXT_CHARACTERS).replace(/\p{C}/gu, '\uFFFD')

export interface NodeDirectoryComponents {
  readonly libp2p: Libp2p
  /** The guard that checks addresses before they are dialled. Undefined on a private node. */
  readonly dials: DialGuard | undefined
  readonly isSource: (peer: string) => boolean
}

export class NodeDirectory {
  readonly #parts: NodeDirectoryComponents

  constructor(components: NodeDirectoryComponents) {
    this.#parts = components
  }

  async describe(text: string): Promise<NodeDescription> {
    const { libp2p } = this.#parts
    const id = peerIdFromString(text)
    if (id.equals(libp2p.peerId)) {
      const addresses = libp2p.getMultiaddrs().map(withoutPeerId)
      return { ...(await this.#known(id)), addresses, protocols: libp2p.getProtocols() }
    }
    if (libp2p.getConnections(id).length > 0 || (await libp2p.peerStore.has(id))) return await this.#known(id)
    throw new IpfsRequestError(`this node does not know ${text}. Connect to it first`, 'not-found')
  }

  connections(): Promise<NodeConnection[]> {
    return Promise.all(
      this.#parts.libp2p.getConnections().map(async ({ remotePeer, remoteAddr, direction, rtt, streams }) => ({
        peer: await this.#known(remotePeer),
        address: withoutPeerId(remoteAddr),
        direction,
        roundTripMs: rtt,
        streams: streams.map(({ protocol }) => protocol ?? '')
      }))
    )
  }

  async connect({ id, addresses }: NodeAddresses, signal: AbortSignal): Promise<void> {
    const { libp2p, dials, isSource } = this.#parts
    using deadline = new Deadline(DIAL_TIMEOUT_MS, signal)
    try {
      const peer = peerIdFromString(id)
      if (libp2p.getConnections(peer).some(({ status }) => status === 'open')) return
      // A private node never dials on request. It has no address guard, and a caller could append a member's ID to any
      // address to make it pass as trusted.
      if (dials === undefined) throw new Error(`the network is private, ${isSource(id) ? UNREACHED : UNKNOWN}`)
      const targets = addresses.map((address) => multiaddr(`${address}/p2p/${id}`))
      using _trusted = dials.trustOrigins(targets)
      await libp2p.dial(targets.length > 0 ? targets : peer, { signal: deadline.signal })
    } catch (cause) {
      signal.throwIfAborted()
      const reasons = cause instanceof AggregateError ? cause.errors : [cause]
      throw new IpfsRequestError(`connect ${id} failure: ${reasons.map((reason) => errorMessage(reason)).join('; ')}`)
    }
  }

  async #known(id: PeerId): Promise<NodeDescription> {
    const peer = await this.#parts.libp2p.peerStore.get(id).catch(() => undefined)
    const key = id.publicKey ?? peer?.id.publicKey
    return {
      id: id.toString(),
      publicKey: key === undefined ? '' : Buffer.from(publicKeyToProtobuf(key)).toString('base64'),
      addresses: (peer?.addresses ?? []).slice(0, MAX_ITEMS).map((address) => withoutPeerId(address.multiaddr)),
      agentVersion: cleaned(Buffer.from(peer?.metadata.get('AgentVersion') ?? []).toString()),
      protocols: (peer?.protocols ?? []).slice(0, MAX_ITEMS).map(cleaned)
    }
  }
}
