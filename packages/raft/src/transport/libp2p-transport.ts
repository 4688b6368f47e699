/**
 * Connects a node to its peers over libp2p. Messages use `/quorate/raft/1`, with one long-lived stream in each
 * direction between two members (the links of `@quorate/wire`). Snapshots use `/quorate/bulk/1`, with one call for each
 * chunk, so that they hardly delay messages. The class implements `Transport` of `../ports.ts`, and the driver uses it.
 *
 * A link leads to a peer, and a message to the name of a member (`node-name.ts`). The hello of a peer says which name
 * it has now. Messages to an earlier name of the peer are dropped, because that member no longer exists. The transport
 * refuses a peer at its hello, with the reason, if it is not a member (`admission.ts`), or if its disk contains less
 * than it acknowledged (`peers-seen.ts`).
 *
 * A frame that cannot be decoded is dropped and logged. The connection is authenticated, so the network cannot have
 * damaged it: the peer has a bug or is hostile. Raft works without the message.
 */

import { createLinks, createRpc, type FrameLinks, type Libp2pHost, type RpcEndpoint } from '@quorate/wire'
import type { RaftLogger } from '../api.ts'
import { SUPPORTED_LEVEL } from '../core/announcements.ts'
import type { Message } from '../core/messages.ts'
import type { NodeId } from '../core/types.ts'
import type { Grant, KnownMembers, MessageLimits, NodeStart, Transport, TransportHandler } from '../ports.ts'
import { checksum } from '../storage/checksum.ts'
import { MAX_CHUNK_BYTES } from '../storage/snapshot-manifest.ts'
import { WarningLimit } from '../warning-limit.ts'
import { isAdmitted, type KnownPeers, peersOf } from './admission.ts'
import { answerBulkCalls, BulkCaller } from './bulk-calls.ts'
import { decodeMessage, encodeMessage, isOfKnownKind, largestMessageBytes } from './codec.ts'
import { decodeHello, encodeHello, type Hello } from './hello.ts'
import { isNameOf, peerOf } from './node-name.ts'
import type { PeersSeen, Seen } from './peers-seen.ts'

/** The protocol of consensus messages. */
export const RAFT_PROTOCOL = '/quorate/raft/1'
/** The protocol of bulk transfers. */
export const BULK_PROTOCOL = '/quorate/bulk/1'

const DEFAULT_MAX_MESSAGE_BYTES = 4 * 1024 * 1024

/** A refusal because of an older copy begins with this text. The rest of it is for people. */
const OLDER_COPY = 'older copy: '

const NO_PROOF = new Uint8Array(0)

/** The most hellos that are remembered for peers without a link. */
const MAX_HELLOS = 512

export interface Libp2pTransportInit {
  /** A started host. The application stops it after the transport. */
  readonly libp2p: Libp2pHost
  /** This node's name in the configuration, one of the host's peer ID (`nodeNameOf`). @default the peer ID */
  readonly nodeId?: NodeId
  /** The name of the group. Peers with another name are refused. At most 255 bytes. */
  readonly clusterId: string
  /** Identifies this node's data folder; a wiped folder gets a new one. At most 255 bytes. */
  readonly incarnation: string
  /**
   * This start, as counted by `countBoot`. It lets the other nodes recognize an older copy of the disk.
   *
   * @default none: they cannot
   */
  readonly nodeStart?: NodeStart
  /**
   * What this node remembers of the other nodes' disks. The transport updates it.
   *
   * @default none: older copies of their disks are not recognized
   */
  readonly seen?: PeersSeen
  /** Shows peers that do not know this node yet that a member added it. @default none */
  readonly proof?: Uint8Array
  /**
   * Reads the proof of a peer: the grant of the peer, then that of the issuer, and so on. Must check the signatures and
   * yield only valid grants.
   * @default a proof has no effect
   */
  readonly readProof?: (peer: string, proof: Uint8Array) => Iterable<Grant>
  /**
   * Returns the application's reason to refuse a member, such as its version. It is asked at each hello, and gets the
   * highest feature level that the member supports.
   *
   * @default every member is accepted
   */
  readonly refuse?: (peer: string, featureLevel: number) => string | undefined
  /**
   * Called when a peer refuses this node, with its reason: another cluster ID, or another version. At most every ten
   * seconds for the same reason.
   */
  readonly onRefused?: (peer: string, reason: string) => void
  /**
   * Called when a member reports that this node's disk is an older copy. The node has stopped voting and acknowledging
   * by then. The application should ask a leader whether to continue under another name.
   */
  readonly onOlderCopy?: (peer: string, reason: string) => void
  readonly logger?: RaftLogger
  /** The feature level in the hello: the `supportedLevel` of `RaftInit`. @default the version's own */
  readonly featureLevel?: number
  /**
   * The largest message. Must exceed `maxEntryBytes` and `maxAppendBytes` of all nodes by 64, and be at least 1 MiB.
   * Checked at the start for this node's own limits. @default 4 MiB
   */
  readonly maxMessageBytes?: number
  /**
   * The most bytes that wait for one peer. Messages beyond it are dropped, and Raft sends them again.
   *
   * @default 32 MiB
   */
  readonly maxQueuedBytes?: number
  /** The longest wait before a lost peer is dialled again, in milliseconds. @default 1000 */
  readonly maxRedialMs?: number
  /** The time limit of one call of the bulk protocol, in milliseconds. @default 20000 */
  readonly bulkTimeoutMs?: number
}

export interface Libp2pTransport extends Transport {
  /**
   * Stops sending and accepting messages, but keeps the links. For a node that may have lost data that it acknowledged.
   */
  stopMessages(): void
  /**
   * Refuses a node from now on, because it does not have the data that it acknowledged. The peer is told at its next
   * hello.
   */
  refuseNode(name: NodeId, why: string): void
  /** Whether a peer is a member, as far as this node knows, or proved that a member added it. */
  admits(peer: string): boolean
}

/**
 * Creates a transport. `openRaft` starts and stops it.
 *
 * @throws {RangeError} when `nodeId` is not a name of the host's peer ID, or a field of the hello is too long
 */
export function createLibp2pTransport(init: Libp2pTransportInit): Libp2pTransport {
  return new PeerTransport(init)
}

/** The last hello of a peer. */
interface LastHello {
  readonly name: NodeId
  readonly featureLevel: number
  /** Undefined if the peer does not count its starts, or this node does not remember peers. */
  readonly seen: Seen | undefined
  /** Whether the hello was refused. Messages from and to this peer are then dropped. */
  readonly refused: boolean
  readonly proof: Uint8Array
  /** Whether the peer is a member, as far as this node knows now. Otherwise its messages are dropped. */
  readonly admitted: boolean
}

class PeerTransport extends BulkCaller implements Libp2pTransport {
  readonly #init: Libp2pTransportInit
  readonly #maxMessageBytes: number
  readonly #links: FrameLinks
  readonly #bulk: RpcEndpoint
  #handler: TransportHandler | undefined
  #stopped = false
  #wanted: ReadonlySet<string> = new Set()
  #known: KnownPeers = { index: 0, peers: new Set() }
  /** The peer IDs of the members, so that sending a message need not compute one. */
  #peers: ReadonlyMap<NodeId, string> = new Map()
  readonly #hellos = new Map<string, LastHello>()
  /** The name under which each connected peer was reported to the node. */
  readonly #up = new Map<string, LastHello>()

  constructor(init: Libp2pTransportInit) {
    super()
    this.#init = init
    this.#maxMessageBytes = init.maxMessageBytes ?? DEFAULT_MAX_MESSAGE_BYTES
    const { libp2p, logger } = init
    const self = libp2p.peerId.toString()
    const memberId = init.nodeId ?? self
    if (!isNameOf(memberId, self)) throw new RangeError(`${memberId} is not a name of the peer ${self}`)
    const hello: Hello = {
      clusterId: init.clusterId,
      memberId,
      incarnation: init.incarnation,
      featureLevel: init.featureLevel ?? SUPPORTED_LEVEL,
      nodeStart: init.nodeStart,
      ...(init.proof === undefined ? {} : { proof: init.proof })
    }
    const encodedHello = encodeHello(hello)
    const refusals = new WarningLimit(logger, () => performance.now())
    this.#links = createLinks({
      libp2p,
      protocol: RAFT_PROTOCOL,
      maxFrameBytes: this.#maxMessageBytes,
      maxQueuedBytes: init.maxQueuedBytes ?? 32 * 1024 * 1024,
      maxRedialMs: init.maxRedialMs ?? 1000,
      hello: () => encodedHello,
      onHello: (peer, bytes) => this.#judge(peer, bytes),
      ...(logger === undefined
        ? {}
        : { logger: { debug: (line) => logger.debug(line), warn: (line) => refusals.warn(line) } })
    })
    this.#bulk = createRpc({
      libp2p,
      protocol: BULK_PROTOCOL,
      // Only members that were not refused may fetch a snapshot.
      authorize: (peer) => this.#acceptedHello(peer) !== undefined && this.#links.hears(peer),
      // The largest manifest, with a full configuration, is larger than a chunk.
      limits: { maxMessageBytes: 2 * MAX_CHUNK_BYTES, maxQueuedBytes: 4 * MAX_CHUNK_BYTES, maxCalls: 16 }
    })
  }

  async start(handler: TransportHandler, limits: MessageLimits): Promise<void> {
    const largest = largestMessageBytes(limits)
    if (largest > this.#maxMessageBytes) {
      const { maxEntryBytes, maxAppendBytes } = limits
      throw new RangeError(
        `maxMessageBytes is ${this.#maxMessageBytes}, and messages have up to ${largest} bytes with maxEntryBytes ${maxEntryBytes} and maxAppendBytes ${maxAppendBytes}: larger ones would be dropped`
      )
    }
    this.#handler = handler
    answerBulkCalls(
      (method, answer) => this.#bulk.handle(method, answer),
      handler,
      (peer) => this.#nameOf(peer)
    )
    await this.#bulk.start()
    await this.#links.start({
      onFrame: (peer, frame) => {
        const hello = this.#acceptedHello(peer)
        if (hello === undefined) return undefined
        const message = decodeMessage(frame, checksum)
        if (typeof message === 'string') {
          // A message of an unknown kind may come from a later version, so the peer is not at fault. Any other
          // malformed message is an error of the peer.
          if (!isOfKnownKind(frame)) this.#init.logger?.warn(`Dropped a message of ${hello.name}: ${message}`)
          return isOfKnownKind(frame) ? `a message is malformed: ${message}` : undefined
        }
        if (hello.seen !== undefined) this.#init.seen?.recordMessage(hello.seen, message)
        handler.onMessage(hello.name, message)
        return undefined
      },
      onUp: (peer) => {
        // The last hello no longer counts once the streams are broken, because the peer sends a new one. A refusal
        // stays until then.
        if (!this.#links.hears(peer) && this.#hellos.get(peer)?.refused !== true) this.#hellos.delete(peer)
        this.#reportUp(peer)
      },
      onDown: (peer) => this.#reportDown(peer),
      onRefused: (peer, reason) => {
        if (this.#init.onRefused === undefined) this.#init.logger?.warn(`Peer ${peer} refuses this peer: ${reason}`)
        else this.#init.onRefused(peer, reason)
        // A node that lost its whole log does not know the members, so it believes any peer.
        const fromMember = this.#wanted.has(peer) || this.#wanted.size === 0
        if (!reason.startsWith(OLDER_COPY) || !fromMember) return
        this.stopMessages()
        this.#init.onOlderCopy?.(peer, reason.slice(OLDER_COPY.length))
      }
    })
  }

  setPeers(peers: readonly NodeId[], known?: KnownMembers): void {
    this.#peers = new Map(peers.map((name) => [name, peerOf(name)]))
    this.#wanted = new Set(this.#peers.values())
    this.#known = peersOf(known ?? { index: 0, members: peers })
    this.#links.setPeers(this.#wanted)
    for (const [peer, hello] of this.#hellos) {
      const admitted = this.#isAdmitted(peer, hello.proof)
      if (admitted === hello.admitted) continue
      this.#hellos.set(peer, { ...hello, admitted })
      // A removed peer keeps its streams, so that it can still receive the news of its removal.
      if (admitted) this.#reportUp(peer)
      else this.#reportDown(peer)
    }
  }

  admits(peer: string): boolean {
    return this.#hellos.get(peer)?.admitted ?? this.#isAdmitted(peer, NO_PROOF)
  }

  #isAdmitted(peer: string, proof: Uint8Array): boolean {
    return isAdmitted(this.#known, peer, this.#init.readProof?.(peer, proof) ?? [])
  }

  send(to: NodeId, message: Message): void {
    if (this.#stopped) return
    const peer = this.#peers.get(to) ?? peerOf(to)
    const hello = this.#hellos.get(peer)
    // If there is no hello yet, the peer may have this name. Its answers will carry its current name.
    if (hello !== undefined && (hello.refused || hello.name !== to)) return
    this.#links.send(peer, encodeMessage(message))
  }

  stopMessages(): void {
    this.#stopped = true
    for (const peer of [...this.#up.keys()]) this.#reportDown(peer)
  }

  refuseNode(name: NodeId, why: string): void {
    this.#init.seen?.refuse(name, why)
    const peer = peerOf(name)
    const hello = this.#hellos.get(peer)
    if (hello?.name !== name) return
    this.#hellos.set(peer, { ...hello, refused: true })
    this.#reportDown(peer)
  }

  async stop(): Promise<void> {
    await Promise.all([this.#links.stop(), this.#bulk.stop()])
  }

  protected call(to: NodeId, method: string, request: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    return this.#bulk.call(peerOf(to), method, request, { signal, timeoutMs: this.#init.bulkTimeoutMs ?? 20_000 })
  }

  /** The last hello of a peer, if its messages are accepted. */
  #acceptedHello(peer: string): LastHello | undefined {
    const hello = this.#hellos.get(peer)
    return hello === undefined || hello.refused || !hello.admitted || this.#stopped ? undefined : hello
  }

  #nameOf(peer: string): NodeId {
    return this.#hellos.get(peer)?.name ?? peer
  }

  /**
   * Reports a peer as up once both directions of its link work. If the peer had another name before, reports that name
   * as down.
   */
  #reportUp(peer: string): void {
    const hello = this.#acceptedHello(peer)
    const reported = this.#up.get(peer)
    if (reported !== undefined && reported.name !== hello?.name) this.#reportDown(peer)
    if (hello === undefined || !this.#links.isUp(peer)) return
    if (this.#up.get(peer)?.featureLevel === hello.featureLevel) return
    this.#up.set(peer, hello)
    this.#handler?.onPeerUp(hello.name, { featureLevel: hello.featureLevel })
  }

  #reportDown(peer: string): void {
    const reported = this.#up.get(peer)
    if (reported === undefined) return
    this.#up.delete(peer)
    this.#handler?.onPeerDown(reported.name)
  }

  #judge(peer: string, bytes: Uint8Array): string | undefined {
    const hello = decodeHello(bytes)
    if (typeof hello === 'string') return hello
    const { memberId: name, featureLevel, nodeStart, proof = NO_PROOF } = hello
    const admitted = hello.clusterId === this.#init.clusterId && this.#isAdmitted(peer, proof)
    const objection = this.#objection(peer, hello, admitted)
    const refused = objection !== undefined
    const seen = refused || nodeStart === undefined ? undefined : this.#init.seen?.recordHello(name, nodeStart)
    this.#forgetOldHellos()
    this.#hellos.set(peer, { name, featureLevel, seen, refused, proof, admitted })
    this.#reportUp(peer)
    return objection
  }

  #objection(peer: string, hello: Hello, admitted: boolean): string | undefined {
    const { memberId, nodeStart } = hello
    if (!isNameOf(memberId, peer)) return `it says it is ${memberId}, and its connection says ${peer}`
    const { clusterId, seen, libp2p } = this.#init
    if (hello.clusterId !== clusterId) {
      // Both sides log this sentence, so it names both peers.
      return `peer ${peer} is in cluster ${hello.clusterId || '(none)'}, and peer ${libp2p.peerId} in cluster ${clusterId || '(none)'}`
    }
    if (!admitted) {
      this.#handler?.onNonMember?.(peer)
      return 'it is not a member of the cluster, as far as this peer knows'
    }
    const older = nodeStart === undefined ? undefined : seen?.objection(memberId, nodeStart)
    return older === undefined ? this.#init.refuse?.(peer, hello.featureLevel) : `${OLDER_COPY}${older}`
  }

  /** Limits the memory that peers which are not members can use by connecting again and again. */
  #forgetOldHellos(): void {
    if (this.#hellos.size < MAX_HELLOS) return
    for (const peer of this.#hellos.keys()) {
      if (!this.#links.hears(peer) && !this.#links.isUp(peer)) this.#hellos.delete(peer)
    }
  }
}
